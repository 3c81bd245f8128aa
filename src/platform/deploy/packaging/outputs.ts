/**
 * Names the compiled modules. One that may be loaded by its path is a regular file with the name that `tsc` would give
 * it, because code that lists a folder skips links, and would load a second name too (decision 0085).
 */
import { basename, dirname, join } from 'node:path'
import { readPackageJson, scopesOf } from './packages.js'
import { emittedPathOf } from './paths.js'
import { isDeclaredEsm, loadRolldown } from './syntax.js'
import type { CompiledModule } from './type-exports.js'

/** An ES module in JavaScript keeps its name, so that an import with a computed path gets the same instance. */
export function outputPathOf(file: string, loadedByPath: ReadonlySet<string>): string {
  if (loadedByPath.has(file) && !file.endsWith('.cts')) return emittedPathOf(file)
  return /\.m?js$/.test(file) && isDeclaredEsm(file) ? file : `${file}.mjs`
}

/** Every output is an ES module. Returns the file, if any, that lets Node.js load one under a name for CommonJS. */
export async function adapterOf({ source, code }: CompiledModule): Promise<{ path: string; text: string } | null> {
  if (source.endsWith('.cts')) return { path: emittedPathOf(source), text: await commonJsWrapper({ source, code }) }
  const [scope] = scopesOf(dirname(source))
  if (scope === undefined || isDeclaredEsm(source)) return null
  // Without a type, Node.js still runs CommonJS, and recognizes an ES module by its syntax.
  const { type, ...others } = readPackageJson(scope)
  return type === undefined ? null : { path: join(scope, 'package.json'), text: JSON.stringify(others, null, 2) }
}

async function commonJsWrapper({ source, code }: CompiledModule): Promise<string> {
  const { parseSync } = await loadRolldown()
  const exported = parseSync('output.mjs', code).module.staticExports.flatMap(({ entries }) => entries)
  const names = exported.flatMap(({ exportName }) => exportName.name ?? [])
  // An import gets only the names to which Node.js sees an assignment.
  const declarations = names.map((name) => `exports[${JSON.stringify(name)}] = undefined`)
  return [...declarations, `module.exports = require(${JSON.stringify(`./${basename(source)}.mjs`)})`].join('\n')
}
