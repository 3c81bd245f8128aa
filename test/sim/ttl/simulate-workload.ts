import type { KeyInput } from '../../../src/client/index.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { FaultInjector } from '../../../src/testing/simulator/faults/fault-injector.js'
import type { FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import { healthyLink } from '../../../src/testing/simulator/world/network.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { EntityJob, EntityOutcome } from '../entities/simulation.js'
import { type Workload, World } from '../transactions/world.js'

const CHECK_EVERY_MS = 500
const RECOVERY_MS = 180_000

interface Scenario {
  readonly plan: FaultPlan
  /** The data starts in one range, which is split at these keys during the first half of the run. */
  readonly splits: readonly KeyInput[]
  workloads(world: World): readonly Workload[]
}

/** Runs workloads under the store's faults, and their final checks once the cluster has recovered. */
export async function simulateWorkloads(
  { seed, keepEvents = 0 }: EntityJob,
  scenario: Scenario,
): Promise<EntityOutcome> {
  const cluster = new SimCluster({ ...scenario.plan, seed, keepEvents })
  const world = new World(cluster, new SeededRandom(seed).fork('workload'))
  await run(world, scenario).catch((error: Error) => cluster.report(`the run failed: ${error.stack}`))
  const { trace, violations, nowMs, clientCounters, limitsHit } = cluster
  const stats = { virtualMs: nowMs, counts: clientCounters.counts, limitsHit: limitsHit as Record<string, number> }
  return { seed, hash: trace.hash, violation: violations[0] ?? null, ...stats, lastEvents: trace.last }
}

async function run(world: World, { plan, splits, workloads: create }: Scenario): Promise<void> {
  const { cluster, random } = world
  const injector = new FaultInjector(cluster, plan, random.fork('faults'))
  await cluster.start()
  injector.begin()
  const db = cluster.client()
  const split = async (key: KeyInput): Promise<void> => {
    await world.sleep(random.between(0, plan.healedMs / 2))
    await db.cluster.split(key).then(
      () => world.count('splits'),
      () => world.count('splits that failed'),
    )
  }
  const workloads = create(world)
  const ended = Promise.all([...workloads.map((each) => each.run()), ...splits.map(split)]).catch((error: Error) =>
    cluster.report(`a client failed: ${error.stack}`),
  )
  for (let ms = 0; ms <= plan.healedMs && cluster.violations.length === 0; ms += CHECK_EVERY_MS) {
    await cluster.runFor(CHECK_EVERY_MS)
    cluster.checkNow()
  }
  world.isStopped = true
  cluster.network.quality = healthyLink
  cluster.mayBuggify = false
  await cluster.run(() => ended, RECOVERY_MS)
  await awaitRecovery(cluster)
  for (const workload of workloads) await cluster.run(() => workload.check(db), RECOVERY_MS)
  await awaitRecovery(cluster)
  await cluster.checkStored()
}

async function awaitRecovery(cluster: SimCluster): Promise<void> {
  const problem = () => cluster.whyNotCaughtUp ?? cluster.whyNotRecovered ?? cluster.openTransaction
  if (!(await cluster.runWhile(() => problem() !== null, RECOVERY_MS)))
    throw new Error(`the cluster did not recover: ${problem()}`)
}
