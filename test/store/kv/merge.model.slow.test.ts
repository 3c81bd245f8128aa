import { describe, expect, it } from 'vitest'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { isFullVolume } from '../../support/volume.js'
import { Node, type PlantedBug, Ranges } from './merge-model.js'

const WALKS = isFullVolume ? 5_000 : 250
const STEPS = 400

/** Takes random walks through the model. Throws at the first broken invariant. */
function explore(bug: PlantedBug | null, walks: number): { merges: number; overlaps: number } {
  const totals = { merges: 0, overlaps: 0 }
  for (let walk = 0; walk < walks; walk++) {
    const random = new SeededRandom(`merges ${walk}`)
    const ranges = new Ranges(random, bug)
    const node = new Node(ranges, random, bug)
    for (let step = 0; step < STEPS; step++) (random.chance(0.6) ? ranges : node).step()
    totals.merges += ranges.merges
    totals.overlaps += node.overlaps
  }
  return totals
}

describe('the model of merges', () => {
  it('keeps its invariants, even where a lagging replica comes to overlap a newer one', () => {
    const { merges, overlaps } = explore(null, WALKS)
    expect(merges).toBeGreaterThan(WALKS)
    expect(overlaps).toBeGreaterThan(0)
  })

  it.each<[PlantedBug, string]>([
    ['unseals on a timeout', 'nothing will absorb it'],
    ['accepts the answer to an older seal', 'a key has no owner, or two'],
    ['keeps the old storage id', 'rows differ from its log'],
    ['removes the replicas that a merge overlaps', 'a replica of an existing range is removed'],
  ])('finds the bug in a store that %s', (bug, violation) => {
    expect(() => explore(bug, 1_000)).toThrow(violation)
  })
})
