import type { FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import type { EntityJob, EntityOutcome } from '../entities/simulation.js'
import { randomPlanOfKind } from '../store/run-kinds.js'
import { simulateWorkloads } from '../ttl/simulate-workload.js'
import { BucketUsers } from './bucket-users.js'

export function randomBucketPlan(seed: number): { readonly store: FaultPlan } {
  return { store: randomPlanOfKind('minute', seed, { untilMs: 20_000, ranges: 1, allowSmallSizeLimits: false }) }
}

export function simulateBuckets(job: EntityJob): Promise<EntityOutcome> {
  return simulateWorkloads(job, {
    plan: randomBucketPlan(job.seed).store,
    splits: [
      ['b', 'leases'],
      ['b', 'parts'],
      ['b', 'parts', 'i'],
      ['b', 'uploads'],
    ],
    workloads: (world) => [new BucketUsers(world)],
  })
}
