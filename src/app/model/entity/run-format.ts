/** Every run stores the version of its format, in its first commit and in each snapshot (decision 0118). */

import { HoldfastError } from '../../../common/base/errors.js'
import type { Commit, StoredCommit } from './commit.js'
import type { EntityKey, Snapshot } from './rows.js'
import { entityName } from './rows.js'

/** Raise this whenever the state, the events or the journal of a run change their shape or meaning. */
export const RUN_FORMAT = 5
/**
 * Holdfast 0.4 let a cluster keep runs that are older than `runFormat`, whose first commit has `isOrigin` instead. They are
 * recognized only to be refused, because their logs would otherwise look corrupt.
 */
const UNMARKED_FORMAT = 3

/** Refuses a run that this release cannot read. Work on many runs skips such a run. */
export class RunFormatError extends HoldfastError {
  constructor(key: EntityKey, format: number) {
    const problem = `the run ${entityName(key)} is stored in format ${format}, but this release reads format ${RUN_FORMAT}`
    const advice =
      format > RUN_FORMAT
        ? 'upgrade Holdfast in this process'
        : 'only Holdfast 0.4 can delete it, with `holdfast workflow delete`'
    super('SUSPENDED', `${problem}. The run is unchanged: ${advice}`)
  }
}

/** Returns the format of a run if this is its first commit. */
export function runFormatOf(commit: Commit | StoredCommit): number | undefined {
  return 'isOrigin' in commit ? UNMARKED_FORMAT : commit.runFormat
}

export function expectRunFormat(key: EntityKey, format: number | undefined): void {
  if (format !== undefined && format !== RUN_FORMAT) throw new RunFormatError(key, format)
}

/** Returns the implicit snapshot that precedes the first commit of a run, or null for any other commit. */
export function emptySnapshotBefore(commit: Commit): Snapshot | null {
  const schemaVersion = runFormatOf(commit)
  if (schemaVersion === undefined) return null
  return {
    schemaVersion,
    state: {},
    timers: [],
    messages: [],
    wakeAt: null,
    createdAt: commit.timeMs,
    createdRevision: 0,
  }
}

/** Lets a reader treat a run of another format as missing. */
export function skipOtherFormat(error: unknown): undefined {
  if (error instanceof RunFormatError) return undefined
  throw error
}
