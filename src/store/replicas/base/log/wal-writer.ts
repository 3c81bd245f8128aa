import type { RangeId, StorageId } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Entry, Message, Ready } from '../../../raft/types.js'
import type { PersistedWrite } from '../../../raft/write-tracker.js'
import type { Checkpoint, NodeRecord, Wal, WalItem } from '../../../storage/types.js'

/**
 * A replica as `WalWriter` sees it. Once a batch is durable, `persisted` reports what was written and `release` sends
 * the messages that waited for it.
 */
export interface WalClient {
  /** Whether anything is blocked on this write. If not, its completion does not need an immediate loop iteration. */
  waitsFor(ready: Ready): boolean
  persisted(written: PersistedWrite): void
  release(messages: readonly Message[]): void
}

interface Waiter {
  readonly replica: WalClient
  readonly ready: Ready
}

interface Batch {
  readonly number: number
  readonly items: WalItem[]
  readonly waiters: Waiter[]
  readonly callbacks: (() => void)[]
  /** False while the batch has only commit indexes. They need no sync and are written with the next batch that does. */
  mustSync: boolean
}

/**
 * Collects the WAL writes of all ranges into numbered batches, with one in flight at a time. While one is being synced,
 * the next is filled: group commit without a timer.
 *
 * A message in `sendAfterPersist` is sent only after everything that its replica wrote earlier is durable. Otherwise an
 * acknowledgement or a vote might not survive a power failure (test: 'acknowledges only what is synced').
 */
export class WalWriter {
  readonly #wal: Wal
  readonly #limits: Limits
  readonly #wake: () => void
  readonly #wakeSoon: () => void
  #collecting: Batch = newBatch(1)
  #inFlight: Batch | null = null
  readonly #finished: Batch[] = []
  #durable = 0
  #node: NodeRecord

  constructor(wal: Wal, limits: Limits, { wake, wakeSoon }: { wake(): void; wakeSoon(): void }) {
    this.#wal = wal
    this.#limits = limits
    this.#node = wal.node
    this.#wake = wake
    this.#wakeSoon = wakeSoon
  }

