import type { Clock, Fatal } from '../../../common/base/ports.js'
import type { Scheduler } from './scheduler.js'

/** Thrown by `fatal` of a simulated process. It is caught outside the process's code, and ends the process. */
export class ProcessExitError extends Error {
  override readonly name = 'ProcessEnded'
}

/** Virtual time zero, in milliseconds since the Unix epoch. */
export const EPOCH_MS = 1_800_000_000_000

/**
 * A simulated operating-system process with its own clocks. Every timer, disk and network callback of the process runs
 * through `enter`. That is how it is killed or paused: `enter` drops the callbacks of a dead process, and queues those
 * of a paused one.
 */
export class SimProcess {
  readonly clock: Clock
  readonly fatal: Fatal
  /** Added to the wall clock, but not to the monotonic clock. */
  wallOffsetMs = 0
  /** Factor by which deferred actions are delayed. */
  slowness = 1
  readonly #scheduler: Scheduler
  readonly #deferMs: number
  readonly #onFatal: (reason: string) => void
  readonly #onBug: (error: unknown) => void
  #alive = true
  /** The virtual time up to which `spend` has blocked the event loop. */
  #busyUntilMs = 0
  /** The callbacks that wait for the blocked event loop. */
  readonly #backlog: (() => void)[] = []
  /** The callbacks queued during a pause, or null if the process is not paused. */
  #waiting: (() => void)[] | null = null
  /** The monotonic time at which the process was suspended, or null if it is not suspended. */
  #suspendedAtMs: number | null = null
  /** Total time for which the monotonic clock was stopped. */
  #suspendedMs = 0
  /**
   * The fraction by which both clocks have run fast since `#rateSinceMs`. `#gainedMs` is what they had gained before
   * that.
   */
  #rate = 0
  #rateSinceMs = 0
  #gainedMs = 0
  /** How much drift `correctWallClock` has already removed from the wall clock. */
  #correctedMs = 0

  /**
   * Set `flushMicrotasks` if the process's timers resolve promises, as in clients. `deferMs` delays deferred actions,
   * as a busy event loop would, and defaults to 0.
   */
  constructor(options: {
    scheduler: Scheduler
    flushMicrotasks: boolean
    deferMs?: number
    onFatal(reason: string): void
    onBug(error: unknown): void
  }) {
    this.#scheduler = options.scheduler
    this.#deferMs = options.deferMs ?? 0
    this.#onFatal = options.onFatal
    this.#onBug = options.onBug
    this.fatal = (reason, cause) => {
      // Some code calls `fatal` for every error that it catches, including this one. Keep the original reason.
      if (cause instanceof ProcessExitError) throw cause
      throw new ProcessExitError(cause === undefined ? reason : `${reason}: ${describeBug(cause)}`)
    }
    this.clock = this.#makeClock(options.flushMicrotasks)
  }

  get isAlive(): boolean {
    return this.#alive
  }

  get isPaused(): boolean {
    return this.#waiting !== null
  }

  /** Makes both clocks run faster by this fraction from now on. They keep what they have already gained. */
  set rate(rate: number) {
    this.#gainedMs = this.#gainMs
    this.#rateSinceMs = this.#scheduler.nowMs
    this.#rate = rate
  }

  /** Resets what the wall clock has gained by running faster. */
  correctWallClock(): void {
    this.wallOffsetMs -= this.#gainMs - this.#correctedMs
    this.#correctedMs = this.#gainMs
  }

  get #gainMs(): number {
    return this.#gainedMs + (this.#scheduler.nowMs - this.#rateSinceMs) * this.#rate
  }

  /**
   * Runs `action` inside the process: immediately if it is running, on resume if it is paused, and never if it has
   * ended.
   */
  enter(action: () => void): void {
    if (this.#busyMs === 0 && this.#backlog.length === 0) return this.#run(action)
    this.#backlog.push(action)
    if (this.#backlog.length === 1) this.#scheduleBacklog()
  }

  /** Lets the running code take CPU time: the monotonic clock advances, and no callback enters before that time. */
  spend(ms: number): void {
    this.#busyUntilMs = Math.max(this.#busyUntilMs, this.#scheduler.nowMs) + ms
  }

  get #busyMs(): number {
    return Math.max(0, this.#busyUntilMs - this.#scheduler.nowMs)
  }

  #scheduleBacklog(): void {
    const runFirst = () => {
      // The microtasks of the previous callback may have spent more time.
      if (this.#busyMs === 0) {
        this.#run(this.#backlog[0]!)
        this.#backlog.shift()
      }
      if (this.#backlog.length > 0) this.#scheduleBacklog()
    }
    this.#scheduler.schedule(this.#busyMs, runFirst, true)
  }

  #run(action: () => void): void {
    if (!this.#alive) return
    if (this.#waiting !== null) {
      this.#waiting.push(action)
      return
    }
    try {
      action()
    } catch (error) {
      if (error instanceof ProcessExitError) this.#onFatal(error.message)
      else this.#onBug(error)
    }
  }

  /** Like kill -9: nothing enters the process any more. */
  end(): void {
    this.#alive = false
    this.#waiting = null
  }

  /**
   * Pauses the process, like SIGSTOP. With `suspended`, its monotonic clock stops too, as in a suspended virtual
   * machine.
   */
  pause({ suspended = false } = {}): void {
    this.#waiting ??= []
    if (suspended) this.#suspendedAtMs ??= this.clock.monotonicMs()
  }

  /** Resumes the process, like SIGCONT. The queued actions run immediately, in order. */
  resume(): void {
    const waiting = this.#waiting ?? []
    this.#waiting = null
    // Measuring on the process's own clock keeps this correct if the drift rate changed during the suspension.
    if (this.#suspendedAtMs !== null) this.#suspendedMs += this.clock.monotonicMs() - this.#suspendedAtMs
    this.#suspendedAtMs = null
    if (waiting.length > 0) this.#scheduler.requestMicrotaskFlush()
    for (const action of waiting) this.#run(action)
  }

  #makeClock(flushMicrotasks: boolean): Clock {
    const scheduler = this.#scheduler
    return {
      wallMs: () => EPOCH_MS + Math.floor(scheduler.nowMs + scheduler.skippedMs + this.#gainMs + this.wallOffsetMs),
      monotonicMs: () => Math.max(scheduler.nowMs, this.#busyUntilMs) + this.#gainMs - this.#suspendedMs,
      setTimer: (delayMs, action) =>
        this.#cancellable(Math.max(0, delayMs) / (1 + this.#rate), action, flushMicrotasks),
      defer: (action) => {
        scheduler.schedule(this.#deferMs * this.slowness, () => this.enter(action), flushMicrotasks)
      },
    }
  }

  #cancellable(delayMs: number, action: () => void, flushMicrotasks: boolean): () => void {
    let cancelled = false
    const enter = () =>
      this.enter(() => {
        // It may have been cancelled while the process was paused, after the timer had fired.
        if (!cancelled) action()
      })
    // After a suspension, rounding can leave a client waiting for a remainder that is too small to advance virtual
    // time. A minimum delay prevents an endless loop.
    const leastMs = flushMicrotasks && this.#suspendedMs > 0 ? 0.001 : 0
    const cancel = this.#scheduler.schedule(this.#busyMs + Math.max(leastMs, delayMs), enter, flushMicrotasks)
    return () => {
      cancelled = true
      cancel()
    }
  }
}

/** The description of a failed assertion or an unexpected error in the simulated code. */
export function describeBug(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error)
}
