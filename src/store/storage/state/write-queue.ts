import { assert } from '../../../common/base/assert.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Clock } from '../../../common/base/ports.js'
import type { DbRow, StateDb } from '../types.js'
import type { DbWriter } from './db-writer.js'
import type { EncodedStateBatch } from './encode-batch.js'
import type { BufferedRecord } from './write-buffer.js'

/**
 * How long a batch waits to be combined with others. A LevelDB write costs about as much CPU as applying the batch, and
 * is not urgent: the WAL provides durability and the write buffer serves reads.
 */
const LINGER_MS = 50

interface QueuedBatch {
  readonly batch: EncodedStateBatch
  /** The number of the WAL batch that must be durable before `batch` may go to LevelDB. */
  readonly requiredWalBatch: number
}

interface FlushWaiter {
  /** The callback runs once `#flushedCount` reaches this number. */
  readonly batchCount: number
  readonly callback: () => void
}

/**
 * Flushes applied batches to LevelDB in order. Each waits until its WAL batch is durable, because after a power failure
 * LevelDB must not hold data that the WAL lacks. Only one database write runs at a time, since concurrent ones would
 * just block threads of libuv's pool.
 */
export class WriteQueue {
  readonly #db: StateDb
  readonly #limits: Limits
  readonly #writer: DbWriter
  readonly #clock: Pick<Clock, 'setTimer'>
  readonly #onFlushed: (record: BufferedRecord) => void
  #queued: QueuedBatch[] = []
  #flushWaiters: FlushWaiter[] = []
  #actions: ((release: () => void) => void)[] = []
  /** Whether a `runBetweenFlushes` action has run since the last flush. */
  #hasRunAction = false
  #durableWalBatch = 0
  #inFlight = false
  #isLingering = false
  #closed = false
  /** How many batches have been pushed, and how many of them are in LevelDB. */
  #pushedCount = 0
  #flushedCount = 0
  #bytes = 0

  constructor({
    db,
    limits,
    writer,
    clock,
    onFlushed,
  }: {
    db: StateDb
    limits: Limits
    writer: DbWriter
    clock: Pick<Clock, 'setTimer'>
    onFlushed: (record: BufferedRecord) => void
  }) {
    this.#db = db
    this.#limits = limits
    this.#writer = writer
    this.#clock = clock
    this.#onFlushed = onFlushed
  }

  get bytes(): number {
    return this.#bytes
  }

  get hasWaiters(): boolean {
    return this.#flushWaiters.length > 0
  }

  push(batch: EncodedStateBatch, requiredWalBatch: number): void {
    assert(!this.#closed, 'cannot write to a closed state store')
    if (batch.puts.length === 0) return
    this.#queued.push({ batch, requiredWalBatch })
    this.#pushedCount++
    this.#bytes += batch.bytes
    this.#startLinger()
    this.#maybeFlush()
  }

  onWalDurable(walBatch: number): void {
    if (walBatch > this.#durableWalBatch) this.#durableWalBatch = walBatch
    this.#maybeFlush()
  }

  /** Calls `callback` once everything pushed so far is in LevelDB, which may be immediately. */
  afterFlush(callback: () => void): void {
    if (this.#flushedCount === this.#pushedCount) callback()
    else {
      this.#flushWaiters.push({ batchCount: this.#pushedCount, callback })
      this.#maybeFlush()
    }
  }

  /**
   * Runs `action` when no flush is in progress, and starts none until it calls `release`. Flushes and actions
   * alternate, so neither starves.
   */
  runBetweenFlushes(action: (release: () => void) => void): void {
    if (this.#closed) return
    this.#actions.push(action)
    this.#maybeFlush()
  }

  /** Drops the batches that are not in LevelDB yet. The next start replays them from the WAL. */
  close(): void {
    this.#closed = true
  }

  #maybeFlush(): void {
    if (this.#inFlight || this.#closed) return
    // A waiting action goes first, unless an action ran last. In that case it runs only if there is nothing to flush.
    if (this.#actions.length > 0 && !this.#hasRunAction) return this.#runAction()
    if (this.#mayWait) return
    const batches = this.#dequeue()
    if (batches.length > 0) return this.#flush(batches)
    if (this.#actions.length > 0) this.#runAction()
  }

  /** Whether the flush can be delayed further: the queued batches are small and nothing is waiting for them. */
  get #mayWait(): boolean {
    if (!this.#isLingering || this.#flushWaiters.length > 0 || this.#actions.length > 0) return false
    const { stateBatchBytesTarget, writeBufferBytesMax } = this.#limits
    return this.#bytes < Math.min(stateBatchBytesTarget, writeBufferBytesMax / 2)
  }

  #startLinger(): void {
    if (this.#isLingering) return
    this.#isLingering = true
    this.#clock.setTimer(LINGER_MS, () => {
      this.#isLingering = false
      this.#maybeFlush()
    })
  }

  #flush(batches: readonly EncodedStateBatch[]): void {
    this.#inFlight = true
    this.#hasRunAction = false
    const puts: DbRow[] = []
    for (const batch of batches) for (const row of batch.puts) puts.push(row)
    this.#writer.submit({
      exclusive: false,
      write: (done) => this.#db.batch(puts, done),
      done: () => {
        this.#inFlight = false
        this.#finish(batches)
      },
    })
  }

  #runAction(): void {
    this.#inFlight = true
    this.#hasRunAction = true
    this.#actions.shift()!(() => {
      this.#inFlight = false
      this.#maybeFlush()
    })
  }

  /** Dequeues the oldest batches whose WAL batches are durable, up to the target size. */
  #dequeue(): EncodedStateBatch[] {
    const batches: EncodedStateBatch[] = []
    let bytes = 0
    for (const { batch, requiredWalBatch } of this.#queued) {
      if (requiredWalBatch > this.#durableWalBatch) break
      if (bytes > 0 && this.#limits.exceeds('stateBatchBytesTarget', bytes + batch.bytes)) break
      batches.push(batch)
      bytes += batch.bytes
    }
    this.#queued.splice(0, batches.length)
    return batches
  }

  #finish(batches: readonly EncodedStateBatch[]): void {
    for (const batch of batches) {
      for (const record of batch.records) this.#onFlushed(record)
      this.#bytes -= batch.bytes
      this.#flushedCount++
    }
    this.#maybeFlush()
    while (this.#flushWaiters.length > 0 && this.#flushWaiters[0]!.batchCount <= this.#flushedCount)
      this.#flushWaiters.shift()!.callback()
  }
}
