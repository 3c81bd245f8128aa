/**
 * Compiles the app's own TypeScript and ES modules. Each becomes one file beside its source, and nothing is linked, so
 * Node.js gives every module its own location, one instance, and the usual order of evaluation.
 */
import { readFile } from 'node:fs/promises'
import { basename, dirname, isAbsolute, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { isDeepStrictEqual, stripVTControlCharacters } from 'node:util'
import type { Plugin } from 'rolldown'
import { HoldfastError } from '../../../common/base/errors.js'
import { decodeText } from '../../../common/process/user-text.js'
import { Compilation, type CompileCache, type Link, type LinkKind, RESOLVE_OPTIONS } from './compile-cache.js'
import { translateMainCheck } from './main-check.js'
import { adapterOf, outputPathOf } from './outputs.js'
import { installedPackageOf, isProvided, packageNameOf } from './packages.js'
import { displayPath } from './paths.js'
import { isCommonJs, isDeclaredEsm, loadRolldown } from './syntax.js'
import { type CompiledModule, findImportedTypes } from './type-exports.js'

const RAW_SUFFIX = '?raw'
const EXPORT_ALL = /\bexport\s*\*\s*from\s*['"]([^'"]+)/g
/** How the compiler exports the value of `module.exports`, or of `export =`. */
const COMMONJS_EXPORT = /^export default (require_[\w$]+\(\));$/m
const CONCURRENCY = 8
/** The prefixes of virtual modules: one that requires a file, and one that also loads it in the order of the imports. */
const REQUIRE = '\0require:'
const IMPORT = '\0import:'

export interface CompiledApp {
  /** The app's source file. */
  readonly source: string
  /** The path of its compiled form. */
  readonly entry: string
  /** The compiled modules, by the paths that they get in the release. */
  readonly outputs: ReadonlyMap<string, Uint8Array>
  /** The source file and all that compiled modules import, including files of packages. */
  readonly modules: ReadonlySet<string>
  /** The files that have an output. */
  readonly compiled: ReadonlySet<string>
  /** The JSON and text files that compiled modules contain. */
  readonly inlined: ReadonlySet<string>
  readonly warnings: readonly string[]
}

interface CompilerOptions {
  readonly onFile: (path: string) => void
  readonly embedsSources: boolean
  /** The TypeScript files that the app may load by their paths, whether or not it imports them. */
  readonly loadedByPath: ReadonlySet<string>
  readonly cache?: CompileCache | undefined
}

export class Compiler {
  readonly #embedsSources: boolean
  readonly #onFile: (path: string) => void
  readonly #source: string
  readonly #loadedByPath: ReadonlySet<string>
  readonly #cache: CompileCache | undefined
  readonly #outputs = new Map<string, CompiledModule>()
  readonly #inlined = new Set<string>()
  readonly #modules = new Set<string>()
  /** For each module that is imported, whether it is CommonJS. */
  readonly #isRequired = new Map<string, Promise<boolean>>()
  readonly #queue: string[] = []
  readonly #queued = new Set<string>()
  readonly #problems = new Set<string>()
  readonly #warnings: string[] = []

  constructor(source: string, { onFile, embedsSources, loadedByPath, cache }: CompilerOptions) {
    this.#cache = cache
    this.#loadedByPath = loadedByPath
    this.#embedsSources = embedsSources
    this.#source = source
    this.#onFile = onFile
  }

  /** @throws HoldfastError `INVALID_ARGUMENT` for a syntax error or an unresolved import. */
  async compileApp(): Promise<CompiledApp> {
    const source = this.#source
    const problems = await this.#compileAll([source])
    if (problems.length > 0) {
      const what = `${displayPath(source)} cannot be bundled; fix this and deploy again`
      throw new HoldfastError('INVALID_ARGUMENT', `${what}:\n${problems.join('\n')}`)
    }
    const entry = outputPathOf(source, this.#loadedByPath)
    // A CommonJS file was compiled only to check it. It runs as it is, because other modules may require it too.
    if ((await isCommonJs(source)) && COMMONJS_EXPORT.test(this.#outputs.get(entry)!.code)) {
      const code = `export { default as 'module.exports' } from ${JSON.stringify(toUrl(`./${basename(source)}`))}`
      this.#outputs.set(entry, { source, code })
    }
    // That the app loads these is a guess, so their problems are only warnings.
    const files = [...this.#loadedByPath]
    for (const file of files) this.#modules.add(file)
    for (const problem of await this.#compileAll(files))
      this.#warnings.push(`a module that the app may load by its path cannot be compiled: ${problem}`)
    return this.#result()
  }

  /** Compiles files and what they import, and returns their problems. */
  async #compileAll(files: readonly string[]): Promise<string[]> {
    this.#problems.clear()
    for (const file of files) this.#enqueue(file)
    while (this.#queue.length > 0) {
      const batch = this.#queue.splice(0, CONCURRENCY)
      const compilations = await Promise.all(batch.map((file) => this.#compilationOf(file)))
      // The release must not depend on which file was ready first, and thus on which ones were cached.
      for (const [at, file] of batch.entries()) this.#add(file, compilations[at]!)
    }
    return [...this.#problems]
  }

  async #result(): Promise<CompiledApp> {
    const source = this.#source
    const types = await findImportedTypes(this.#outputs)
    const outputs = new Map<string, Uint8Array>()
    const compiled = new Set<string>()
    for (const [path, module] of this.#outputs) {
      compiled.add(module.source)
      outputs.set(path, Buffer.from(withExtraExports(module.code, types.get(path))))
      const adapter = this.#loadedByPath.has(module.source) ? await adapterOf(module) : null
      if (adapter !== null) outputs.set(adapter.path, Buffer.from(adapter.text))
    }
    const modules = new Set([source, ...this.#modules])
    return {
      source,
      entry: outputPathOf(source, this.#loadedByPath),
      outputs,
      modules,
      compiled,
      inlined: this.#inlined,
      warnings: this.#warnings,
    }
  }

  #enqueue(file: string): void {
    if (!this.#queued.has(file)) this.#queue.push(file)
    this.#queued.add(file)
  }

  #add(file: string, { output, problems, warnings, links, inlined }: Compilation): void {
    if (output !== null) this.#outputs.set(outputPathOf(file, this.#loadedByPath), output)
    for (const problem of problems) this.#problems.add(problem)
    this.#warnings.push(...warnings)
    for (const path of [...inlined].sort()) this.#inlined.add(path)
    for (const { target, isCompiled } of links.toSorted((a, b) => (a.target < b.target ? -1 : 1))) {
      this.#modules.add(target)
      if (isCompiled) this.#enqueue(target)
    }
  }

  async #compilationOf(file: string): Promise<Compilation> {
    if (this.#cache === undefined) return this.#compile(file)
    const cached = this.#cache.get(file)
    const isUsable = cached !== undefined && (await this.#hasSameLinks(file, cached))
    if (!isUsable) return this.#cache.fill(file, () => this.#compile(file))
    for (const path of cached.hashes.keys()) this.#onFile(path)
    return cached
  }

  /** A link changes if its target turns into CommonJS, for example, or is now loaded by its path. */
  async #hasSameLinks(file: string, { links }: Compilation): Promise<boolean> {
    const current = Promise.all(links.map(({ target, kind }) => this.#link(file, target, kind)))
    return isDeepStrictEqual(await current.catch(() => null), links)
  }

  async #compile(file: string): Promise<Compilation> {
    const compilation = new Compilation()
    try {
      compilation.output = { source: file, code: await this.#build(file, compilation) }
    } catch (error) {
      const { errors = [error as Error] } = error as { errors?: Error[] }
      for (const { message } of errors) compilation.problems.push(plain(message))
    }
    return compilation
  }

  async #build(file: string, compilation: Compilation): Promise<string> {
    const { build } = await loadRolldown()
    const { problems, warnings } = compilation
    const { output } = await build({
      ...RESOLVE_OPTIONS,
      input: file,
      write: false,
      makeAbsoluteExternalsRelative: false,
      transform: {
        // This lowers decorators, which Node.js lacks, and `await using`. Natively that takes fewer microtasks, which can
        // reorder the concurrent steps of an open run when unchanged code is deployed again.
        target: 'es2025',
        define: { __dirname: 'import.meta.dirname', __filename: 'import.meta.filename' },
      },
      plugins: [
        recordFiles(compilation, this.#onFile),
        translateMainCheck(file),
        this.#imports(file, compilation),
        rawText(compilation),
      ],
      onLog: (level, { code, exporter, message }) => {
        if (code === 'UNRESOLVED_IMPORT')
          problems.push(`${displayPath(file)} imports ${exporter}, which cannot be found: install it with npm`)
        else if (level === 'warn' && code !== 'PLUGIN_TIMINGS') warnings.push(plain(message))
      },
      output: {
        format: 'esm',
        codeSplitting: false,
        keepNames: true,
        comments: false,
        sourcemap: 'inline',
        sourcemapExcludeSources: !this.#embedsSources,
        // A relative path would be resolved against the runner's cache folder.
        sourcemapPathTransform: (source, map) => pathToFileURL(resolve(dirname(map), source)).href,
      },
    })
    return output[0].code
  }

  /** Turns each import of `file` into the relative path of a file in the release. JSON and text are inlined. */
  #imports(file: string, { links, resolutions }: Compilation): Plugin {
    const linkTo = (target: string, kind: LinkKind) => this.#link(file, target, kind)
    const reexported = new Set<string>()
    return {
      name: 'holdfast-imports',
      transform(code) {
        for (const [, specifier] of code.matchAll(EXPORT_ALL)) reexported.add(specifier!)
      },
      async resolveId(specifier, importer, { kind }) {
        if (specifier.startsWith(REQUIRE)) return specifier
        if (importer?.startsWith(REQUIRE) || importer?.startsWith(IMPORT)) return false
        if (importer !== file) return null
        const isRaw = specifier.endsWith(RAW_SUFFIX)
        if (!isRaw && isProvided(packageNameOf(specifier))) return false
        const resolved = await this.resolve(specifier, importer, { kind })
        resolutions.push({ specifier, kind, id: resolved?.id })
        if (isRaw || resolved === null || !isAbsolute(resolved.id) || resolved.id.endsWith('.json')) return resolved
        const link = await linkTo(resolved.id, reexported.has(specifier) ? 'export-all' : kind)
        links.push(link)
        return link.replacement
      },
      load: interopModule,
    }
  }

  async #link(importer: string, target: string, kind: LinkKind): Promise<Link> {
    const isRequired = await this.#isRequired.getOrInsertComputed(target, isCommonJs)
    const runsAsItIs = isRequired || (installedPackageOf(target) !== null && /\.m?js$/.test(target))
    const path = `./${relative(dirname(importer), runsAsItIs ? target : outputPathOf(target, this.#loadedByPath))}`
    const linkAs = (replacement: Link['replacement']) => ({ target, kind, isCompiled: !runsAsItIs, replacement })
    if (kind === 'require-call') return linkAs({ id: path, external: true })
    // Only Node.js itself can pass on names that are unknown here.
    if (!isRequired || kind === 'export-all') return linkAs({ id: toUrl(path), external: true })
    if (kind === 'dynamic-import' || target.endsWith('.node')) return linkAs(`${REQUIRE}${path}.cjs`)
    // The extension decides what a default import means, and must decide it as the importer's does.
    return linkAs(`${IMPORT}${path}${isDeclaredEsm(importer) ? '.mjs' : '.mod'}`)
  }
}

/** Adds exports for `types`, and for the value that `require` returns. They come last, so the source map stays right. */
function withExtraExports(code: string, types: Iterable<string> = []): string {
  const values = new Map([...types].map((name) => [name, 'undefined']))
  const [, required] = COMMONJS_EXPORT.exec(code) ?? []
  if (required !== undefined) values.set('module.exports', required)
  const lines = [...values].map(
    ([name, value], at) => `\nvar __export${at} = ${value}; export { __export${at} as ${JSON.stringify(name)} };`,
  )
  const end = code.lastIndexOf('\n//# sourceMappingURL=')
  return end < 0 ? code + lines.join('') : code.slice(0, end) + lines.join('') + code.slice(end)
}

/**
 * Node.js finds only some of the named exports of a CommonJS module, whereas TypeScript code may import any, as in
 * `import { get } from 'lodash'`. These virtual modules make the compiler read them from `module.exports`.
 */
function interopModule(id: string): { code: string; moduleType: 'js' } | null {
  const path = id.slice(id.indexOf(':') + 1, id.lastIndexOf('.'))
  if (id.startsWith(REQUIRE)) return { code: `module.exports = require(${JSON.stringify(path)})`, moduleType: 'js' }
  if (!id.startsWith(IMPORT)) return null
  const required = JSON.stringify(`${REQUIRE}${path}.cjs`)
  const lines = [
    `import ${JSON.stringify(toUrl(path))}`,
    `export * from ${required}`,
    `export { default } from ${required}`,
  ]
  return { code: lines.join('\n'), moduleType: 'js' }
}

/** Reports and records the files of the build. It must come before any plugin that loads or changes one. */
function recordFiles(compilation: Compilation, onFile: (path: string) => void): Plugin {
  return {
    name: 'holdfast-files',
    load(id) {
      if (!isAbsolute(id)) return
      const path = id.endsWith(RAW_SUFFIX) ? id.slice(0, -RAW_SUFFIX.length) : id
      onFile(path)
      compilation.hashes.getOrInsert(path, null)
      // The output's own list of modules lacks those whose constants were folded into their importer.
      if (path !== id || id.endsWith('.json')) compilation.inlined.add(path)
    },
    transform(code, id) {
      if (compilation.hashes.has(id)) compilation.recordContent(id, code)
    },
  }
}

/** Implements Vite's `import text from './page.html?raw'`. */
function rawText(compilation: Compilation): Plugin {
  return {
    name: 'holdfast-raw-text',
    async load(id) {
      if (!id.endsWith(RAW_SUFFIX)) return null
      const path = id.slice(0, -RAW_SUFFIX.length)
      const content = await readFile(path)
      compilation.recordContent(path, content)
      try {
        return { code: `export default ${JSON.stringify(decodeText(content, displayPath(path)))}`, moduleType: 'js' }
      } catch (error) {
        const advice = 'or read its bytes with readFileSync(new URL(path, import.meta.url))'
        return this.error(`${(error as Error).message} for ${RAW_SUFFIX}, ${advice}`)
      }
    },
  }
}

/** Escapes the characters of a path that have a meaning in the specifier of an import. */
function toUrl(path: string): string {
  return path.replace(/[%?#]/g, encodeURIComponent)
}

function plain(message: string): string {
  return stripVTControlCharacters(message).trim()
}
