import type { Snapshot } from '../rows.js'
import type { Commit } from './commit.js'

/** The end of a log: the last snapshot, and the commits after it, oldest first. */
export interface LogTail {
  readonly snapshot: Snapshot
  readonly commits: readonly Commit[]
  /** The revision of the last commit. `timeMs` is its timestamp. */
  readonly revision: number
  readonly timeMs: number
  /** The encoded size of the snapshot. `commitBytes` is the total encoded size of the commits. */
  readonly snapshotBytes: number
  readonly commitBytes: number
}
