/**
 * A module that is compiled on its own cannot tell that `export { Order } from './types.js'` names a type, and Node.js
 * refuses to link a name that does not exist. So the module that declares such a type exports it as undefined.
 */
import { readFileSync } from 'node:fs'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { loadRolldown } from './syntax.js'

export interface CompiledModule {
  readonly source: string
  readonly code: string
}

/** What a module imports and exports. Other modules are named by their paths in the release. */
interface ModuleLinks {
  readonly imports: readonly { readonly path: string; readonly names: readonly string[] }[]
  readonly exportedNames: ReadonlySet<string>
  /** The modules whose names it passes on with `export *`. */
  readonly reexported: readonly string[]
}

/** `holdfast dev` passes the same object again while a module is unchanged. */
const knownLinks = new WeakMap<CompiledModule, ModuleLinks>()

/** Returns the types that each module must export, because another one asks for them. Keys are paths in the release. */
export async function findImportedTypes(modules: ReadonlyMap<string, CompiledModule>) {
  const { parseSync } = await loadRolldown()
  const parse = (path: string, code: string): ModuleLinks => {
    const { staticImports, staticExports } = parseSync(path, code).module
    const exports = staticExports.flatMap(({ entries }) => entries)
    return {
      imports: staticImports.map(({ moduleRequest, entries }) => ({
        path: resolveFrom(path, moduleRequest.value),
        names: entries.flatMap(({ importName }) => importName.name ?? []),
      })),
      exportedNames: new Set(exports.flatMap(({ exportName }) => exportName.name ?? [])),
      reexported: exports.flatMap(({ moduleRequest, exportName }) =>
        moduleRequest !== null && exportName.name === null ? [resolveFrom(path, moduleRequest.value)] : [],
      ),
    }
  }
  const parsed = new Map<string, ModuleLinks>()
  // Whatever name an output gets, it is in the folder of its source, so its links stay the same.
  for (const [path, module] of modules)
    parsed.set(
      path,
      knownLinks.getOrInsertComputed(module, () => parse(path, module.code)),
    )

  /** Lists a module, and those whose names it passes on with `export *`. */
  const providersOf = (first: string) => {
    const paths = new Set([first])
    for (const path of paths) for (const each of parsed.get(path)?.reexported ?? []) paths.add(each)
    return [...paths].filter((path) => modules.has(path))
  }
  const exportsValue = (path: string, name: string) => parsed.get(path)!.exportedNames.has(name)
  const declares = (path: string, name: string) => {
    const { source } = modules.get(path)!
    const text = readFileSync(source, 'utf8')
    // The value of an ambient declaration is really missing, which must remain an error.
    if (new RegExp(`declare (const enum|enum|const|let|var|class|function) ${name}\\b`).test(text)) return false
    return parse(source, text).exportedNames.has(name)
  }

  const types = new Map<string, Set<string>>()
  for (const { imports } of parsed.values()) {
    // The compiler has turned each `export … from` into an import.
    for (const { path, names } of imports) {
      const providers = providersOf(path)
      for (const name of names) {
        if (providers.some((provider) => exportsValue(provider, name))) continue
        const owner = providers.find((provider) => declares(provider, name))
        if (owner !== undefined) types.getOrInsert(owner, new Set()).add(name)
      }
    }
  }
  return types
}

function resolveFrom(importer: string, specifier: string): string {
  return specifier.startsWith('.') ? fileURLToPath(new URL(specifier, pathToFileURL(importer))) : specifier
}
