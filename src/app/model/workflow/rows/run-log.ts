import type { LogPolicy } from '../../entity/log/log-policy.js'
import { expectRunFormat, RUN_FORMAT } from './run-format.js'

/** A run's log is its history, so it is never trimmed. It is erased at once when the finished run's retention has passed. */
export const RUN_LOG: LogPolicy = {
  startsEmpty: true,
  markFirst(commit) {
    commit.runFormat = RUN_FORMAT
  },
  // In the snapshot of a run, the schema version is the run's format.
  expectReadable: (key, snapshot) => expectRunFormat(key, snapshot.schemaVersion),
  // A run keeps most of the data of its commits, such as results, so its state is about as large as its last snapshot
  // and the commits since.
  estimateStateBytes: ({ snapshotBytes, commitBytes }) => snapshotBytes + commitBytes,
  isTrimmed: false,
  // After a run is erased, a new run with its id starts at revision 1 again.
  reusesRevisions: true,
}
