import { describe, expect, it } from 'vitest'
import { checkLimits, limits } from '../../../src/common/base/limits.js'
import { RARE_PATHS } from '../../../src/common/base/ports.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import { simulatedLimits } from '../../../src/testing/simulator/plans/random-limits.js'
import { randomFaultPlan } from '../../../src/testing/simulator/plans/random-plan.js'
import type { RareChances } from '../../../src/testing/simulator/plans/rare-paths.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { RUN_KINDS, runKindOf } from '../store/run-kinds.js'
import { planForSeed, simulateSeed } from '../store/simulation.js'

const highChances: RareChances = {
  'short entry': 0.5,
  'proposals full': 0.15,
  'reads full': 0.2,
  'late round': 0.2,
  'short page': 0.5,
  'early sync': 0.02,
  'log cut early': 0.5,
  'spare lost': 0.5,
  'leadership transferred': 0.003,
  'late checkpoint': 0.7,
  'whole snapshot': 0.9,
  'term check refused': 0.3,
}

function run(rare: RareChances) {
  const bounds = { nodes: 3, fromMs: 1_000, untilMs: 8_000 }
  const { faults, ...plan } = randomFaultPlan(new SeededRandom('rare paths'), bounds)
  const split = { atMs: 3_000, forMs: 0, kind: 'split' as const, key: '06' }
  // One node is down while the log is truncated.
  const crash = { atMs: 3_500, forMs: 2_500, kind: 'crash' as const, targets: [2] }
  return simulateSeed({
    seed: 1,
    plan: { ...plan, limits: { walSegmentBytes: 16 * 1024 }, rare, faults: [split, crash, ...faults] },
  })
}

describe('rare code paths', () => {
  it('are all taken, without violations, if the plan enables them', async () => {
    const { violations, rarePaths } = await run(highChances)
    expect(violations).toEqual([])
    // This run has no merges. The tests in test/sim/ranges depend on that path.
    const expected = RARE_PATHS.filter((path) => path !== 'merge without a node')
    expect(Object.keys(rarePaths).sort()).toEqual(expected.sort())
  })

  it('are not forced by default', async () => {
    const { rarePaths } = await run({})
    expect(rarePaths).toEqual({})
  })

  it('do not stall a cluster in which all nodes lose their spare WAL segment', async () => {
    const cluster = new SimCluster({ seed: 1, limits: { walSegmentBytes: 16 * 1024 }, rare: { 'spare lost': 0.9 } })
    await cluster.start()
    expect(cluster.rarePaths['spare lost']).toBeGreaterThan(0)
    expect(cluster.violations).toEqual([])
  })
})

describe('randomly generated plans', () => {
  const seeds = Array.from({ length: 1_000 }, (_, at) => 1 + at)
  const minuteSeeds = seeds.filter((seed) => runKindOf(seed) === 'minute').slice(0, 200)
  const plans: readonly FaultPlan[] = minuteSeeds.map((seed) => planForSeed({ seed }))

  it('cover every kind of run, and more than one in a hundred lasts an hour', () => {
    const kinds = seeds.map(runKindOf)
    expect(new Set(kinds)).toEqual(new Set(RUN_KINDS))
    expect(kinds.filter((kind) => kind === 'hour').length).toBeGreaterThan(10)
    expect(planForSeed({ seed: seeds[kinds.indexOf('hour')]! }).healedMs).toBe(3_600_000)
  })

  it('contain every rare code path', () => {
    const paths = new Set(plans.flatMap(({ rare = {} }) => Object.keys(rare)))
    expect([...paths].sort()).toEqual([...RARE_PATHS].sort())
  })

  it('sometimes have nodes without a replica', () => {
    const spare = plans.filter(({ nodes, replicas = nodes }) => replicas < nodes)
    expect(spare.length).toBeGreaterThan(3)
  })

  it('have consistent limits', () => {
    for (const plan of plans) checkLimits({ ...limits, ...simulatedLimits, ...plan.limits })
  })
})
