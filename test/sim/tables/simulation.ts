import type { FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import type { EntityJob, EntityOutcome } from '../entities/simulation.js'
import { randomPlanOfKind } from '../store/run-kinds.js'
import { simulateWorkloads } from '../ttl/simulate-workload.js'
import { PREFIX } from './check-indexes.js'
import { Users } from './users.js'

/** A run is long enough to build indexes and to drop one. */
export function randomTablePlan(seed: number): { readonly store: FaultPlan } {
  return { store: randomPlanOfKind('minute', seed, { untilMs: 35_000, ranges: 1, allowSmallSizeLimits: false }) }
}

export function simulateTables(job: EntityJob): Promise<EntityOutcome> {
  const splits = [['row'], ['row', 6], ['schema']].map((rest) => [...PREFIX, ...rest])
  return simulateWorkloads(job, {
    plan: randomTablePlan(job.seed).store,
    splits,
    workloads: (world) => [new Users(world)],
  })
}
