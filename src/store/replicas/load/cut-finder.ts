import { keyGroupOf } from '../../../common/base/key-group.js'
import type { Key } from '../../../common/base/ids.js'
import { type RequestBody, requestKeys } from '../../../common/protocol/operations.js'

const CANDIDATES = 32
const REQUESTS_MIN = 100
/** The share of the load by which the halves may differ. Reads that would need both count against it. */
const IMBALANCE_MAX = 0.25
/** A search that has not been completed and taken by then is about a load of the past. */
const FRESH_MS = 60_000
const PAUSE_AFTER_NO_CUT_MS = 600_000

/** `hottest`: the largest share of the load that one key or group was seen to take. */
export type Finding = { readonly at: Key } | { readonly at: null; readonly hottest: number }

/** A key or the start of a group, and the load around it. `on` is a part of `right`. */
interface Candidate {
  readonly at: Key
  left: number
  right: number
  on: number
  across: number
}

/**
 * Draws keys from a range's requests, and then counts on which side of them the later requests fall (decision 0036).
 * Because those are later ones, keys that only ascend yield no cut: all the load would move on with one half.
 */
export class CutFinder {
  readonly #sampleMs: number
  readonly #candidates: Candidate[] = []
  #drawnAtMs = Number.NEGATIVE_INFINITY
  #requests = 0
  #units = 0
  #overAtMs: number
  #isTaken = false

  constructor({ nowMs, sampleMs }: { nowMs: number; sampleMs: number }) {
    this.#sampleMs = sampleMs
    this.#overAtMs = nowMs + FRESH_MS
  }

  add(request: RequestBody, { units, nowMs }: { units: number; nowMs: number }): void {
    if (this.#isComplete(nowMs)) return
    const keys = requestKeys(request)
    if (keys.length === 0) return
    const lowest = keys.reduce((a, b) => (a < b ? a : b))
    const first = keyGroupOf(lowest) ?? lowest
    if (this.#candidates.length < CANDIDATES) return this.#draw(first, nowMs)
    const last = keys.reduce((a, b) => (a > b ? a : b))
    this.#requests++
    this.#units += units
    for (const each of this.#candidates) {
      if (first === each.at) each.on += units
      if (last < each.at) each.left += units
      else if (first >= each.at) each.right += units
      // Such a batch would fail from then on.
      else each.across += request.kind === 'write' ? Number.POSITIVE_INFINITY : units
    }
  }

  /** Returns the result once. */
  take(nowMs: number): Finding | null {
    if (this.#isTaken || !this.#isComplete(nowMs)) return null
    this.#isTaken = true
    const best = this.#candidates.reduce((a, b) => (imbalanceOf(b) < imbalanceOf(a) ? b : a))
    const isGood = imbalanceOf(best) < IMBALANCE_MAX * this.#units
    this.#overAtMs = isGood ? nowMs : nowMs + PAUSE_AFTER_NO_CUT_MS
    if (isGood) return { at: best.at }
    return { at: null, hottest: Math.max(...this.#candidates.map(({ on }) => on)) / this.#units }
  }

  /** Another search may begin. */
  isOver(nowMs: number): boolean {
    return nowMs >= this.#overAtMs
  }

  /** One for each tick, as requests that arrive together are often alike. */
  #draw(at: Key, nowMs: number): void {
    if (nowMs > this.#drawnAtMs) this.#candidates.push({ at, left: 0, right: 0, on: 0, across: 0 })
    this.#drawnAtMs = nowMs
  }

  #isComplete(nowMs: number): boolean {
    return this.#requests >= REQUESTS_MIN && nowMs >= this.#drawnAtMs + this.#sampleMs
  }
}

function imbalanceOf({ left, right, across }: Candidate): number {
  return Math.abs(left - right) + across
}
