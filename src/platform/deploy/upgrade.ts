/** Keeps a deploy from overtaking an upgrade of Holdfast itself. */

import { COPY_VERSION } from '../../common/base/brand.js'
import { HoldfastError } from '../../common/base/errors.js'
import { isNewerLibrary } from './library-version.js'
import type { RunnerInfo } from './status.js'

/** Throws `FAILED_PRECONDITION` if a runner is older than this process, and so could not start the hosts of its release. */
export function expectUpgradedRunners(app: string, runners: readonly RunnerInfo[]): void {
  const older = runners.filter((runner) => !runner.isDraining && isNewerLibrary(COPY_VERSION, runner.libraryVersion))
  if (older.length === 0) return
  const names = older.map(({ name }) => name).join(', ')
  const problem = `nothing was deployed, because some runners of ${app} are older than Holdfast ${COPY_VERSION}: ${names}`
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; upgrade the runners, or deploy with their version`)
}
