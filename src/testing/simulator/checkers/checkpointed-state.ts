import type { NodeId, StorageId } from '../../../common/base/ids.js'
import { contains } from '../../../common/base/span.js'
import { decodeRecordKey } from '../../../store/storage/state/keys.js'
import { CHANGE_LOG_STORAGE, storageOf } from '../storage-ids.js'
import type { LogChecker } from './logs.js'
import type { RecordsModel } from './records.js'
import type { Violations } from './violations.js'

/**
 * Checks that a node never deletes a live record that it would need after a restart. A replica restarts from its latest
 * durable checkpoint, a WAL record that names the storage ids (key prefixes in the state database) that hold its data.
 * That data must stay even if it is partly corrupt, because it may be the last copy.
 */
export class CheckpointedStateChecker {
  readonly #violations: Violations
  readonly #logs: Pick<LogChecker, 'checkpoints'>
  readonly #records: Pick<RecordsModel, 'at' | 'newest'>

  constructor(
    violations: Violations,
    { logs, records }: { logs: Pick<LogChecker, 'checkpoints'>; records: Pick<RecordsModel, 'at' | 'newest'> },
  ) {
    this.#violations = violations
    this.#logs = logs
    this.#records = records
  }

  /** A node deletes records from its state database, with these physical keys. */
  onStateDelete(node: NodeId, keys: readonly Uint8Array[]): void {
    const checkpoints = this.#logs.checkpoints(node)
    for (const physical of keys) {
      const storage = storageOf(physical) as StorageId
      if (storage === CHANGE_LOG_STORAGE) continue
      const { key, version } = decodeRecordKey(physical)
      const record = this.#records.at(key, version)
      if (record === undefined || record.value === null) continue
      for (const { bookkeeping, storages } of checkpoints) {
        if (!storages.some((each) => each.storage === storage && contains(each.span, key))) continue
        // The delete is safe only if a newer version had replaced this record by the time of the checkpoint.
        const newest = this.#records.newest(key, bookkeeping.clock)
        this.#violations.require(
          newest !== undefined && version < newest.version,
          () =>
            `node ${node} deletes ${JSON.stringify(key)} of version ${version} from the state of range ${bookkeeping.descriptor.range}, which its checkpoint still refers to`,
        )
      }
    }
  }
}
