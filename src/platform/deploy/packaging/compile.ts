/**
 * Compiles the app's own TypeScript and ES modules. Each becomes one file beside its source, and nothing is linked, so
 * Node.js gives every module its own location, one instance, and the usual order of evaluation.
 */
import { readFile } from 'node:fs/promises'
import { basename, dirname, isAbsolute, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { stripVTControlCharacters } from 'node:util'
import type { ImportKind, Plugin } from 'rolldown'
import { HoldfastError } from '../../../common/base/errors.js'
import { decodeText } from '../../../common/process/user-text.js'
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

type LinkKind = ImportKind | 'export-all'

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
}

export class Compiler {
  readonly #embedsSources: boolean
  readonly #onFile: (path: string) => void
  readonly #source: string
  readonly #loadedByPath: ReadonlySet<string>
  readonly #outputs = new Map<string, CompiledModule>()
  readonly #inlined = new Set<string>()
  /** For each module that has been found, whether it is CommonJS. */
  readonly #modules = new Map<string, Promise<boolean>>()
  readonly #queue: string[] = []
  readonly #queued = new Set<string>()
  readonly #problems = new Set<string>()
  readonly #warnings: string[] = []

  constructor(source: string, { onFile, embedsSources, loadedByPath }: CompilerOptions) {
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
    for (const file of files) this.#modules.set(file, isCommonJs(file))
    for (const problem of await this.#compileAll(files))
      this.#warnings.push(`a module that the app may load by its path cannot be compiled: ${problem}`)
    return this.#result()
  }

  /** Compiles files and what they import, and returns their problems. */
  async #compileAll(files: readonly string[]): Promise<string[]> {
    this.#problems.clear()
    for (const file of files) this.#enqueue(file)
    while (this.#queue.length > 0)
      await Promise.all(this.#queue.splice(0, CONCURRENCY).map((file) => this.#compile(file)))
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
    const modules = new Set([source, ...this.#modules.keys()])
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

  /** Returns the path that the compiled module will have. */
  #enqueue(file: string): string {
    if (!this.#queued.has(file)) this.#queue.push(file)
    this.#queued.add(file)
    return outputPathOf(file, this.#loadedByPath)
  }

  async #compile(file: string): Promise<void> {
    try {
      const code = await this.#build(file)
      this.#outputs.set(outputPathOf(file, this.#loadedByPath), { source: file, code })
    } catch (error) {
      const { errors = [error as Error] } = error as { errors?: Error[] }
      for (const { message } of errors) this.#problems.add(plain(message))
    }
  }

  async #build(file: string): Promise<string> {
    const { build } = await loadRolldown()
    const { output } = await build({
      input: file,
      write: false,
      platform: 'node',
      // These are the rules of Node.js. A bundler's would choose files that it cannot load, or a second copy of a package.
      resolve: { conditionNames: ['node', 'node-addons', 'module-sync'], mainFields: ['main'] },
      makeAbsoluteExternalsRelative: false,
      transform: {
        // This lowers decorators, which Node.js lacks, and `await using`. Natively that takes fewer microtasks, which can
        // reorder the concurrent steps of an open run when unchanged code is deployed again.
        target: 'es2025',
        define: { __dirname: 'import.meta.dirname', __filename: 'import.meta.filename' },
      },
      plugins: [translateMainCheck(file), this.#imports(file), rawText(this.#onFile), this.#recordInlined],
      onLog: (level, { code, exporter, message }) => {
        if (code === 'UNRESOLVED_IMPORT')
          this.#problems.add(`${displayPath(file)} imports ${exporter}, which cannot be found: install it with npm`)
        else if (level === 'warn' && code !== 'PLUGIN_TIMINGS') this.#warnings.push(plain(message))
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

  /** The output's own list of modules lacks those whose constants were folded into their importer. */
  readonly #recordInlined: Plugin = {
    name: 'holdfast-inlined',
    moduleParsed: ({ id }) => {
      if (!isAbsolute(id)) return
      if (id.endsWith('.json')) this.#inlined.add(id)
      if (id.endsWith(RAW_SUFFIX)) this.#inlined.add(id.slice(0, -RAW_SUFFIX.length))
    },
  }

  /** Turns each import of `file` into the relative path of a file in the release. JSON and text are inlined. */
  #imports(file: string): Plugin {
    const link = (target: string, kind: LinkKind) => this.#link(file, target, kind)
    const reexported = new Set<string>()
    return {
      name: 'holdfast-imports',
      transform(code) {
        for (const [, specifier] of code.matchAll(EXPORT_ALL)) reexported.add(specifier!)
      },
      async resolveId(specifier, importer, { kind }) {
        if (specifier.startsWith(REQUIRE)) return specifier
        if (importer?.startsWith(REQUIRE) || importer?.startsWith(IMPORT)) return false
        if (importer !== file || specifier.endsWith(RAW_SUFFIX)) return null
        if (isProvided(packageNameOf(specifier))) return false
        const resolved = await this.resolve(specifier, importer, { kind })
        if (resolved === null || !isAbsolute(resolved.id) || resolved.id.endsWith('.json')) return resolved
        return link(resolved.id, reexported.has(specifier) ? 'export-all' : kind)
      },
      load: interopModule,
    }
  }

  async #link(importer: string, target: string, kind: LinkKind) {
    const isRequired = await this.#modules.getOrInsertComputed(target, isCommonJs)
    const runsAsItIs = isRequired || (installedPackageOf(target) !== null && /\.m?js$/.test(target))
    const path = `./${relative(dirname(importer), runsAsItIs ? target : this.#enqueue(target))}`
    if (kind === 'require-call') return { id: path, external: true }
    // Only Node.js itself can pass on names that are unknown here.
    if (!isRequired || kind === 'export-all') return { id: toUrl(path), external: true }
    if (kind === 'dynamic-import' || target.endsWith('.node')) return `${REQUIRE}${path}.cjs`
    // The extension decides what a default import means, and must decide it as the importer's does.
    return `${IMPORT}${path}${isDeclaredEsm(importer) ? '.mjs' : '.mod'}`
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

/** Reports the files of the build, and implements Vite's `import text from './page.html?raw'`. */
function rawText(onFile: (path: string) => void): Plugin {
  return {
    name: 'holdfast-raw-text',
    async load(id) {
      const path = id.endsWith(RAW_SUFFIX) ? id.slice(0, -RAW_SUFFIX.length) : id
      if (isAbsolute(path)) onFile(path)
      if (path === id) return null
      const content = await readFile(path)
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
