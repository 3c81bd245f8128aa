// The check of `npm run verify` that fails if something stable is gone or demoted. With --update, it lists what is new.
import { join } from 'node:path'
import ts from 'typescript'
import type { Context } from '../../../cli/context.js'
import { createProgram } from '../../../cli/program.js'
import { readText } from '../pages.js'
import { root } from '../project.js'
import { checkList } from './list.js'
import { stableCalls, stableCommands, stableMetrics, stableValues, stableVariables } from './surfaces.js'
import { stableTypes } from './types.js'

const { compilerOptions } = JSON.parse(readText('tsconfig.json'))
const paths: Record<string, [string]> = compilerOptions.paths
/** The declaration file of each import path. The API reports are made from the same files, and the packages contain them. */
const entries = new Map(
  Object.entries(paths).map(([importPath, [source]]) => [
    importPath,
    join(root, 'dist', source.replace(/ts$/, 'd.ts')),
  ]),
)
const { options } = ts.convertCompilerOptionsFromJson(compilerOptions, root)

const types = stableTypes(ts.createProgram([...entries.values()], options), entries)
const modules = new Map<string, object>()
for (const [importPath, file] of entries) modules.set(importPath, await import(file.replace(/d\.ts$/, 'js')))

const surfaces = [
  types,
  stableValues(types, modules),
  // No command is run, so none needs a context.
  stableCommands(await createProgram({} as Context)),
  stableMetrics(readText('docs/reference/metrics.md')),
  stableVariables(readText('docs/reference/environment.md')),
  stableCalls(join(root, 'proto'), readText('proto/README.md')),
]
const update = process.argv.includes('--update')
const problem = checkList(join(root, 'docs/reference/api-reports/stable.txt'), surfaces, { update })
if (problem !== null) {
  console.log(problem)
  process.exitCode = 1
}
