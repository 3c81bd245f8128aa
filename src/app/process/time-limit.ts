import { type Context, createContext, runInContext } from 'node:vm'
import { resetMsgpack } from '../../client/data/values.js'
import type { Clock } from '../../common/base/ports.js'

/** This many calls in a row can be interrupted at the full limit. */
const BURST_CALLS = 4
/** Once interrupted calls take more than this part of the host's time, the limit shrinks, down to `LIMIT_MS_MIN`. */
const WASTED_RATIO_MAX = 0.1
const LIMIT_MS_MIN = 10
/** So that many clients together cannot stall the host, calls beyond this fail without running. */
const REFUSAL = { wastedRatio: 0.5, burstMs: 1_000 }

/** Interrupts the commands and views that have blocked a host before (decision 0132). */
export class Interrupter {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #limitMs: number
  #context: Context | undefined
  /** A token bucket of the time that interrupted calls may take, as the moment at which it was empty. */
  #emptyMs = Number.NEGATIVE_INFINITY
  /** The token bucket for `REFUSAL`, as the moment at which it is full again. */
  #repaidMs = Number.NEGATIVE_INFINITY

  constructor(clock: Pick<Clock, 'monotonicMs'>, limitMs: number) {
    this.#clock = clock
    this.#limitMs = limitMs
  }

  /** Implements `TimeLimit`. An interruption skips `finally` blocks, so the caller must discard what `call` has changed. */
  readonly run = (call: () => unknown): unknown => {
    const nowMs = this.#clock.monotonicMs()
    if (this.#repaidMs - nowMs > Math.max(REFUSAL.burstMs, BURST_CALLS * this.#limitMs))
      throw new Error('it has blocked a host in the last hour, and was not run because too many such calls hang')
    const creditMs = Math.min(BURST_CALLS * this.#limitMs, (nowMs - this.#emptyMs) * WASTED_RATIO_MAX)
    const timeout = Math.ceil(Math.min(this.#limitMs, Math.max(LIMIT_MS_MIN, creditMs)))
    this.#context ??= createContext()
    this.#context.call = call
    try {
      return runInContext('call()', this.#context, { timeout, displayErrors: false })
    } catch (error) {
      if (Object(error).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error
      resetMsgpack()
      this.#emptyMs = nowMs - Math.max(0, creditMs - timeout) / WASTED_RATIO_MAX
      this.#repaidMs = Math.max(this.#repaidMs, nowMs) + timeout / REFUSAL.wastedRatio
      const problem = `it has blocked a host in the last hour, and was stopped after ${timeout} ms`
      throw new Error(`${problem}; bound its arguments in a schema`)
    } finally {
      this.#context.call = undefined
    }
  }
}
