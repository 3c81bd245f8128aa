import type { Clock, Fatal, Logger } from '../../../common/base/ports.js'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import type { StateExtent } from '../corruption.js'
import { isDiskFull } from '../disk-full.js'
import type { StateCorruption, StateDb } from '../types.js'
import type { ReadBarrier } from './read-barrier.js'

/** Interval between attempts on a full disk. */
const RETRY_MS = 1_000

type Write = (done: (error: Error | null) => void) => void

interface Job {
  readonly write: Write
  /** Needs the read barrier: no read may be open meanwhile. */
  readonly alone: boolean
  readonly done: () => void
}

/**
 * All writes to LevelDB, and the recovery from a full disk. After a failed write, LevelDB's log may end with half a
 * record, and LevelDB would ignore whatever is written after that. So nothing more is written until the database is
 * reopened; meanwhile it can be read. Once there is room it is closed, checked as at a start, and opened again. Then
 * the failed writes are repeated from memory: records are written once, so any left on disk by the failed attempt are
 * identical. If the check finds that earlier writes are missing, the process ends, and the next start replays them from
 * the log.
 *
 * If a table is damaged, the same is done at once to repair it: otherwise a compaction would copy the damage or never
 * succeed.
 */
export class DbWriter {
  readonly #db: StateDb
  readonly #barrier: ReadBarrier
  readonly #clock: Pick<Clock, 'setTimer'>
  readonly #fatal: Fatal
  readonly #logger: Logger
  readonly #known: () => Omit<StateExtent, 'highestStorage'>
  readonly #onDamage: (damage: StateCorruption) => void
  #inFlight = 0
  /** Why nothing is written before the database is reopened. */
  #stopped: 'full' | 'flawed' | null = null
  #waiting: Job[] = []
  #whenMended: (() => void)[] = []
  #whenSpaceAvailable: (() => void)[] = []
  #cancelRetry: (() => void) | null = null
  #closed = false
  #whenIdle: (() => void) | null = null

  /** `onDamage`: called if records were lost when the database was reopened. */
  constructor(parts: {
    db: StateDb
    barrier: ReadBarrier
    clock: Pick<Clock, 'setTimer'>
    fatal: Fatal
    logger: Logger
    written: () => Omit<StateExtent, 'highestStorage'>
    onDamage: (damage: StateCorruption) => void
  }) {
    this.#db = parts.db
    this.#barrier = parts.barrier
    this.#clock = parts.clock
    this.#fatal = parts.fatal
    this.#logger = parts.logger
    this.#known = parts.written
    this.#onDamage = parts.onDamage
  }

  get isFull(): boolean {
    return this.#stopped === 'full'
  }

  whenSpaceAvailable(action: () => void): void {
    if (this.isFull) this.#whenSpaceAvailable.push(action)
    else action()
  }

  /** Calls `done` when the write has succeeded, after any number of attempts; never after `close`. */
  attempt(job: Job): void {
    if (this.#closed) return
    if (this.#stopped !== null) this.#waiting.push(job)
    else this.#try(job)
  }

  /** Repairs the tables known to be damaged. Calls `done` when the database is open again. On a full disk nothing is repaired. */
  mend(done: () => void): void {
    if (this.#closed) return
    if (this.isFull) return done()
    this.#whenMended.push(done)
    if (this.#stopped !== null) return
    this.#stopped = 'flawed'
    if (this.#inFlight === 0) this.#reopen()
  }

  /** Resolves when no write is in progress. Writes that wait for a full disk are dropped, as the log has their data. */
  close(): Promise<void> {
    this.#closed = true
    this.#cancelRetry?.()
    if (this.#inFlight === 0) return Promise.resolve()
    return new Promise((resolve) => {
      this.#whenIdle = resolve
    })
  }

  #try(job: Job): void {
    this.#inFlight++
    if (!job.alone) return job.write((error) => this.#written(job, error))
    this.#barrier.close((lift) =>
      job.write((error) => {
        lift()
        this.#written(job, error)
      }),
    )
  }

  #written(job: Job, error: Error | null): void {
    this.#inFlight--
    if (this.#closed) {
      if (this.#inFlight === 0) this.#whenIdle?.()
      return
    }
    if (error !== null) this.#failed(error)
    // This includes a write that succeeded after a failed one: half a record in LevelDB's log may hide it, even a sync
    // marker.
    if (error === null && this.#stopped !== 'full') job.done()
    else this.#waiting.push(job)
    if (this.#stopped === null || this.#inFlight > 0) return
    if (this.isFull) this.#reopenLater()
    else this.#reopen()
  }

  #failed(error: Error): void {
    if (isDiskFull(error)) {
      if (!this.isFull) this.#logger.log('error', `the disk of the state database is full: ${error.message}`)
      this.#stopped = 'full'
    } else if (error instanceof CorruptionError) this.#stopped ??= 'flawed'
    else this.#fatal(`writing to the state database failed: ${error.message}`, error)
  }

  #reopenLater(): void {
    this.#cancelRetry ??= this.#clock.setTimer(RETRY_MS, () => {
      this.#cancelRetry = null
      this.#reopen()
    })
  }

  #reopen(): void {
    this.#inFlight++
    this.#barrier.close((lift) =>
      this.#db.reopen(this.#known(), (error, damage) => {
        lift()
        this.#reopened(error, damage)
      }),
    )
  }

  #reopened(error: Error | null, damage: StateCorruption | null): void {
    this.#inFlight--
    if (this.#closed) return this.#whenIdle?.()
    if (error !== null && !isDiskFull(error)) {
      this.#fatal(`the state database cannot be opened again: ${error.message}`, error)
    }
    if (error !== null) {
      this.#stopped = 'full'
      this.#reopenLater()
      return this.#mended()
    }
    if (this.isFull) this.#logger.log('info', 'the state database has room again')
    this.#stopped = null
    if (damage !== null) this.#onDamage(damage)
    for (const job of this.#waiting.splice(0)) this.attempt(job)
    this.#mended()
    for (const action of this.#whenSpaceAvailable.splice(0)) this.whenSpaceAvailable(action)
  }

  #mended(): void {
    for (const done of this.#whenMended.splice(0)) done()
  }
}
