import { describe, expect, it } from 'vitest'
import type { Fault, FaultPlan } from '../../src/testing/simulator/plans/fault-plan.js'
import { simulateSeed } from '../../src/testing/simulator/simulation.js'
import { healthyLink } from '../../src/testing/simulator/world/network.js'
import type { StateSafeguard } from '../../src/testing/simulator/world/state-db.js'

interface Case {
  readonly faults: readonly Fault[]
  readonly limits?: FaultPlan['limits']
}

const KiB = 1024
/** Without a guard, a violation must occur within this number of runs. */
const RUNS = 8

/** Small logs and frequent syncs, so that data lost from the state is not restored by replay. */
function planOf({ faults, limits = {} }: Case): FaultPlan {
  return {
    nodes: 3,
    ranges: 2,
    clients: 6,
    thinkMsMax: 5,
    faults,
    healedMs: 5_500,
    clockOffsetsMs: [],
    syncMsMax: 1,
    quality: healthyLink,
    limits: { logRetainedForFollowersBytes: 0, stateSyncEveryBytes: 4 * KiB, ...limits },
  }
}

const timesMs = [1_000, 1_800, 2_600, 3_400, 4_200, 5_000]

const everywhere = timesMs.map((atMs): Fault => ({ atMs, forMs: 100, kind: 'crash', targets: [1, 2, 3] }))

const hidden = timesMs.map(
  (atMs): Fault => ({ atMs, forMs: 50, kind: 'disk fault', mode: 'record hidden', target: 'leader' }),
)

/** Replaced records are deleted soon, while others are being read. */
const deletes = { historyRetentionMs: 200, sessionRetentionMs: 1_000, latestCacheBytes: 0 }

const cases: readonly (readonly [StateSafeguard, Case])[] = [
  ['sync all files', { faults: everywhere }],
  ['await sync', { faults: everywhere }],
  ['read barrier', { faults: everywhere, limits: deletes }],
  ['scrub', { faults: hidden }],
]

async function firstViolation(of: Case, without: readonly StateSafeguard[]): Promise<string | null> {
  for (let seed = 1; seed <= RUNS; seed++) {
    const { violations } = await simulateSeed({ seed, plan: planOf(of), disabledSafeguards: without })
    if (violations[0] !== undefined) return violations[0]
  }
  return null
}

describe("LevelDB's weaknesses do no harm, and are detected without their protection", () => {
  it.each(cases)('%s', async (guard, of) => {
    const { violations } = await simulateSeed({ seed: 1, plan: planOf(of) })
    expect(violations).toEqual([])
    expect(await firstViolation(of, [guard])).not.toBeNull()
  })
})
