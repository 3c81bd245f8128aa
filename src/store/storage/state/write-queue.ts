import { assert } from '../../../common/base/assert.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Clock } from '../../../common/base/ports.js'
import type { DbRow, StateDb } from '../types.js'
import type { DbWriter } from './db-writer.js'
import type { EncodedBatch } from './encode-batch.js'
import type { OverlayRecord } from './write-buffer.js'

/**
 * How long a batch waits for others. Passing it to LevelDB costs a node about as much as applying it, and there is no
 * hurry: until then the data is durable in the log and read from the overlay.
 */
const GATHER_MS = 50

interface Waiting {
  readonly batch: EncodedBatch
  readonly requiredWalBatch: number
}

interface Barrier {
  readonly written: number
  readonly passed: () => void
}

/**
 * Passes applied batches to LevelDB, in the order written. Each waits until its log batch is durable, as after a power
 * loss LevelDB must not have data that the log lacks. Only one database batch is written at a time: concurrent ones
 * would only block threads of the pool.
 */
export class WriteQueue {
  readonly #db: StateDb
  readonly #limits: Limits
  readonly #writer: DbWriter
  readonly #clock: Pick<Clock, 'setTimer'>
  readonly #flushed: (record: OverlayRecord) => void
  #waiting: Waiting[] = []
  #barriers: Barrier[] = []
  #between: ((release: () => void) => void)[] = []
  /** An action of `between` has run since the last batch. */
  #wasBetween = false
  #durable = 0
  #inFlight = false
  #isGathering = false
  #closed = false
  /** Number of all batches so far, and of those that are in LevelDB. */
  #written = 0
  #done = 0
  #bytes = 0

  constructor({
    db,
    limits,
    writer,
    clock,
    flushed,
  }: {
    db: StateDb
    limits: Limits
    writer: DbWriter
    clock: Pick<Clock, 'setTimer'>
    flushed: (record: OverlayRecord) => void
  }) {
    this.#db = db
    this.#limits = limits
    this.#writer = writer
    this.#clock = clock
    this.#flushed = flushed
  }

  get bytes(): number {
    return this.#bytes
  }

  get isAwaited(): boolean {
    return this.#barriers.length > 0
  }

  push(batch: EncodedBatch, requiredWalBatch: number): void {
    assert(!this.#closed, 'written to a closed state store')
    if (batch.puts.length === 0) return
    this.#waiting.push({ batch, requiredWalBatch })
    this.#written++
    this.#bytes += batch.bytes
    this.#gather()
    this.#maybeFlush()
  }

  logDurable(logBatch: number): void {
    if (logBatch > this.#durable) this.#durable = logBatch
    this.#maybeFlush()
  }

  /** Calls `passed` when everything pushed before is in LevelDB; at once if it is. */
  afterWritten(passed: () => void): void {
    if (this.#done === this.#written) passed()
    else {
      this.#barriers.push({ written: this.#written, passed })
      this.#maybeFlush()
    }
  }

  /** Runs `action` when no batch is being written, and starts none before it calls `release`. Batches and actions alternate. */
  between(action: (release: () => void) => void): void {
    if (this.#closed) return
    this.#between.push(action)
    this.#maybeFlush()
  }

  /** Batches that are not in LevelDB yet are dropped: the log has them. */
  close(): void {
    this.#closed = true
  }

  #maybeFlush(): void {
    if (this.#inFlight || this.#closed) return
    if (this.#between.length > 0 && !this.#wasBetween) return this.#goBetween()
    if (this.#mayWait) return
    const taken = this.#take()
    if (taken.length > 0) return this.#flush(taken)
    if (this.#between.length > 0) this.#goBetween()
  }

  /** Whether the waiting batches may wait longer: nobody needs them in LevelDB, and they are small. */
  get #mayWait(): boolean {
    if (!this.#isGathering || this.#barriers.length > 0 || this.#between.length > 0) return false
    const { stateBatchBytesTarget, writeBufferBytesMax } = this.#limits
    return this.#bytes < Math.min(stateBatchBytesTarget, writeBufferBytesMax / 2)
  }

  #gather(): void {
    if (this.#isGathering) return
    this.#isGathering = true
    this.#clock.setTimer(GATHER_MS, () => {
      this.#isGathering = false
      this.#maybeFlush()
    })
  }

  #flush(taken: readonly EncodedBatch[]): void {
    this.#inFlight = true
    this.#wasBetween = false
    const puts: DbRow[] = []
    for (const batch of taken) for (const put of batch.puts) puts.push(put)
    this.#writer.attempt({
      alone: false,
      write: (done) => this.#db.batch(puts, done),
      done: () => {
        this.#inFlight = false
        this.#finish(taken)
      },
    })
  }

  #goBetween(): void {
    this.#inFlight = true
    this.#wasBetween = true
    this.#between.shift()!(() => {
      this.#inFlight = false
      this.#maybeFlush()
    })
  }

  /** The oldest waiting batches whose log batches are durable. */
  #take(): EncodedBatch[] {
    const taken: EncodedBatch[] = []
    let bytes = 0
    for (const { batch, requiredWalBatch } of this.#waiting) {
      if (requiredWalBatch > this.#durable) break
      if (bytes > 0 && this.#limits.exceeds('stateBatchBytesTarget', bytes + batch.bytes)) break
      taken.push(batch)
      bytes += batch.bytes
    }
    this.#waiting.splice(0, taken.length)
    return taken
  }

  #finish(taken: readonly EncodedBatch[]): void {
    for (const batch of taken) {
      for (const record of batch.records) this.#flushed(record)
      this.#bytes -= batch.bytes
      this.#done++
    }
    this.#maybeFlush()
    while (this.#barriers.length > 0 && this.#barriers[0]!.written <= this.#done) this.#barriers.shift()!.passed()
  }
}
