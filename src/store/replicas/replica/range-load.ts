import type { RequestBody } from '../../../common/protocol/operations.js'
import { LoadSplitFinder, type LoadSplitResult } from './split-finder.js'
import type { ReplicaHost } from './types.js'

const HALF_LIFE_MS = 10_000
const BYTES_PER_UNIT = 4 * 1024
/** The minimum averaging window. It smooths the burst of requests that were waiting for a new leader. */
const AGE_MS_MIN = 1_000

/**
 * Measures the load of the requests that only a range's leader can serve. Each counts as one unit, plus one per 4 KiB.
 * Time comes from the tick counter, which avoids reading a clock per request.
 */
export class RangeLoad {
  readonly #host: Pick<ReplicaHost, 'tick' | 'limits'>
  #sinceMs = 0
  /** The exponentially decayed sum of units, as of `#atMs`. */
  #sum = 0
  #atMs = 0
  #finder: LoadSplitFinder | null = null

  constructor(host: Pick<ReplicaHost, 'tick' | 'limits'>) {
    this.#host = host
  }

  /**
   * The load in units per second, as an exponential moving average. `weightMs` is the time since `reset`, decayed in
   * the same way as the sum.
   *
   * Time before the reset is left out. If it counted as idle, a range would look light after each leadership transfer,
   * and its new node would attract more leaderships.
   */
  get perSecond(): number {
    const ageMs = Math.max(AGE_MS_MIN, this.#decay() - this.#sinceMs)
    const weightMs = (HALF_LIFE_MS / Math.LN2) * (1 - 0.5 ** (ageMs / HALF_LIFE_MS))
    return (1_000 * this.#sum) / weightMs
  }

  add(request: RequestBody, bytes: number): void {
    const nowMs = this.#decay()
    const units = 1 + bytes / BYTES_PER_UNIT
    this.#sum += units
    this.#finder?.add(request, { units, nowMs })
  }

  /** Call this when the leader or the span changes. */
  reset(): void {
    this.#sinceMs = this.#decay()
    this.#sum = 0
    this.#finder = null
  }

  /** Starts or continues the search for a key that halves the load. Returns null if there is no result yet. */
  findSplitKey(): LoadSplitResult | null {
    const nowMs = this.#decay()
    if (this.#finder === null || this.#finder.isExpired(nowMs))
      this.#finder = new LoadSplitFinder({ nowMs, sampleMs: this.#host.limits.loadSampleMs })
    return this.#finder.take(nowMs)
  }

  /** Decays the sum up to the current time, and returns that time. */
  #decay(): number {
    const nowMs = this.#host.tick() * this.#host.limits.tickMs
    if (nowMs !== this.#atMs) this.#sum *= 0.5 ** ((nowMs - this.#atMs) / HALF_LIFE_MS)
    this.#atMs = nowMs
    return nowMs
  }
}
