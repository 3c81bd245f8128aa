import type { Clock, Logger } from '../../../common/base/ports.js'
import type { CompactionRequest, CompactionResult, SlowMiss, StateDb } from '../types.js'

/** Lets the deletes of one garbage collection share a round. */
const DELAY_MS_MIN = 5_000
/** A round samples every table, so rounds get rarer as the database grows. */
const DELAY_MS_PER_TABLE = 200
const RETRY_MS = 60_000
/** Slow gets of absent keys trigger at most one compaction per window, around the key of the slowest get. */
const MISS_WINDOW_MS = 1_000

interface CompactionSchedulerDeps extends Omit<CompactionRequest, 'isForced' | 'around'> {
  readonly db: Pick<StateDb, 'compact'>
  readonly clock: Pick<Clock, 'setTimer'>
  readonly logger: Logger
}

/**
 * Runs `StateDb.compact`, one call at a time. A round over all tables runs some time after rows were deleted, or when an
 * operator asks for it. Deleted rows that slow gets down do not wait for a round.
 */
export class CompactionScheduler {
  readonly #deps: CompactionSchedulerDeps
  #delayMs = DELAY_MS_MIN
  #isRequested = false
  /** Whether the delay of the requested round has passed. */
  #isDue = false
  #isRunning = false
  #isClosed = false
  #slowestMiss: SlowMiss | null = null
  #cancelMissTimer: (() => void) | null = null
  #cancelTimer: (() => void) | null = null
  /** The callers of `compactAll` that wait for the next round. */
  #waiters: ((result: CompactionResult | Error) => void)[] = []
  #forced: 'none' | 'pending' | CompactionResult | Error = 'none'

  constructor(deps: CompactionSchedulerDeps) {
    this.#deps = deps
  }

  /** Schedules a round that starts after this call. */
  request(): void {
    this.#isRequested = true
    this.#maybeStart()
  }

  /** A LevelDB seek skips deleted rows until it finds a live one, however far beyond its bounds that is. */
  onSlowMiss(miss: SlowMiss): void {
    if (this.#isClosed || this.#isRunning) return
    if (miss.durationMs > (this.#slowestMiss?.durationMs ?? 0)) this.#slowestMiss = miss
    this.#cancelMissTimer ??= this.#deps.clock.setTimer(MISS_WINDOW_MS, () => this.#compactAroundMiss())
  }

  /** Implements `StateStore.compact`. */
  force({ start }: { readonly start: boolean }): CompactionResult | Error | null {
    if (!start && typeof this.#forced === 'object') return this.#forced
    this.#forced = 'pending'
    this.#maybeStart()
    return null
  }

  /** Calls `done` after a round over all rows that starts after this call. */
  compactAll(done: (result: CompactionResult | Error) => void): void {
    this.#waiters.push(done)
    this.#maybeStart()
  }

  close(): void {
    this.#isClosed = true
    this.#cancelMissTimer?.()
    this.#cancelTimer?.()
  }

  #maybeStart(): void {
    if (this.#isRunning || this.#isClosed) return
    if (this.#forced === 'pending' || this.#waiters.length > 0 || this.#isDue) return this.#run()
    if (!this.#isRequested) return
    this.#cancelTimer ??= this.#deps.clock.setTimer(this.#delayMs, () => {
      this.#isDue = true
      this.#maybeStart()
    })
  }

  /** If this is skipped or fails, the next slow miss repeats it. */
  #compactAroundMiss(): void {
    const { db, read, remove } = this.#deps
    const around = this.#slowestMiss!.key
    this.#slowestMiss = null
    this.#cancelMissTimer = null
    if (this.#isRunning) return
    this.#isRunning = true
    db.compact({ isForced: false, around, read, remove }, () => {
      this.#isRunning = false
      this.#maybeStart()
    })
  }

  #run(): void {
    const { db, read, remove, logger } = this.#deps
    const waiters = this.#waiters.splice(0)
    const isForced = this.#forced === 'pending' || waiters.length > 0
    this.#cancelTimer?.()
    this.#cancelTimer = null
    this.#isRequested = false
    this.#isDue = false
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
      for (const done of waiters) done(result)
      this.#maybeStart()
    })
  }
}
