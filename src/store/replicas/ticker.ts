import type { Limits } from '../../common/base/limits.js'
import type { OverloadDetector } from '../../common/base/overload.js'
import type { Clock } from '../../common/base/ports.js'

interface TickerHost {
  /** No timeout expires at that tick, which is one of the next. */
  isIdle(tick: number): boolean
  /** Schedules the turn that will call `take`. */
  wake(): void
  readonly overload?: Pick<OverloadDetector, 'timerFired'>
}

/**
 * Turns real time into ticks for election timeouts, at most one per turn, so that time in which this process did not
 * run never counts. After a stall no ticks pass for one heartbeat interval, so that messages waiting in the sockets are
 * handled before any replica campaigns. That delay applies at most once per election timeout, even if stalls follow
 * each other.
 *
 * A tick at which no replica has a timeout needs no turn: it counts when its timer fires. This is equally safe, as the
 * purpose is that no timeout expires before the messages of that time were handled. Between two such ticks the process
 * has polled its sockets and run the turns for whatever arrived. A tick at which a timeout expires waits for its turn,
 * which handles the frames first, and no later tick passes before it (test: 'a tick with an expiring timeout runs in a
 * turn after the received frames').
 *
 * Several such ticks in a row share one timer, as waking up is most of what an idle node costs. Those whose time has
 * come are counted before any input is handled: otherwise they would pass after it, and shorten the timeouts that it
 * starts, on which leases rely (test: 'that share a timer are counted before an input, not after it'). None of
 * them counts if that timer is overdue.
 */
export class Ticker {
  readonly #clock: Clock
  readonly #limits: Limits
  readonly #isIdle: (tick: number) => boolean
  readonly #wake: () => void
  readonly #overload: TickerHost['overload']
  #now = 0
  #due = false
  #cancel: (() => void) | null = null
  #lastMs = 0
  #pausedTicks = 0
  #ticksSincePause: number
  /** Idle ticks that come before the one for which the timer is set. */
  #coalescedTicks = 0

  constructor(clock: Clock, limits: Limits, { isIdle, wake, overload }: TickerHost) {
    this.#clock = clock
    this.#limits = limits
    this.#ticksSincePause = limits.electionTicksMax
    this.#isIdle = isIdle
    this.#wake = wake
    this.#overload = overload
  }

  /** Number of ticks that have passed. */
  get now(): number {
    return this.#now
  }

  start(): void {
    this.#lastMs = this.#clock.monotonicMs()
    this.#arm()
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = null
    this.#coalescedTicks = 0
  }

  /** Call this before an input is handled outside a turn. */
  catchUp(): void {
    if (this.#coalescedTicks === 0) return
    const { tickMs } = this.#limits
    const nowMs = this.#clock.monotonicMs()
    const hasStalled = nowMs - this.#lastMs > (this.#coalescedTicks + 2) * tickMs
    if (hasStalled) return
    while (this.#coalescedTicks > 0 && nowMs - this.#lastMs >= tickMs && this.#isIdle(this.#now + 1)) {
      this.#coalescedTicks--
      this.#lastMs += tickMs
      this.#count()
    }
  }

  /** Call this first in a turn, which may set a timeout for one of the skipped ticks. */
  resume(): void {
    this.catchUp()
    if (this.#coalescedTicks === 0) return
    this.stop()
    this.#arm()
  }

  #arm(): void {
    const { tickMs, heartbeatTicks, electionTicksMax } = this.#limits
    const passedMs = Math.floor(this.#clock.monotonicMs() - this.#lastMs)
    const dueMs = this.#lastMs + (this.#coalescedTicks + 1) * tickMs
    this.#cancel = this.#clock.setTimer(Math.max(0, (this.#coalescedTicks + 1) * tickMs - passedMs), () => {
      this.catchUp()
      this.#coalescedTicks = 0
      const now = this.#clock.monotonicMs()
      const lateMs = now - this.#lastMs - tickMs
      this.#lastMs = now
      if (lateMs > tickMs * heartbeatTicks && this.#ticksSincePause >= electionTicksMax) {
        this.#pausedTicks = heartbeatTicks
        this.#ticksSincePause = 0
      }
      this.#overload?.timerFired(now - dueMs)
      this.#onTimer()
      this.#arm()
    })
  }

  #onTimer(): void {
    if (this.#pausedTicks > 0) {
      this.#pausedTicks--
      this.#due = false
      // The other nodes expect beats meanwhile.
      this.#wake()
    } else if (!this.#due && this.#isIdle(this.#now + 1)) {
      this.#count()
      while (this.#coalescedTicks < this.#limits.heartbeatTicks && this.#isIdle(this.#now + this.#coalescedTicks + 1)) this.#coalescedTicks++
    } else {
      this.#due = true
      this.#wake()
    }
  }

  /** Whether this turn includes a tick. */
  take(): boolean {
    if (!this.#due) return false
    this.#due = false
    this.#count()
    return true
  }

  #count(): void {
    this.#now++
    this.#ticksSincePause++
  }
}
