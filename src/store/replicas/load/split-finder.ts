import { keyGroupOf } from '../../../common/base/key-group.js'
import type { Key } from '../../../common/base/ids.js'
import { type RequestBody, requestKeys } from '../../../common/protocol/operations.js'

const CANDIDATES = 32
const REQUESTS_MIN = 100
/** The share of the load by which the halves may differ. Reads that would need both count against it. */
const IMBALANCE_MAX = 0.25
/** A search that has not been completed and taken by then is about a load of the past. */
const SEARCH_TIMEOUT_MS = 60_000
const FAILED_SEARCH_BACKOFF_MS = 600_000

/** `hottest`: the largest share of the load that one key or group was seen to take. */
export type LoadSplitResult = { readonly at: Key } | { readonly at: null; readonly hottest: number }

/** A key or the start of a group, and the load around it. `on` is a part of `right`. */
interface Candidate {
  readonly at: Key
  left: number
  right: number
  exact: number
  spanning: number
}

/**
 * Draws keys from a range's requests, and then counts on which side of them the later requests fall (decision 0036).
 * Because those are later ones, keys that only ascend yield no cut: all the load would move on with one half.
 */
export class LoadSplitFinder {
  readonly #sampleMs: number
  readonly #candidates: Candidate[] = []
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
    if (this.#candidates.length < CANDIDATES) return this.#sample(first, nowMs)
    const last = keys.reduce((a, b) => (a > b ? a : b))
    this.#requests++
    this.#units += units
    for (const each of this.#candidates) {
      if (first === each.at) each.exact += units
      if (last < each.at) each.left += units
      else if (first >= each.at) each.right += units
      // Such a batch would fail from then on.
      else each.spanning += request.kind === 'write' ? Number.POSITIVE_INFINITY : units
    }
  }

  /** Returns the result once. */
  take(nowMs: number): LoadSplitResult | null {
    if (this.#isTaken || !this.#isComplete(nowMs)) return null
    this.#isTaken = true
    const best = this.#candidates.reduce((a, b) => (imbalanceOf(b) < imbalanceOf(a) ? b : a))
    const isGood = imbalanceOf(best) < IMBALANCE_MAX * this.#units
    this.#expiresAtMs = isGood ? nowMs : nowMs + FAILED_SEARCH_BACKOFF_MS
    if (isGood) return { at: best.at }
    return { at: null, hottest: Math.max(...this.#candidates.map(({ exact }) => exact)) / this.#units }
  }

  /** Another search may begin. */
  isExpired(nowMs: number): boolean {
    return nowMs >= this.#expiresAtMs
  }

  /** One for each tick, as requests that arrive together are often alike. */
  #sample(at: Key, nowMs: number): void {
    if (nowMs > this.#sampledAtMs) this.#candidates.push({ at, left: 0, right: 0, exact: 0, spanning: 0 })
    this.#sampledAtMs = nowMs
  }

  #isComplete(nowMs: number): boolean {
    return this.#requests >= REQUESTS_MIN && nowMs >= this.#sampledAtMs + this.#sampleMs
  }
}

function imbalanceOf({ left, right, spanning }: Candidate): number {
  return Math.abs(left - right) + spanning
}
