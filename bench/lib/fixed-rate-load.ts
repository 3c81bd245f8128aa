import { createHistogram } from 'node:perf_hooks'
import { messageOf } from '../../jepsen-like-tests/runner/command.js'

/** Records request latencies, and when the slowest request finished. */
export class LatencyHistogram {
  readonly #microseconds = createHistogram()
  #slowest = { ms: 0, endedAt: 0 }

  add(ms: number): void {
    if (ms > this.#slowest.ms) this.#slowest = { ms, endedAt: Date.now() }
    this.#microseconds.record(Math.max(1, Math.ceil(1_000 * ms)))
  }

  merge(other: LatencyHistogram): void {
    this.#microseconds.add(other.#microseconds)
    if (other.#slowest.ms > this.#slowest.ms) this.#slowest = other.#slowest
  }

  percentileMs(percentile: number): number {
    return this.#microseconds.percentile(percentile) / 1_000
  }

  toString(): string {
    const [p50, p99, longest] = [50, 99, 100].map((percentile) => this.percentileMs(percentile).toFixed(1))
    // The time of the slowest request helps to find its cause in the nodes' logs.
    const time = new Date(this.#slowest.endedAt).toISOString().slice(11)
    return `p50 ${p50}, p99 ${p99}, max ${longest} ms (at ${time})`
  }
}

/**
 * Starts requests at a fixed rate, whether or not earlier ones have finished. A stall of the cluster therefore counts
 * for every request that it delays, which avoids coordinated omission.
 */
export class FixedRateLoad {
  readonly latencies = new LatencyHistogram()
  #failed = 0
  #firstFailure = ''
  #phase: LatencyHistogram | null = null
  #isSuspended = false
  readonly #inFlight = new Set<Promise<unknown>>()
  readonly #timer: NodeJS.Timeout

  constructor(perSecond: number, call: () => Promise<unknown>) {
    let dueMs = performance.now()
    this.#timer = setInterval(() => {
      for (const nowMs = performance.now(); dueMs <= nowMs; dueMs += 1_000 / perSecond) {
        if (!this.#isSuspended) this.#track(call(), nowMs)
      }
    }, 5)
  }

  /** Measures the requests that start during the action. */
  async measureDuring(action: () => Promise<unknown>): Promise<LatencyHistogram> {
    const phase = new LatencyHistogram()
    this.#phase = phase
    await action()
    this.#phase = null
    await Promise.all(this.#inFlight)
    return phase
  }

  /** Suspends the load for the duration of the action. */
  async suspendDuring<T>(action: () => Promise<T>): Promise<T> {
    this.#isSuspended = true
    await Promise.all(this.#inFlight)
    const result = await action()
    this.#isSuspended = false
    return result
  }

  /** Stops the load, and returns a violation if any request failed. */
  async stop(): Promise<string[]> {
    clearInterval(this.#timer)
    await Promise.all(this.#inFlight)
    return this.#failed === 0 ? [] : [`${this.#failed} requests failed, the first with: ${this.#firstFailure}`]
  }

  #track(call: Promise<unknown>, startMs: number): void {
    const phase = this.#phase
    const finished = call
      .catch((error: unknown) => {
        if (this.#failed++ === 0) this.#firstFailure = messageOf(error)
      })
      .then(() => {
        this.#inFlight.delete(finished)
        for (const histogram of [this.latencies, phase]) histogram?.add(performance.now() - startMs)
      })
    this.#inFlight.add(finished)
  }
}
