import type { Random } from '../../../common/base/ports.js'

const TWO_32 = 0x1_0000_0000

/**
 * A seeded random number generator for reproducible tests. It is not cryptographically secure. The algorithm is sfc32
 * (Chris Doty-Humphrey), which has 128 bits of state and passes PractRand and BigCrush. The seed is hashed with
 * MurmurHash3's mixing steps.
 *
 * @experimental
 * @example
 * ```ts
 * const random = new SeededRandom(seed)
 * cluster.crash(random.pick(cluster.nodes))
 * ```
 */
export class SeededRandom implements Random {
  readonly #name: string
  #a: number
  #b: number
  #c: number
  #counter = 1

  /** Creates a generator. Equal seeds give equal sequences. */
  constructor(seed: number | string) {
    this.#name = String(seed)
    const word = wordsFrom(this.#name)
    this.#a = word()
    this.#b = word()
    this.#c = word()
    for (let i = 0; i < 12; i++) this.next()
  }

  /** Returns a uniform number in [0, 1), with 32 random bits. */
  next(): number {
    const out = (this.#a + this.#b + this.#counter) | 0
    this.#counter = (this.#counter + 1) | 0
    this.#a = this.#b ^ (this.#b >>> 9)
    this.#b = (this.#c + (this.#c << 3)) | 0
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + out) | 0
    return (out >>> 0) / TWO_32
  }

  /**
   * Returns an independent generator that depends only on the seed and on `name`, not on earlier calls. Changing the
   * name changes the numbers, so it breaks the reproduction of known seeds.
   */
  fork(name: string | number): SeededRandom {
    return new SeededRandom(`${this.#name}/${name}`)
  }

  /** Returns a uniform integer in [0, bound). */
  below(bound: number): number {
    return Math.floor(this.next() * bound)
  }

  /** Returns a uniform number in [from, to). */
  between(from: number, to: number): number {
    return from + this.next() * (to - from)
  }

  /** Returns true with the given probability, from 0 to 1. */
  chance(probability: number): boolean {
    return this.next() < probability
  }

  /** Returns a random element of a non-empty list. */
  pick<T>(list: readonly T[]): T {
    return list[this.below(list.length)]!
  }

  /** Returns a safe integer with 52 random bits. */
  id(): number {
    return this.below(2 ** 26) * 2 ** 26 + this.below(2 ** 26)
  }
}

function wordsFrom(name: string): () => number {
  let hash = 0x9e3779b9 ^ name.length
  for (let i = 0; i < name.length; i++) {
    hash = Math.imul(hash ^ name.charCodeAt(i), 0xcc9e2d51)
    hash = (hash << 13) | (hash >>> 19)
  }
  return () => {
    hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b)
    hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
    hash ^= hash >>> 16
    return hash
  }
}
