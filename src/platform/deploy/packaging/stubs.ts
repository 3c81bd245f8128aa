/**
 * No analysis finds every module that an app loads, because a folder's name may come from the environment or from a
 * library. A loader that lists such a folder would find no JavaScript, and go on without its routes or migrations. So
 * each module that `tsc` would emit, and that the release lacks, is a stub that throws (decision 0085).
 */
import { dirname, extname, join, relative } from 'node:path'
import { IGNORE_FILE } from './exclusions.js'
import { emittedPathOf } from './paths.js'

/** Returns the stub of a TypeScript file in `project`. It is valid both as CommonJS and as an ES module. */
export function stubOf(source: string, project: string): string {
  const name = relative(project, source)
  const folder = dirname(name).replace(/[[\]]/g, '\\$&')
  const pattern = join('/', folder, `*${extname(name)}`)
  const problem = `${name} was not compiled under this name, because the deploy could not tell that the app loads it`
  const advice = `write !${pattern} in the ${IGNORE_FILE} of its package, and deploy again`
  const optOut = `If a tool such as Vite compiles it when the app runs, write ${emittedPathOf(pattern)} instead`
  return `throw new Error(${JSON.stringify(`${problem}; ${advice}. ${optOut}`)})\n`
}
