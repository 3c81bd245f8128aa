import type { Key, LogIndex, NodeId, RangeId, StorageId, Term, Version } from '../../../common/base/ids.js'
import { contains } from '../../../common/base/span.js'
import type { StateRecord } from '../../../store/kv/types.js'
import type { Replica } from '../../../store/replicas/replica/replica.js'
import { decodeRecordKey } from '../../../store/storage/state/keys.js'
import { CHANGE_LOG_STORAGE, storageOf } from '../storage-ids.js'
import type { LogChecker } from './logs.js'
import type { Violations } from './violations.js'

/** The entry that has written a record. */
interface EntryId {
  readonly range: RangeId
  readonly index: LogIndex
  readonly term: Term
  /** The entry's timestamp. It is above the versions of the records that a transaction was resolved to. */
  readonly clock?: Version
}

type CheckedReplica = Pick<Replica, 'range' | 'applied' | 'appliedTerm' | 'clock' | 'descriptor' | 'storages'>

/**
 * Checks the write-ahead rule: a record may be written to the state database only after its entry is durable in the
 * node's own WAL. Otherwise a power failure could leave the state with data that the WAL lacks.
 */
export class WriteAheadChecker {
  readonly #violations: Violations
  readonly #logs: Pick<LogChecker, 'isDurable'>
  readonly #writers = new Map<Key, Map<Version, EntryId>>()

  constructor(violations: Violations, logs: Pick<LogChecker, 'isDurable'>) {
    this.#violations = violations
    this.#logs = logs
  }

  /** Remembers which entry wrote these records. */
  onApplied(entry: EntryId, records: readonly StateRecord[]): void {
    for (const { key, version } of records) {
      const versions = this.#writers.get(key) ?? new Map<Version, EntryId>()
      this.#writers.set(key, versions.set(version, entry))
    }
  }

  /** Checks the physical keys that a node is about to write to its state database. */
  onStateWrite(node: NodeId, replicas: readonly CheckedReplica[], keys: readonly Uint8Array[]): void {
    for (const physical of keys) {
      const storage = storageOf(physical) as StorageId
      if (storage === CHANGE_LOG_STORAGE) continue
      const { key, version } = decodeRecordKey(physical)
      const replica = replicas.find((each) => isStateOf(each, storage, key))
      // Skip the records of an incoming snapshot, which do not come from this node's WAL. A full snapshot is written
      // under a storage id (key prefix) that no replica uses yet, and an incremental one comes from entries that
      // the replica has not applied.
      const writer = this.#writers.get(key)?.get(version)
      if (replica === undefined || (writer?.clock ?? version) > replica.clock) continue
      const { range, index, term } = writer ?? entryBeingApplied(replica)
      this.#violations.require(
        this.#logs.isDurable(node, range, { index, term }),
        () =>
          `node ${node} stored ${JSON.stringify(key)} of version ${version} before entry ${index} of range ${range} was durable in its WAL`,
      )
    }
  }
}

function isStateOf({ descriptor, storages }: CheckedReplica, storage: StorageId, key: Key): boolean {
  return contains(descriptor.span, key) && storages.some((each) => each.storage === storage && contains(each.span, key))
}

/** A record that is not known yet belongs to the entry that is just being applied. */
function entryBeingApplied({ range, applied, appliedTerm }: CheckedReplica): EntryId {
  return { range, index: applied, term: appliedTerm }
}
