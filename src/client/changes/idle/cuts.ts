import type { Key } from '../../../common/base/ids.js'
import { commonPrefixLength } from '../../../common/base/span.js'
import type { KeyBounds } from './types.js'

// A cut divides a group of watches into those that start below a key, and the others.

/** Fewer unwatched keys than this in one period are not worth a cut. */
const NOISE_MIN = 16
/** A gap between watches is cut out if it has this fraction of the unwatched keys. */
const GAP_SHARE_MIN = 1 / 8
/** A poll costs about as much as this many keys in a reply. */
const KEYS_PER_POLL = 16
const NOISE_SAMPLE_MAX = 1_024

/**
 * Finds the cut between the two neighbours that have least in common, as near the middle as possible. Permissions
 * usually end at such a place. Returns null if all segments start at the same key.
 */
export function naturalCut(segments: readonly KeyBounds[]): Key | null {
  const starts = [...new Set(segments.map(({ start }) => start))].sort()
  let best: { key: Key; shared: number; offCentre: number } | null = null
  for (let index = 1; index < starts.length; index++) {
    const key = starts[index]!
    const shared = commonPrefixLength(starts[index - 1]!, key)
    const offCentre = Math.abs(index - starts.length / 2)
    const isBetter = best === null || shared < best.shared || (shared === best.shared && offCentre < best.offCentre)
    if (isBetter) best = { key, shared, offCentre }
  }
  return best?.key ?? null
}

/** The keys that a shared poll has returned in one period, although nobody watches them. */
export class Noise {
  readonly #sample: Key[] = []
  #count = 0

  add(key: Key): void {
    this.#count++
    if (this.#sample.length < NOISE_SAMPLE_MAX) this.#sample.push(key)
  }

  /**
   * Returns an unwatched key at which a cut saves work, or null. If the noise is spread among the watches, two groups
   * receive as much of it as one, so they are cut only if even a poll for each watch would be cheaper.
   */
  cutFor(segments: Iterable<KeyBounds> & { readonly size: number }): Key | null {
    if (this.#count < NOISE_MIN) return null
    const sample = this.#sample.toSorted()
    const median = sample[sample.length >> 1]!
    if (this.#count > segments.size * KEYS_PER_POLL) return median
    let gapStart = sample[0]!
    let gapEnd = `${sample.at(-1)}\0` as Key
    for (const { start, end } of segments) {
      if (start <= median && median < end) return null
      if (end <= median && end > gapStart) gapStart = end
      if (start > median && start < gapEnd) gapEnd = start
    }
    const inGap = sample.filter((key) => gapStart <= key && key < gapEnd).length
    return inGap >= Math.max(NOISE_MIN, sample.length * GAP_SHARE_MIN) ? median : null
  }
}
