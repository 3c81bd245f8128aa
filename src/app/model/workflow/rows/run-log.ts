import type { LogPolicy } from '../../entity/log-policy.js'
import { expectRunFormat, RUN_FORMAT } from './run-format.js'

/** The log of a run is its history. It is kept whole, and erased at once when the finished run's retention has passed. */
export const RUN_LOG: LogPolicy = {
  startsEmpty: true,
  markFirst(commit) {
    commit.runFormat = RUN_FORMAT
  },
  expectReadable: (key, snapshot) => expectRunFormat(key, snapshot.schemaVersion),
  // A run accumulates the data of its commits.
  estimateStateBytes: ({ snapshotBytes, commitBytes }) => snapshotBytes + commitBytes,
  isTrimmed: false,
  reusesRevisions: true,
}
