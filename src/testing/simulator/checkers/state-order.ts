import type { Key, LogIndex, NodeId, RangeId, StorageId, Term, Version } from '../../../common/base/ids.js'
import type { StateRecord } from '../../../store/kv/types.js'
import { contains } from '../../../common/range/span.js'
import type { Replica } from '../../../store/replicas/replica.js'
import { decodeRecordKey } from '../../../store/storage/state/keys.js'
import { JOURNAL, storageOf } from '../faults/state-damage.js'
import type { LogChecker } from './logs.js'
import type { Violations } from './violations.js'

/** The entry that has written a record. */
interface Place {
  readonly range: RangeId
  readonly index: LogIndex
  readonly term: Term
}

type Storing = Pick<Replica, 'range' | 'applied' | 'appliedTerm' | 'clock' | 'descriptor' | 'storages'>

/**
 * Checks the write-ahead rule: a record may be written to the state database only after its entry is durable in the
 * node's own WAL. Otherwise a power failure could leave the state with data that the WAL lacks.
 */
export class StateOrderChecker {
  readonly #violations: Violations
  readonly #logs: Pick<LogChecker, 'holds'>
  readonly #writers = new Map<Key, Map<Version, Place>>()

  constructor(violations: Violations, logs: Pick<LogChecker, 'holds'>) {
    this.#violations = violations
    this.#logs = logs
  }

  /** Remembers which entry wrote these records. */
  applied(place: Place, records: readonly StateRecord[]): void {
    for (const { key, version } of records) {
      const versions = this.#writers.get(key) ?? new Map<Version, Place>()
      this.#writers.set(key, versions.set(version, place))
    }
  }

  /** Checks the physical keys that a node is about to write to its state database. */
  stored(node: NodeId, replicas: readonly Storing[], keys: readonly Uint8Array[]): void {
    for (const physical of keys) {
      const storage = storageOf(physical) as StorageId
      if (storage === JOURNAL) continue
      const { key, version } = decodeRecordKey(physical)
      const replica = replicas.find((each) => isStateOf(each, storage, key))
      // Records of a snapshot belong to no entry of this log and are not part of a replica's state yet: they are under
      // another storage id or above the applied version.
      if (replica === undefined || version > replica.clock) continue
      const { range, index, term } = this.#writers.get(key)?.get(version) ?? applying(replica)
      this.#violations.require(
        this.#logs.holds(node, range, { index, term }),
        () =>
          `node ${node} stored ${JSON.stringify(key)} of version ${version} before entry ${index} of range ${range} was durable in its log`,
      )
    }
  }
}

function isStateOf({ descriptor, storages }: Storing, storage: StorageId, key: Key): boolean {
  return contains(descriptor.span, key) && storages.some((each) => each.storage === storage && contains(each.span, key))
}

/** A record that is not known yet belongs to the entry that is just being applied. */
function applying({ range, applied, appliedTerm }: Storing): Place {
  return { range, index: applied, term: appliedTerm }
}
