/**
 * Lets `holdfast dev` compile only what a save has affected. A result is kept while the compiler would get the same
 * inputs: the contents of the files, their settings, and the targets of the imports. Times alone prove nothing, because
 * two edits can share one.
 */
import { hash, randomUUID } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { ImportKind, InputOptions, PluginContext } from 'rolldown'
import { ancestorsOf } from './paths.js'
import { loadRolldown } from './syntax.js'
import type { CompiledModule } from './type-exports.js'

const SETTINGS_FILES = ['package.json', 'tsconfig.json']
const EMPTY_MODULE = '\0empty'

/** These are the rules of Node.js. A bundler's would choose files that it cannot load, or a second copy of a package. */
export const RESOLVE_OPTIONS = {
  platform: 'node',
  resolve: { conditionNames: ['node', 'node-addons', 'module-sync'], mainFields: ['main'] },
} satisfies InputOptions

export type LinkKind = ImportKind | 'export-all'

/** An import of a module that is not inlined. */
export interface Link {
  readonly target: string
  readonly kind: LinkKind
  /** Whether the target is compiled too. Otherwise it runs as it is. */
  readonly isCompiled: boolean
  /** What the compiler is told to import instead. */
  readonly replacement: string | { readonly id: string; readonly external: true }
}

/** What compiling one file has used and produced. */
export class Compilation {
  /** Null if it has failed. */
  output: CompiledModule | null = null
  readonly problems: string[] = []
  readonly warnings: string[] = []
  readonly links: Link[] = []
  /** The JSON and text files that the code contains. */
  readonly inlined = new Set<string>()
  /** The hash of each file as the compiler saw it. A file that was asked for but never seen has null. */
  readonly hashes = new Map<string, string | null>()
  readonly resolutions: { specifier: string; kind: ImportKind; id: string | undefined }[] = []

  recordContent(path: string, content: string | Uint8Array): void {
    this.hashes.set(path, hash('sha256', content))
  }
}

interface Entry {
  readonly compilation: Compilation
  readonly settings: string
}

/** Serves one build at a time. Each begins with `dropStale`. */
export class CompileCache {
  readonly #entries = new Map<string, Entry>()
  /** The options of the last build that affect every file. */
  #options = ''
  /** Describes the settings that apply to a file. It reads each settings file only once in a build. */
  #settingsOf: (file: string) => string = () => ''

  /** Forgets the compilations whose inputs have changed. The compiler itself checks their links. */
  async dropStale({ embedsSources }: { embedsSources: boolean }): Promise<void> {
    // Comments in the output, and warnings, have paths that are relative to the working directory.
    const options = JSON.stringify([embedsSources, process.cwd()])
    if (options !== this.#options) this.#entries.clear()
    this.#options = options
    this.#settingsOf = await createSettingsReader()
    await withResolver(async (resolver) => {
      const checks = [...this.#entries].map(async ([file, entry]) => {
        // If an input cannot be read, compiling the file again reports why.
        const isCurrent = await this.#isCurrent(file, entry, resolver).catch(() => false)
        if (!isCurrent) this.#entries.delete(file)
      })
      await Promise.all(checks)
    })
  }

  get(file: string): Compilation | undefined {
    return this.#entries.get(file)?.compilation
  }

  /** Calls `compile`, and keeps its result unless it has failed. */
  async fill(file: string, compile: () => Promise<Compilation>): Promise<Compilation> {
    // The settings are read first, so that the next build notices a change that is made while the compiler runs.
    this.#settingsOf(file)
    const compilation = await compile()
    // The imports of a module in a data URL are not recorded.
    const hasDataUrl = compilation.resolutions.some(({ specifier }) => specifier.startsWith('data:'))
    if (compilation.output !== null && compilation.problems.length === 0 && !hasDataUrl)
      this.#entries.set(file, { compilation, settings: this.#settingsOfAll(compilation) })
    return compilation
  }

  async #isCurrent(file: string, { compilation, settings }: Entry, resolver: PluginContext): Promise<boolean> {
    if (settings !== this.#settingsOfAll(compilation)) return false
    for (const [path, known] of compilation.hashes) if (hash('sha256', readFileSync(path)) !== known) return false
    for (const { specifier, kind, id } of compilation.resolutions) {
      const resolved = await resolver.resolve(specifier, file, { kind })
      if (resolved?.id !== id) return false
    }
    return true
  }

  #settingsOfAll({ hashes }: Compilation): string {
    return hash('sha256', [...hashes.keys()].map(this.#settingsOf).join())
  }
}

/** Lends the compiler's own resolver, which exists only during a build. It has read nothing yet. */
async function withResolver(use: (resolver: PluginContext) => Promise<void>): Promise<void> {
  const { build } = await loadRolldown()
  await build({
    ...RESOLVE_OPTIONS,
    input: EMPTY_MODULE,
    write: false,
    logLevel: 'silent',
    plugins: {
      name: 'holdfast-resolver',
      buildStart() {
        return use(this)
      },
      resolveId: { filter: { id: /^\0empty$/ }, handler: (id) => id },
      load: () => '',
    },
  })
}

async function createSettingsReader(): Promise<(file: string) => string> {
  const { resolveTsconfig, TsconfigCache } = await import('rolldown/experimental')
  const tsconfigs = new TsconfigCache()
  const versions = new Map<string, string>()
  const folders = new Map<string, string>()
  const describe = (paths: string[]) => paths.map((path) => versions.getOrInsertComputed(path, versionOf)).join()
  const describeFolder = (folder: string) =>
    describe(ancestorsOf(folder).flatMap((each) => SETTINGS_FILES.map((name) => join(each, name))))
  return (file) => {
    try {
      // These include the files that a tsconfig.json extends, or that it refers to for this file.
      const paths = resolveTsconfig(file, tsconfigs)?.tsconfigFilePaths ?? []
      return folders.getOrInsertComputed(dirname(file), describeFolder) + describe(paths)
    } catch {
      // Settings that cannot be read equal no others.
      return randomUUID()
    }
  }
}

/** The compiler reads settings by itself. Their time shows that they were changed and changed back in the meantime. */
function versionOf(path: string): string {
  const stats = statSync(path, { throwIfNoEntry: false })
  return stats === undefined ? '' : [path, stats.ctimeMs, hash('sha256', readFileSync(path))].join()
}
