/**
 * Runs the commands and views that have blocked a host before under a time limit, so that they cannot block another
 * (decision 0048). It uses the `timeout` of `node:vm`, which can stop even an endless loop.
 *
 * The time of an interrupted call is wasted, and two token buckets bound it. If over 10% of the host's time is wasted,
 * the limit shrinks. If over 50% is, calls are refused without running.
 */
import { type Context, createContext, runInContext } from 'node:vm'
import { resetMsgpack } from '../../client/data/values.js'
import type { Clock } from '../../common/base/ports.js'
import { TokenBucket } from '../../common/base/token-bucket.js'

/** This many calls in a row can be interrupted at the full limit. */
const BURST_CALLS = 4
/** Once interrupted calls take more than this part of the host's time, the limit shrinks, down to `LIMIT_MS_MIN`. */
const WASTED_RATIO_MAX = 0.1
const LIMIT_MS_MIN = 10
/** So that many clients together cannot stall the host, calls beyond this fail without running. */
const REFUSAL = { wastedRatio: 0.5, burstMs: 1_000 }

export class Interrupter {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #limitMs: number
  #context: Context | undefined
  /** The milliseconds that interrupted calls may still take before the limit shrinks. */
  readonly #credit: TokenBucket
  /** It gains one token per millisecond, and a wasted millisecond costs two. While it is in debt, calls are refused. */
  readonly #tolerance: TokenBucket

  constructor(clock: Pick<Clock, 'monotonicMs'>, limitMs: number) {
    this.#clock = clock
    this.#limitMs = limitMs
    this.#credit = new TokenBucket({ capacity: BURST_CALLS * limitMs, tokensPerMs: WASTED_RATIO_MAX })
    this.#tolerance = new TokenBucket({ capacity: Math.max(REFUSAL.burstMs, BURST_CALLS * limitMs), tokensPerMs: 1 })
  }

  /** Implements `TimeLimit`. An interruption skips `finally` blocks, so the caller must discard what `call` has changed. */
  readonly run = (call: () => unknown): unknown => {
    const nowMs = this.#clock.monotonicMs()
    this.#credit.refill(nowMs)
    this.#tolerance.refill(nowMs)
    if (this.#tolerance.tokens < 0)
      throw new Error('it has blocked a host in the last hour, and was not run because too many such calls hang')
    const timeout = Math.ceil(Math.min(this.#limitMs, Math.max(LIMIT_MS_MIN, this.#credit.tokens)))
    this.#context ??= createContext()
    this.#context.call = call
    try {
      return runInContext('call()', this.#context, { timeout, displayErrors: false })
    } catch (error) {
      if (Object(error).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error
      // The call may have been stopped in the middle of encoding or decoding, whose state is shared.
      resetMsgpack()
      this.#credit.take(timeout, { debtMsMax: 0 })
      this.#tolerance.take(timeout / REFUSAL.wastedRatio)
      const problem = `it has blocked a host in the last hour, and was stopped after ${timeout} ms`
      throw new Error(`${problem}; bound its arguments in a schema`)
    } finally {
      this.#context.call = undefined
    }
  }
}
