import { describe, expect, it } from 'vitest'
import type { Fault, FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import { healthyLink } from '../../../src/testing/simulator/world/network.js'
import type { StateSafeguard } from '../../../src/testing/simulator/world/state-db.js'
import { simulateSeed } from '../store/simulation.js'

interface Case {
  readonly faults: readonly Fault[]
  readonly limits?: FaultPlan['limits']
}

const KiB = 1024
/** With a safeguard disabled, one of this many seeds must find a violation. */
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

const powerCuts = timesMs.map((atMs): Fault => ({ atMs, forMs: 100, kind: 'crash', targets: [1, 2, 3] }))

const hiddenRecords = timesMs.map(
  (atMs): Fault => ({ atMs, forMs: 50, kind: 'disk fault', mode: 'record hidden', target: 'leader' }),
)

/** These limits make GC delete overwritten records quickly, concurrently with reads from disk. */
const eagerGc = { historyRetentionMs: 200, sessionRetentionMs: 1_000, latestCacheBytes: 0 }

const cases: readonly (readonly [StateSafeguard, Case])[] = [
  ['sync all files', { faults: powerCuts }],
  ['await sync', { faults: powerCuts }],
  ['read barrier', { faults: powerCuts, limits: eagerGc }],
  ['scrub', { faults: hiddenRecords }],
]

async function firstViolation(testCase: Case, disabled: readonly StateSafeguard[]): Promise<string | null> {
  for (let seed = 1; seed <= RUNS; seed++) {
    const { violations } = await simulateSeed({ seed, plan: planOf(testCase), disabledSafeguards: disabled })
    if (violations[0] !== undefined) return violations[0]
  }
  return null
}

describe('each safeguard against a weakness of LevelDB prevents a violation that occurs without it', () => {
  it.each(cases)('%s', async (safeguard, testCase) => {
    const { violations } = await simulateSeed({ seed: 1, plan: planOf(testCase) })
    expect(violations).toEqual([])
    expect(await firstViolation(testCase, [safeguard])).not.toBeNull()
  })
})
