import type { Key } from '../../../common/base/ids.js'
import { keyGroupOf } from '../../../common/base/key-group.js'
import { shortenKey } from '../../../common/base/key-prefixes.js'
import { type RequestBody, requestKeys } from '../../../common/protocol/operations.js'

const CANDIDATES = 32
const REQUESTS_MIN = 100
/**
 * A split key is accepted only if its imbalance is below this fraction of the total load. The imbalance is the
 * difference in load between the two sides, plus the load of requests that touch both.
 */
const IMBALANCE_MAX = 0.25
/** A search whose result has not been taken within this time is discarded as stale. */
const SEARCH_TIMEOUT_MS = 60_000
const FAILED_SEARCH_BACKOFF_MS = 600_000

/**
 * The split key, or null if no key balances the load. In that case `hottest` is the share of the load (0 to 1) on the
 * busiest candidate key.
 */
export type LoadSplitResult = { readonly at: Key } | { readonly at: null; readonly hottest: number }

/**
 * A possible split key, and the load on either side of it. `right` includes `exact`. A key group (keys that must stay
 * in one range) is represented by its start.
 */
interface Candidate {
  readonly sampled: Key
  /** As much of the sampled key as tells it from the next lower sample. */
  readonly at: Key
  left: number
  right: number
  /** The load of the requests whose lowest key, or key group, is the sampled one. */
  exact: number
  /** The load of the requests that have keys on both sides. */
  spanning: number
}

/**
 * Finds a key that splits a range's load evenly, like CockroachDB's load-based splitter (decision 0013). It samples
 * candidate keys from requests, then counts how later requests fall on either side. A sequential workload therefore
 * yields no split key, which is right: all its load would stay on one side.
 */
export class LoadSplitFinder {
  readonly #sampleMs: number
  readonly #samples: Key[] = []
  #candidates: readonly Candidate[] = []
  #sampledAtMs = Number.NEGATIVE_INFINITY
  #requests = 0
  #units = 0
  #expiresAtMs: number
  #isTaken = false

  constructor({ nowMs, sampleMs }: { nowMs: number; sampleMs: number }) {
    this.#sampleMs = sampleMs
    this.#expiresAtMs = nowMs + SEARCH_TIMEOUT_MS
  }

  add(request: RequestBody, { units, nowMs }: { units: number; nowMs: number }): void {
    if (this.#isComplete(nowMs)) return
    const keys = requestKeys(request)
    if (keys.length === 0) return
    const lowest = keys.reduce((a, b) => (a < b ? a : b))
    const first = keyGroupOf(lowest) ?? lowest
    if (this.#samples.length < CANDIDATES) return this.#sample(first, nowMs)
    const last = keys.reduce((a, b) => (a > b ? a : b))
    this.#requests++
    this.#units += units
    for (const each of this.#candidates) {
      if (first === each.sampled) each.exact += units
      if (last < each.at) each.left += units
      else if (first >= each.at) each.right += units
      // Never split inside a write batch, which would fail once its keys were in two ranges.
      else each.spanning += request.kind === 'write' ? Number.POSITIVE_INFINITY : units
    }
  }

  /** Returns the result, only once, when the search is complete. Otherwise returns null. */
  take(nowMs: number): LoadSplitResult | null {
    if (this.#isTaken || !this.#isComplete(nowMs)) return null
    this.#isTaken = true
    const best = this.#candidates.reduce((a, b) => (imbalanceOf(b) < imbalanceOf(a) ? b : a))
    const isGood = imbalanceOf(best) < IMBALANCE_MAX * this.#units
    this.#expiresAtMs = isGood ? nowMs : nowMs + FAILED_SEARCH_BACKOFF_MS
    if (isGood) return { at: best.at }
    return { at: null, hottest: Math.max(...this.#candidates.map(({ exact }) => exact)) / this.#units }
  }

  /** Whether a new search may start. */
  isExpired(nowMs: number): boolean {
    return nowMs >= this.#expiresAtMs
  }

  /** Samples at most one key per tick, because requests that arrive together often have similar keys. */
  #sample(at: Key, nowMs: number): void {
    if (nowMs > this.#sampledAtMs) this.#samples.push(at)
    if (this.#samples.length === CANDIDATES) this.#candidates = candidatesOf(this.#samples)
    this.#sampledAtMs = nowMs
  }

  #isComplete(nowMs: number): boolean {
    return this.#requests >= REQUESTS_MIN && nowMs >= this.#sampledAtMs + this.#sampleMs
  }
}

function candidatesOf(samples: readonly Key[]): Candidate[] {
  const sorted = [...new Set(samples)].sort()
  return sorted.map((sampled, index) => {
    const at = shortenKey(sampled, { above: sorted[index - 1] ?? ('' as Key) })
    return { sampled, at, left: 0, right: 0, exact: 0, spanning: 0 }
  })
}

function imbalanceOf({ left, right, spanning }: Candidate): number {
  return Math.abs(left - right) + spanning
}
