import type { RequestBody } from '../../../common/protocol/operations.js'
import type { ReplicaHost } from '../replica-types.js'
import { LoadSplitFinder, type LoadSplitResult } from './split-finder.js'

const HALF_LIFE_MS = 10_000
const BYTES_PER_UNIT = 4 * 1024
/** The requests that have waited for a new leader are spread over this time. */
const AGE_MS_MIN = 1_000

/** The requests that only a range's leader can serve: each counts 1, and 1 more per 4 KiB. Goes by ticks, and reads no clock. */
export class RangeLoad {
  readonly #host: Pick<ReplicaHost, 'tick' | 'limits'>
  #sinceMs = 0
  /** Decayed up to `#atMs`. */
  #sum = 0
  #atMs = 0
  #finder: LoadSplitFinder | null = null

  constructor(host: Pick<ReplicaHost, 'tick' | 'limits'>) {
    this.#host = host
  }

  /**
   * A moving average. It leaves out the time before `restart`: a range that seemed light after each transfer would
   * draw more leads to its new node.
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

  /** The leader or the span has changed. */
  reset(): void {
    this.#sinceMs = this.#decay()
    this.#sum = 0
    this.#finder = null
  }

  /** Looks for a key that halves the load. Null: ask again later. */
  findSplitKey(): LoadSplitResult | null {
    const nowMs = this.#decay()
    if (this.#finder === null || this.#finder.isExpired(nowMs))
      this.#finder = new LoadSplitFinder({ nowMs, sampleMs: this.#host.limits.loadSampleMs })
    return this.#finder.take(nowMs)
  }

  /** Returns the time. */
  #decay(): number {
    const nowMs = this.#host.tick() * this.#host.limits.tickMs
    if (nowMs !== this.#atMs) this.#sum *= 0.5 ** ((nowMs - this.#atMs) / HALF_LIFE_MS)
    this.#atMs = nowMs
    return nowMs
  }
}
