import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { Fleet } from '../entities/fleet.js'
import { drawEntityPlan, type EntityPlan, type WorkLimitName } from '../entities/plan.js'
import { type EntityJob, type EntityOutcome, simulateApp } from '../entities/simulation.js'
import type { World } from '../entities/world.js'
import { expectPassing, Graphs } from './graphs.js'
import { Streams } from './streams.js'

export const smallLimits: Readonly<Record<WorkLimitName, readonly number[]>> = {
  bufferedIndexEntriesMax: [0, 2],
  pendingTasksMax: [3],
  reportsMax: [0, 1],
  noWorkerMs: [300],
  deadLetterEntitiesMax: [1],
}

const REST_MS = 40_000
const EXPECTED_LINES = [/^(info|warn): .* failed, attempt \d/, /^warn: consumer .*dead-lettered/]

/**
 * Extends the random entity plan with small workflow limits. The row size keeps its default, because a run's size limit
 * depends on it.
 */
export function drawWorkflowPlan(seed: number): EntityPlan {
  const random = new SeededRandom(seed).fork('workflow plan')
  const plan = drawEntityPlan(seed)
  const { rowBytesMax: _, ...shared } = plan.limits
  const own = Object.entries(smallLimits).flatMap(([name, values]) =>
    random.chance(0.3) ? [[name, random.pick(values)]] : [],
  )
  return { ...plan, hosts: Math.min(2, plan.hosts), limits: { ...shared, ...Object.fromEntries(own) } }
}

export function simulateWorkflows(job: EntityJob): Promise<EntityOutcome> {
  return simulateApp(job, drawWorkflowPlan(job.seed), (world) => {
    const [graphs, streams] = [new Graphs(world), new Streams(world)]
    // With odd seeds only the worker that joins later hosts the consumer, which then has to catch up by scanning.
    const consumers = job.seed % 2 === 0 ? [streams.consumer] : []
    return {
      runs: () => [graphs.workflow, graphs.tasks.near, streams.hosted, ...consumers],
      drawEntity: (random) => ({ type: random.pick(['graph', 'list']), id: 'a' }),
      run: (fleet) => run(world, fleet, graphs, streams),
    }
  })
}

async function run(world: World, fleet: Fleet, graphs: Graphs, streams: Streams): Promise<void> {
  const db = world.cluster.client()
  const app = await fleet.start()
  const addWorker = async () => {
    await world.sleep(world.cluster.random.fork('worker').between(0, world.plan.store.healedMs / 2))
    await fleet.addOutsider([graphs.tasks, streams.consumer])
  }
  await Promise.all([fleet.run(db), addWorker(), graphs.drive(app), streams.drive(app)])
  await fleet.thinOut()
  const lookAt = (part: Graphs | Streams) =>
    part.unrest(app).catch((error) => {
      expectPassing(error)
      return [String(error)]
    })
  const untilMs = world.cluster.nowMs + REST_MS
  for (let pauseMs = 1_000; ; pauseMs += 250) {
    await world.sleep(pauseMs)
    const unrest = [...(await lookAt(graphs)), ...(await lookAt(streams))]
    if (unrest.length === 0) break
    if (world.cluster.nowMs > untilMs) return world.report([`${REST_MS} ms after the last fault ${unrest.join('; ')}`])
  }
  await graphs.audit(app)
  await streams.audit(app)
  await fleet.finish(db, EXPECTED_LINES)
}
