import type { Clock, Logger } from '../../../common/base/ports.js'
import type { CompactionRequest, CompactionResult, StateDb } from '../types.js'

/** Lets the deletes of one garbage collection share a round. */
const DELAY_MS_MIN = 5_000
/** A round samples every table, so rounds get rarer as the database grows. */
const DELAY_MS_PER_TABLE = 200
const RETRY_MS = 60_000

interface CompactionSchedulerDeps extends Omit<CompactionRequest, 'isForced'> {
  readonly db: Pick<StateDb, 'compact'>
  readonly clock: Pick<Clock, 'setTimer'>
  readonly logger: Logger
}

/** Runs `StateDb.compact`, one round at a time: some time after rows were deleted, or when an operator asks for it. */
export class CompactionScheduler {
  readonly #deps: CompactionSchedulerDeps
  #delayMs = DELAY_MS_MIN
  #isRequested = false
  #isRunning = false
  #isClosed = false
  #cancelTimer: (() => void) | null = null
  #forced: 'none' | 'pending' | CompactionResult | Error = 'none'

  constructor(deps: CompactionSchedulerDeps) {
    this.#deps = deps
  }

  /** Schedules a round that starts after this call. */
  request(): void {
    this.#isRequested = true
    this.#maybeStart()
  }

  /** Implements `StateStore.compact`. */
  force({ start }: { readonly start: boolean }): CompactionResult | Error | null {
    if (!start && typeof this.#forced === 'object') return this.#forced
    this.#forced = 'pending'
    this.#maybeStart()
    return null
  }

  close(): void {
    this.#isClosed = true
    this.#cancelTimer?.()
  }

  #maybeStart(): void {
    if (this.#isRunning || this.#isClosed) return
    if (this.#forced === 'pending') this.#run()
    else if (this.#isRequested) this.#cancelTimer ??= this.#deps.clock.setTimer(this.#delayMs, () => this.#run())
  }

  #run(): void {
    const { db, read, remove, logger } = this.#deps
    const isForced = this.#forced === 'pending'
    this.#cancelTimer?.()
    this.#cancelTimer = null
    this.#isRequested = false
    this.#isRunning = true
    db.compact({ isForced, read, remove }, (result) => {
      if (this.#isClosed) return
      this.#isRunning = false
      if (isForced) this.#forced = result
      if (result instanceof Error) {
        logger.log('warn', `compacting the state database failed, and will be retried: ${result.message}`)
        this.#isRequested = true
        this.#delayMs = RETRY_MS
      } else this.#delayMs = Math.max(DELAY_MS_MIN, DELAY_MS_PER_TABLE * result.tables)
      this.#maybeStart()
    })
  }
}
