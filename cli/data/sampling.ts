import { decodeKey, encodeKey } from '../../src/client/data/keys.js'
import type { KeyInput } from '../../src/client/index.js'
import type { Key } from '../../src/common/base/ids.js'
import { splitPoint } from '../../src/common/base/key-group.js'
import { shortenKey } from '../../src/common/base/key-prefixes.js'
import { DATA_SPAN } from '../../src/common/base/keyspace.js'

const SAMPLE_MAX = 20_000
/** To get a shorter key, a split may move by this fraction of a part. */
const SHORTENING_FRACTION = 1 / 16

/**
 * A uniform reservoir sample (Vitter's algorithm R) of a stream of keys, from which split keys are chosen. The same
 * input gives the same sample.
 */
export class KeySample {
  readonly #keys: KeyInput[] = []
  #seen = 0
  #random = 0x9e3779b9

  add(key: KeyInput): void {
    this.#seen += 1
    if (this.#keys.length < SAMPLE_MAX) {
      this.#keys.push(key)
      return
    }
    const index = Math.floor(this.#next() * this.#seen)
    if (index < SAMPLE_MAX) this.#keys[index] = key
  }

  /**
   * Returns up to `parts` - 1 keys, in key order, that divide the sample into parts of about equal size. A key group is
   * never divided.
   */
  splitKeys(parts: number): KeyInput[] {
    const sorted = this.#keys.map((key) => splitPoint(encodeKey(key), DATA_SPAN)!).sort()
    const chosen = new Set<Key>()
    const slack = Math.ceil((SHORTENING_FRACTION * sorted.length) / parts)
    for (let part = 1; part < parts; part += 1) {
      const splitKey = sorted[Math.floor((part * sorted.length) / parts)]
      if (splitKey === undefined || splitKey === sorted[0]) continue
      const above = sorted[Math.max(0, sorted.indexOf(splitKey) - slack)]!
      chosen.add(shortenKey(splitKey, { above }))
    }
    return [...chosen].map(decodeKey)
  }

  /** Marsaglia's xorshift32. */
  #next(): number {
    let x = this.#random
    x ^= x << 13
    x ^= x >>> 17
    x ^= x << 5
    this.#random = x
    return (x >>> 0) / 2 ** 32
  }
}
