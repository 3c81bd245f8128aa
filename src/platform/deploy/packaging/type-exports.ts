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

/** Returns the types that each module must export, because another one asks for them. Keys are paths in the release. */
export async function findImportedTypes(modules: ReadonlyMap<string, CompiledModule>) {
  const { parseSync } = await loadRolldown()
  const parse = (path: string, code: string) => {
    const { staticImports, staticExports } = parseSync(path, code).module
    return { imports: staticImports, exports: staticExports.flatMap(({ entries }) => entries) }
  }
  const parsed = new Map([...modules].map(([path, { code }]) => [path, parse(path, code)]))

  /** Lists a module, and those whose names it passes on with `export *`. */
  const providersOf = (first: string) => {
    const paths = new Set([first])
    for (const path of paths) {
      for (const { moduleRequest, exportName } of parsed.get(path)?.exports ?? [])
        if (moduleRequest !== null && exportName.name === null) paths.add(resolveFrom(path, moduleRequest.value))
    }
    return [...paths].filter((path) => modules.has(path))
  }
  const exportsValue = (path: string, name: string) =>
    parsed.get(path)!.exports.some(({ exportName }) => exportName.name === name)
  const declares = (path: string, name: string) => {
    const { source } = modules.get(path)!
    const text = readFileSync(source, 'utf8')
    // The value of an ambient declaration is really missing, which must remain an error.
    if (new RegExp(`declare (const enum|enum|const|let|var|class|function) ${name}\\b`).test(text)) return false
    return parse(source, text).exports.some(({ exportName }) => exportName.name === name)
  }

  const types = new Map<string, Set<string>>()
  for (const [path, { imports }] of parsed) {
    // The compiler has turned each `export … from` into an import.
    for (const { moduleRequest, entries } of imports) {
      const providers = providersOf(resolveFrom(path, moduleRequest.value))
      for (const name of entries.flatMap(({ importName }) => importName.name ?? [])) {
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
