import type { FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import type { EntityJob, EntityOutcome } from '../entities/simulation.js'
import { randomPlanOfKind } from '../store/run-kinds.js'
import { ExpiringKeys } from './expiring-keys.js'
import { LockHolders } from './lock-holders.js'
import { simulateWorkloads } from './simulate-workload.js'

/** With every other seed, a node has memory for only three deadlines. */
export function randomTtlPlan(seed: number): { readonly store: FaultPlan } {
  const plan = randomPlanOfKind('minute', seed, { untilMs: 20_000, ranges: 1, allowSmallSizeLimits: false })
  return { store: seed % 2 === 0 ? { ...plan, limits: { ...plan.limits, deadlineBytesMax: 450 } } : plan }
}

export function simulateTtl(job: EntityJob): Promise<EntityOutcome> {
  return simulateWorkloads(job, {
    plan: randomTtlPlan(job.seed).store,
    // With every third seed, a split separates the lock from its queue.
    splits: job.seed % 3 === 0 ? ['b', 'b/lock\0$', 'c'] : ['b', 'c'],
    workloads: (world) => [new ExpiringKeys(world), new LockHolders(world)],
  })
}
