import type { Limits } from '../../../../common/base/limits.js'
import type { OverloadDetector } from '../../../../common/base/overload.js'
import type { Clock } from '../../../../common/base/ports.js'

interface TickerHost {
  /** Whether no timeout expires at `tick`, which is one of the next few ticks. */
  isIdle(tick: number): boolean
  /** Schedules the loop iteration that will call `take`. */
  wake(): void
  readonly overload?: Pick<OverloadDetector, 'timerFired'>
}

/**
 * Converts real time into Raft ticks.
 *
 * If the process stalls, its leaders' heartbeats wait unread in the sockets. Counting the stall as elapsed ticks would
 * make every follower campaign. So no timeout may expire before the messages that arrived earlier have been handled.
 * Three rules ensure that:
 *
 * 1. An iteration of the store's main loop gets at most one tick, however much time has passed.
 * 2. A tick at which a timeout expires waits for an iteration, which handles messages first. No later tick overtakes it
 *   (test: 'a tick with an expiring timeout runs in a loop iteration after the received frames').
 * 3. After a stall, ticks pause for one heartbeat interval while the sockets are read. This happens at most once per
 *   election timeout.
 *
 * An idle tick, at which nothing expires, needs no iteration and counts as soon as its timer fires. Between two timers,
 * the process has polled its sockets and handled whatever arrived.
 *
 * Wake-ups are most of an idle node's CPU cost, so consecutive idle ticks are coalesced into one timer. If a message
 * arrives three ticks into such a wait, those three are counted before it is handled. Counted afterwards, they would
 * shorten a timeout that the message starts, and leases rely on those (test: 'that share a timer are counted before an
 * input, not after it'). If the timer is overdue, the process has stalled and none of them counts.
 */
export class Ticker {
  readonly #clock: Clock
  readonly #limits: Limits
  readonly #isIdle: (tick: number) => boolean
  readonly #wake: () => void
  readonly #overload: TickerHost['overload']
  #now = 0
  /** Whether a tick is waiting for a loop iteration to `take` it. */
  #due = false
  #cancel: (() => void) | null = null
  #lastMs = 0
  /** How many more ticks to skip after a stall (rule 3). */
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

  /** Counts the coalesced ticks that have elapsed. Call it before handling an input outside a loop iteration. */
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

  /** Stops coalescing ticks. Call it at the start of a loop iteration, which may set a timeout for one of them. */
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
      // Node heartbeats must still be sent while ticks are paused.
      this.#wake()
    } else if (!this.#due && this.#isIdle(this.#now + 1)) {
      this.#count()
      while (this.#coalescedTicks < this.#limits.heartbeatTicks && this.#isIdle(this.#now + this.#coalescedTicks + 1))
        this.#coalescedTicks++
    } else {
      this.#due = true
      this.#wake()
    }
  }

  /** Consumes the pending tick. Returns false if there is none. */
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
