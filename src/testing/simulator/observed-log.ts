import type { LogIndex, RangeId, ReplicaId } from '../../common/base/ids.js'
import type { LogReader } from '../../store/raft/types.js'
import type { WalItem, Wal, NodeRecord, RecoveredRange } from '../../store/storage/types.js'

/**
 * Wraps a WAL to observe its writes. `onAppend` receives the items, and returns a function that is called once they are
 * durable.
 */
export class ObservedLog implements Wal {
  readonly #log: Wal
  readonly #onAppend: (items: readonly WalItem[]) => () => void

  constructor(log: Wal, onAppend: (items: readonly WalItem[]) => () => void) {
    this.#log = log
    this.#onAppend = onAppend
  }

  get recovered(): ReadonlyMap<RangeId, RecoveredRange> {
    return this.#log.recovered
  }

  get tombstones(): ReadonlyMap<RangeId, ReplicaId> {
    return this.#log.tombstones
  }

  get vacated(): Wal['vacated'] {
    return this.#log.vacated
  }

  get node(): NodeRecord {
    return this.#log.node
  }

  get isFull(): boolean {
    return this.#log.isFull
  }

  get oldestUnsyncedMs(): number {
    return this.#log.oldestUnsyncedMs
  }

  get lastBatch(): number {
    return this.#log.lastBatch
  }

  get appendedBytes(): number {
    return this.#log.appendedBytes
  }

  get diskBytes(): number {
    return this.#log.diskBytes
  }

  append(items: readonly WalItem[], done: () => void): void {
    const onDurable = this.#onAppend(items)
    this.#log.append(items, () => {
      onDurable()
      done()
    })
  }

  reader(range: RangeId): LogReader {
    return this.#log.reader(range)
  }

  configurations(range: RangeId): readonly LogIndex[] {
    return this.#log.configurations(range)
  }

  corruptIndexes(range: RangeId): readonly LogIndex[] {
    return this.#log.corruptIndexes(range)
  }

  whenSpaceAvailable(action: () => void): void {
    this.#log.whenSpaceAvailable(action)
  }

  close(): Promise<void> {
    return this.#log.close()
  }
}