  /**
   * The number of the batch to wait for: once it is durable, so are all entries added so far. A batch that holds only
   * commit indexes is skipped, because an idle node might never write it (tested in test/sim/client/basics.test.ts).
   */
  get lastNumber(): number {
    if (this.#collecting.mustSync) return this.#collecting.number
    return this.#inFlight?.number ?? this.#durable
  }

  /** Number of the last durable batch. */
  get durable(): number {
    return this.#durable
  }

  /**
   * Adds a Raft `Ready`'s entries and hard state to the current batch, and holds back its `sendAfterPersist` messages.
   */
  add(range: RangeId, replica: WalClient, ready: Ready): void {
    const writes = ready.entries.length > 0 || ready.mustSync
    const batch = this.#collecting
    if (ready.hardState !== null) batch.items.push({ kind: 'hardState', range, hardState: ready.hardState })
    if (ready.entries.length > 0) batch.items.push({ kind: 'entries', range, entries: ready.entries })
    if (writes) batch.mustSync = true
    // At most the commit index has changed, and there are no messages to hold back.
    else if (ready.sendAfterPersist.length === 0) return
    if (batch.mustSync) batch.waiters.push({ replica, ready })
    // Nothing to sync: these messages need only the replica's earlier writes, which are durable or in flight.
    else if (this.#inFlight !== null) this.#inFlight.waiters.push({ replica, ready: { ...ready, hardState: null } })
    else replica.release(ready.sendAfterPersist)
  }

  writeCheckpoints(list: readonly { range: RangeId; checkpoint: Checkpoint }[], done: () => void): void {
    for (const { range, checkpoint } of list) this.#collecting.items.push({ kind: 'checkpoint', range, checkpoint })
    this.whenDurable(done)
  }

  /**
   * Writes a range tombstone. From then on, this node may only hold replicas of the range whose id is at least the
   * tombstone's.
   */
  writeTombstone(of: Omit<Extract<WalItem, { kind: 'tombstone' }>, 'kind'>, done: () => void): void {
    this.#collecting.items.push({ kind: 'tombstone', ...of })
    this.whenDurable(done)
  }

  /** Adds items to the current batch without forcing a sync. Use `whenDurable` to wait for them. */
  append(items: readonly WalItem[]): void {
    for (const item of items) this.#collecting.items.push(item)
  }

  /** Replaces a corrupt entry that has the same index and term. */
  repair(range: RangeId, entry: Entry, done: () => void): void {
    this.#collecting.items.push({ kind: 'repair', range, entry })
    this.whenDurable(done)
  }

  /** Calls `done` once everything added so far is durable. */
  whenDurable(done: () => void): void {
    this.#collecting.mustSync = true
    this.#collecting.callbacks.push(done)
  }

  get nextStorage(): StorageId {
    return this.#node.nextStorage
  }

  /**
   * Allocates a storage id, the LevelDB key prefix for a replica's data. Write under it only once the current batch is
   * durable, or the id could be allocated again after a crash.
   */
  allocateStorage(): StorageId {
    const storage = this.nextStorage
    this.updateNodeRecord({ nextStorage: (storage + 1) as StorageId })
    return storage
  }

  /** Updates the node's own record in the WAL. Omitted fields keep their value. */
  updateNodeRecord(changes: Partial<NodeRecord>): void {
    this.#node = { ...this.#node, ...changes }
    this.#collecting.items.push({ kind: 'node', ...this.#node })
    this.#collecting.mustSync = true
  }

  /** Passes the current batch to the WAL, unless another is in flight. */
  flush(): void {
    const batch = this.#collecting
    if (this.#inFlight !== null) return
    if (!batch.mustSync && !this.#limits.exceeds('walLazyItemsMax', batch.items.length)) return
    this.#inFlight = batch
    this.#collecting = newBatch(batch.number + 1)
    const items = batch.items.filter((item) => item.kind !== 'repair' || this.#isCorrupt(item))
    this.#wal.append(items, () => {
      this.#inFlight = null
      this.#finished.push(batch)
      if (this.#isAwaited(batch)) this.#wake()
      else this.#wakeSoon()
    })
  }

  #isAwaited({ callbacks, waiters }: Batch): boolean {
    if (this.#collecting.mustSync || callbacks.length > 0) return true
    return waiters.some(({ replica, ready }) => replica.waitsFor(ready))
  }

  /** Whether the entry still needs its repair. The previous batch may have overwritten or truncated it. */
  #isCorrupt({ range, entry }: { range: RangeId; entry: Entry }): boolean {
    return (
      this.#wal.corruptIndexes(range).includes(entry.index) && this.#wal.reader(range).term(entry.index) === entry.term
    )
  }

  /**
   * Makes the next flush write pending commit indexes too. Used before a shutdown, so that the next startup knows how far
   * to replay.
   */
  force(): void {
    if (this.#collecting.items.length > 0) this.#collecting.mustSync = true
  }

  get idle(): boolean {
    return this.#inFlight === null && this.#finished.length === 0 && !this.#collecting.mustSync
  }

  /**
   * Run at the start of a loop iteration: tells the replicas what became durable. Returns whether there was anything.
   */
  drainFinished(): boolean {
    if (this.#finished.length === 0) return false
    for (const batch of this.#finished.splice(0)) {
      this.#durable = batch.number
      for (const { replica, ready } of batch.waiters) {
        const last = ready.entries.at(-1)
        if (ready.hardState !== null || last !== undefined) {
          replica.persisted({
            hardState: ready.hardState,
            restored: ready.restored,
            lastEntry: last === undefined ? null : { index: last.index, term: last.term },
          })
        }
        if (ready.sendAfterPersist.length > 0) replica.release(ready.sendAfterPersist)
      }
      for (const action of batch.callbacks) action()
    }
    return true
  }
}

function newBatch(number: number): Batch {
  return { number, items: [], waiters: [], callbacks: [], mustSync: false }
}
