import type { Clock, Fatal, Logger } from '../../../common/base/ports.js'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { isDiskFull, LostFilesError } from '../disk-full.js'
import type { StateCorruption, StateDb, StateExtent } from '../types.js'
import type { ReadBarrier } from './read-barrier.js'

/** Interval between attempts on a full disk. */
const RETRY_MS = 1_000

type Write = (done: (error: Error | null) => void) => void

interface Job {
  readonly write: Write
  /** Whether the write must close the read barrier, so that no read overlaps it. */
  readonly exclusive: boolean
  readonly done: () => void
}

/**
 * Runs all writes to LevelDB, and recovers from a full disk or a corrupt table.
 *
 * A failed write may leave half a record at the end of LevelDB's log, and LevelDB would ignore anything written after
 * it. So writes pause until the database has been reopened, while reads continue. Once space is available, the database
 * is closed, verified as at startup, and reopened. The failed writes are then retried from memory, which is idempotent
 * because a key's value never changes. If verification finds that earlier writes are missing, the process exits and the
 * next start replays them from the WAL.
 *
 * A corrupt table triggers the same procedure immediately, because a compaction would either copy the corruption or
 * fail forever. If files of the database were deleted, writes pause as on a full disk until those are back.
 */
export class DbWriter {
  readonly #db: StateDb
  readonly #barrier: ReadBarrier
  readonly #clock: Pick<Clock, 'setTimer'>
  readonly #fatal: Fatal
  readonly #logger: Logger
  readonly #extent: () => Omit<StateExtent, 'highestStorage'>
  readonly #onCorruption: (corruption: StateCorruption) => void
  /** The number of running jobs and reopens. A reopen starts only when this is 0. */
  #inFlight = 0
  /** Why writes are paused until the database is reopened, or null if they are not. */
  #pauseReason: 'full' | 'corrupt' | null = null
  /** The jobs to run once the database has been reopened. */
  #waiting: Job[] = []
  #repairWaiters: (() => void)[] = []
  #spaceWaiters: (() => void)[] = []
  #fullWaiters: (() => void)[] = []
  #cancelRetry: (() => void) | null = null
  #closed = false
  #whenIdle: (() => void) | null = null

  /** `onCorruption` is called if reopening the database finds that records were lost. */
  constructor(deps: {
    db: StateDb
    barrier: ReadBarrier
    clock: Pick<Clock, 'setTimer'>
    fatal: Fatal
    logger: Logger
    extent: () => Omit<StateExtent, 'highestStorage'>
    onCorruption: (corruption: StateCorruption) => void
  }) {
    this.#db = deps.db
    this.#barrier = deps.barrier
    this.#clock = deps.clock
    this.#fatal = deps.fatal
    this.#logger = deps.logger
    this.#extent = deps.extent
    this.#onCorruption = deps.onCorruption
  }

  get isFull(): boolean {
    return this.#pauseReason === 'full'
  }

  whenFull(action: () => void): void {
    if (this.isFull) action()
    else this.#fullWaiters.push(action)
  }

  whenSpaceAvailable(action: () => void): void {
    if (this.isFull) this.#spaceWaiters.push(action)
    else action()
  }

  /**
   * Runs the write, retrying as needed, and calls `job.done` once it has succeeded. Nothing is called after `close`.
   */
  submit(job: Job): void {
    if (this.#closed) return
    if (this.#pauseReason !== null) this.#waiting.push(job)
    else this.#run(job)
  }

  /**
   * Repairs the tables known to be corrupt, and calls `done` once the database is open again. Repairs nothing while the
   * disk is full.
   */
  repair(done: () => void): void {
    if (this.#closed) return
    if (this.isFull) return done()
    this.#repairWaiters.push(done)
    if (this.#pauseReason !== null) return
    this.#pauseReason = 'corrupt'
    if (this.#inFlight === 0) this.#reopen()
  }

  /**
   * Resolves once no write is in progress. Writes waiting for disk space are dropped, because the WAL has their data.
   */
  close(): Promise<void> {
    this.#closed = true
    this.#cancelRetry?.()
    if (this.#inFlight === 0) return Promise.resolve()
    return new Promise((resolve) => {
      this.#whenIdle = resolve
    })
  }

  #run(job: Job): void {
    this.#inFlight++
    if (!job.exclusive) return job.write((error) => this.#onWritten(job, error))
    this.#barrier.close((release) =>
      job.write((error) => {
        release()
        this.#onWritten(job, error)
      }),
    )
  }

  #onWritten(job: Job, error: Error | null): void {
    this.#inFlight--
    if (this.#closed) {
      if (this.#inFlight === 0) this.#whenIdle?.()
      return
    }
    if (error !== null) this.#onFailed(error)
    // While the disk is full, even a job that succeeded is retried. An earlier failed write may have left a partial
    // record in LevelDB's log, and LevelDB would ignore what this job wrote after that record.
    if (error === null && this.#pauseReason !== 'full') job.done()
    else this.#waiting.push(job)
    if (this.#pauseReason === null || this.#inFlight > 0) return
    if (this.isFull) this.#reopenLater()
    else this.#reopen()
  }

  #onFailed(error: Error): void {
    if (mustWait(error)) this.#onFull(error)
    else if (error instanceof CorruptionError) this.#pauseReason ??= 'corrupt'
    else this.#fatal(`writing to the state database failed: ${error.message}`, error)
  }

  #onFull(error: Error): void {
    const problem =
      error instanceof LostFilesError ? 'the state database has lost files' : 'the disk of the state database is full'
    if (!this.isFull) this.#logger.log('error', `${problem}: ${error.message}`)
    this.#pauseReason = 'full'
    for (const action of this.#fullWaiters.splice(0)) action()
  }

  #reopenLater(): void {
    this.#cancelRetry ??= this.#clock.setTimer(RETRY_MS, () => {
      this.#cancelRetry = null
      this.#reopen()
    })
  }

  #reopen(): void {
    this.#inFlight++
    const shouldWait = (): boolean => {
      this.#onFull(new Error('the database cannot be reopened'))
      return !this.#closed
    }
    this.#barrier.close((release) =>
      this.#db.reopen(
        this.#extent(),
        (error, corruption) => {
          release()
          this.#onReopened(error, corruption)
        },
        shouldWait,
      ),
    )
  }

  #onReopened(error: Error | null, corruption: StateCorruption | null): void {
    this.#inFlight--
    if (this.#closed) return this.#whenIdle?.()
    if (error !== null && !mustWait(error)) {
      this.#fatal(`the state database cannot be reopened: ${error.message}`, error)
    }
    if (error !== null) {
      this.#onFull(error)
      this.#reopenLater()
      return this.#notifyRepaired()
    }
    if (this.isFull) this.#logger.log('info', 'disk space is available for the state database again')
    this.#pauseReason = null
    if (corruption !== null) this.#onCorruption(corruption)
    for (const job of this.#waiting.splice(0)) this.submit(job)
    this.#notifyRepaired()
    for (const action of this.#spaceWaiters.splice(0)) this.whenSpaceAvailable(action)
  }

  #notifyRepaired(): void {
    for (const done of this.#repairWaiters.splice(0)) done()
  }
}

function mustWait(error: Error): boolean {
  return isDiskFull(error) || error instanceof LostFilesError
}
