import { hash } from '../../model/entity/rows.js'

/** With these, a full layer has 0.2 % false positives. */
const BITS_PER_ITEM = 16
const BITS_SET_PER_ITEM = 4
const FIRST_LAYER_ITEMS = 1_024

/**
 * A set of strings that takes two to four bytes per item. `mayHave` is true for every item that was added, and for up
 * to a few percent of other strings. When the filter is full, it adds a layer of twice the size.
 */
export class BloomFilter {
  /** The number of items, not counting those that seemed to be present already. */
  size = 0
  bytes = 0
  readonly #layers: Uint8Array[] = []
  #capacity = 0

  add(item: string): void {
    if (this.mayHave(item)) return
    if (this.size === this.#capacity) this.#addLayer()
    this.size++
    const layer = this.#layers.at(-1)!
    const itemHash = hash(item)
    for (let probe = 0; probe < BITS_SET_PER_ITEM; probe++) {
      const bit = bitOf(layer, itemHash, probe)
      layer[bit >>> 3]! |= 1 << (bit & 7)
    }
  }

  mayHave(item: string): boolean {
    const itemHash = hash(item)
    return this.#layers.some((layer) => hasAllBits(layer, itemHash))
  }

  #addLayer(): void {
    const items = FIRST_LAYER_ITEMS * 2 ** this.#layers.length
    const layer = new Uint8Array((items * BITS_PER_ITEM) / 8)
    this.#layers.push(layer)
    this.#capacity += items
    this.bytes += layer.length
  }
}

function hasAllBits(layer: Uint8Array, itemHash: number): boolean {
  for (let probe = 0; probe < BITS_SET_PER_ITEM; probe++) {
    const bit = bitOf(layer, itemHash, probe)
    if ((layer[bit >>> 3]! & (1 << (bit & 7))) === 0) return false
  }
  return true
}

/**
 * Returns the bit that a probe tests, using the finalizer of MurmurHash3. The plain hash would not do: it also chooses
 * an id's shard, so all ids in one filter agree in its low bits.
 */
function bitOf(layer: Uint8Array, itemHash: number, probe: number): number {
  let bits = itemHash + Math.imul(probe + 1, 0x9e3779b9)
  bits = Math.imul(bits ^ (bits >>> 16), 0x85ebca6b)
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35)
  return ((bits ^ (bits >>> 16)) >>> 0) % (8 * layer.length)
}
