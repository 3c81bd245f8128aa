import { expect, it } from 'vitest'
import {
  indexesInForce,
  LEASE,
  type LeasedDescriptor,
  nextPossibleChange,
  type TableDescriptor,
} from '../../src/client/tables/descriptor.js'
import { SeededRandom } from '../../src/testing/simulator/world/random.js'

// A model of the descriptor lease, with range clocks that jump independently and messages that arrive arbitrarily late.

const SAFEGUARDS = [
  'commit bound',
  'lease end',
  'announced changes',
  'announcement bound',
  'read advances the range',
  'check at commit',
] as const
type Safeguard = (typeof SAFEGUARDS)[number]

const SEEDS = 300
const idsAt = (descriptor: TableDescriptor, version: number) =>
  indexesInForce(descriptor, version)
    .map(({ id }) => id)
    .join()

/** Returns, for each commit, whether it maintained exactly the indexes in force at its version. */
function runModel(seed: number, without?: Safeguard): boolean[] {
  const random = new SeededRandom(seed)
  /** Range 0 holds the descriptor. */
  const clocks = [1, 1, 1]
  let descriptor: TableDescriptor = { key: [], indexes: [], nextIndexId: 1 }
  const commits: { version: number; ids: string }[] = []
  const write = (range: number, seen: number): number => {
    clocks[range] = Math.max(clocks[range]!, seen) + 1
    return clocks[range]
  }

  function* writer(range: number): Generator<void> {
    let seen = 0
    let cached: LeasedDescriptor = { ...descriptor, readAt: seen }
    const maybeRefresh = (): void => {
      if (random.chance(0.5)) return
      if (without !== 'read advances the range') clocks[0] = Math.max(clocks[0]!, seen)
      cached = { ...descriptor, readAt: seen }
      seen = Math.max(seen, clocks[0]!)
    }
    for (;;) {
      maybeRefresh()
      const ids = idsAt(cached, seen)
      yield
      seen = Math.max(seen, clocks[range]!)
      maybeRefresh()
      if (idsAt(cached, seen) !== ids && without !== 'check at commit') continue
      const readAt = without === 'lease end' ? Number.POSITIVE_INFINITY : cached.readAt
      const before = nextPossibleChange(
        { ...cached, readAt, indexes: without === 'announced changes' ? [] : cached.indexes },
        seen,
      )
      yield
      seen = write(range, seen)
      if (seen < before || without === 'commit bound') commits.push({ version: seen, ids })
    }
  }

  function* migrator(): Generator<void> {
    for (;;) {
      const before = clocks[0]! + LEASE / 5
      yield
      if (write(0, 0) >= before && without !== 'announcement bound') continue
      const { indexes, nextIndexId: id } = descriptor
      const added = {
        id,
        name: '',
        on: [],
        unique: false,
        state: 'building',
        from: before + LEASE,
        until: null,
      } as const
      const dropped = indexes.map((index) => ({ ...index, until: index.until ?? before + LEASE }))
      descriptor = { key: [], nextIndexId: id + 1, indexes: random.chance(0.5) ? [...indexes, added] : dropped }
    }
  }

  const actors = [writer(0), writer(1), writer(2), migrator()]
  for (let step = 0; step < 150; step++) {
    if (random.chance(0.25)) clocks[random.below(clocks.length)]! += random.below(LEASE)
    random.pick(actors).next()
  }
  return commits.map(({ version, ids }) => ids === idsAt(descriptor, version))
}

const seeds = Array.from({ length: SEEDS }, (_, seed) => seed)

it('every commit maintains exactly the indexes in force at its version', () => {
  const commits = seeds.flatMap((seed) => runModel(seed))
  expect(commits.length).toBeGreaterThan(10 * SEEDS)
  expect(commits).not.toContain(false)
})

it.each(SAFEGUARDS)('the model finds a wrong commit without this safeguard: %s', (safeguard) => {
  expect(seeds.some((seed) => runModel(seed, safeguard).includes(false))).toBe(true)
})
