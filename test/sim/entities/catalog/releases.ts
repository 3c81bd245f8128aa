import type { SeededRandom } from '../../../../src/testing/simulator/world/random.js'
import type { World } from '../world.js'
import type { Index, Release } from './model.js'

/** The declarations that each index can have. */
const VARIANTS: readonly (readonly Index[])[] = [
  [
    { name: 'byPrice', on: ['tenant', 'price'], include: ['title'] },
    { name: 'byPrice', on: ['tenant', 'price'], include: [] },
    { name: 'byPrice', on: ['price'], include: ['tenant', 'title'] },
  ],
  [
    { name: 'byBidder', on: ['bids.user'], include: ['title'] },
    { name: 'byBidder', on: ['bids.user', 'price'], include: [] },
  ],
  [{ name: 'byBand', on: ['band'], include: ['title'] }],
]

/** Chooses the releases of a run. */
export class Releases {
  readonly all: Release[] = []
  readonly #world: World
  readonly #random: SeededRandom

  constructor(world: World) {
    this.#world = world
    this.#random = world.cluster.random.fork('releases')
    this.all.push(this.#random.chance(0.2) ? { version: 1, indexes: [] } : this.#randomRelease(1, []))
  }

  get current(): Release {
    return this.all.at(-1)!
  }

  /** Whether some items may have been written by a newer version than the current one. */
  get isBehind(): boolean {
    return this.all.some(({ version }) => version > this.current.version)
  }

  /** Rolls back, or makes a new release. */
  advance(): void {
    const { current } = this
    const previous = this.all.at(-2)
    const rollsBack = previous !== undefined && !this.isBehind && this.#random.chance(0.4)
    const raisesVersion = this.isBehind || (this.#world.plan.raisesVersion && this.#random.chance(0.5))
    const next = rollsBack ? previous : this.#randomRelease(raisesVersion ? 2 : current.version, current.indexes)
    this.all.push(next)
    if (rollsBack) this.#world.count(next.version < current.version ? 'rollbacks to a lower version' : 'rollbacks')
    for (const variants of VARIANTS) {
      const [before, after] = [current, next].map(({ indexes }) => variants.find((each) => indexes.includes(each)))
      if (before === after) continue
      if (after === undefined) this.#world.count('indexes removed')
      else this.#world.count(before === undefined ? 'indexes added' : 'indexes changed')
    }
  }

  #randomRelease(version: Release['version'], before: readonly Index[]): Release {
    const random = this.#random
    const indexes = VARIANTS.flatMap((variants) => {
      const kept = variants.find((each) => before.includes(each))
      if (random.chance(0.25)) return []
      return kept !== undefined && random.chance(0.4) ? kept : random.pick(variants)
    })
    return { version, indexes: indexes.filter(({ on }) => version === 2 || !on.includes('band')) }
  }
}
