import type { LogIndex, RangeId, ReplicaId } from '../../common/base/ids.js'
import type { LogReader } from '../../store/raft/types.js'
import type { NodeRecord, RecoveredRange, Wal, WalItem } from '../../store/storage/types.js'

/**
 * Wraps a WAL to observe its writes. `onAppend` receives the items, and returns a function that is called once they are
 * durable.
 */
export class ObservedWal implements Wal {
  readonly #wal: Wal
  readonly #onAppend: (items: readonly WalItem[]) => () => void

  constructor(wal: Wal, onAppend: (items: readonly WalItem[]) => () => void) {
    this.#wal = wal
    this.#onAppend = onAppend
  }

  get recovered(): ReadonlyMap<RangeId, RecoveredRange> {
    return this.#wal.recovered
  }

  get tombstones(): ReadonlyMap<RangeId, ReplicaId> {
    return this.#wal.tombstones
  }

  get vacated(): Wal['vacated'] {
    return this.#wal.vacated
  }

  get merges(): Wal['merges'] {
    return this.#wal.merges
  }

  get node(): NodeRecord {
    return this.#wal.node
  }

  get isFull(): boolean {
    return this.#wal.isFull
  }

  get oldestUnsyncedMs(): number {
    return this.#wal.oldestUnsyncedMs
  }

  get lastBatch(): number {
    return this.#wal.lastBatch
  }

  get appendedBytes(): number {
    return this.#wal.appendedBytes
  }

  get diskBytes(): number {
    return this.#wal.diskBytes
  }

  append(items: readonly WalItem[], done: () => void): void {
    const onDurable = this.#onAppend(items)
    this.#wal.append(items, () => {
      onDurable()
      done()
    })
  }

  endSegment(): void {
    this.#wal.endSegment()
  }

  reader(range: RangeId): LogReader {
    return this.#wal.reader(range)
  }

  configurations(range: RangeId): readonly LogIndex[] {
    return this.#wal.configurations(range)
  }

  corruptIndexes(range: RangeId): readonly LogIndex[] {
    return this.#wal.corruptIndexes(range)
  }

  whenBlocked(action: () => void): void {
    this.#wal.whenBlocked(action)
  }

  whenSpaceAvailable(action: () => void): void {
    this.#wal.whenSpaceAvailable(action)
  }

  close(): Promise<void> {
    return this.#wal.close()
  }
}
