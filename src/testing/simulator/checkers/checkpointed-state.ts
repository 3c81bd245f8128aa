import type { NodeId, StorageId } from '../../../common/base/ids.js'
import { contains, keySpan } from '../../../common/base/span.js'
import { LAST_VERSION } from '../../../common/base/version.js'
import { overlapsGap } from '../../../store/storage/corruption.js'
import { recordBounds } from '../../../store/storage/state/bounds.js'
import { decodeRecordKey } from '../../../store/storage/state/keys.js'
import type { StateGap } from '../../../store/storage/types.js'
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

  /** A node deletes records from its state database, with these physical keys. It knows that it has these `gaps`. */
  onStateDelete(node: NodeId, keys: readonly Uint8Array[], gaps: readonly StateGap[]): void {
    const checkpoints = this.#logs.checkpoints(node)
    for (const physical of keys) {
      const storage = storageOf(physical) as StorageId
      if (storage === CHANGE_LOG_STORAGE) continue
      const { key, version } = decodeRecordKey(physical)
      const record = this.#records.at(key, version)
      if (record === undefined || record.value === null) continue
      const isInGap = gaps.some((gap) => overlapsGap(recordBounds({ storage, span: keySpan(key) }), gap))
      for (const { bookkeeping, storages } of checkpoints) {
        if (!storages.some((each) => each.storage === storage && contains(each.span, key))) continue
        // The delete is safe only if a newer version had replaced this record by the time of the checkpoint. In a gap,
        // any newer version will do: a repair drops what its source has collected, and after a restart fetches the key again.
        const newest = this.#records.newest(key, isInGap ? LAST_VERSION : bookkeeping.clock)
        this.#violations.require(
          newest !== undefined && version < newest.version,
          () =>
            `node ${node} deletes ${JSON.stringify(key)} of version ${version} from the state of range ${bookkeeping.descriptor.range}, which its checkpoint still refers to`,
        )
      }
    }
  }
}
