import { type WorkflowContext, type WorkflowOptions, workflow } from '../../../../../src/app/index.js'
import { keys } from '../../../../../src/app/model/entity/rows.js'
import { pauseApp, resumeApp } from '../../../../../src/platform/deploy/pause.js'
import type { SimulatedHost } from '../../../../../src/testing/index.js'
import type { SimHost } from '../../../../../src/testing/simulator/hosts/host.js'
import { take } from '../../entities/fixtures.js'
import { ownerOf, PRODUCTION, type Scenario, withHost, workerOf } from '../fixtures.js'

/** A backlog holds the only slot for this long. */
export const BACKLOG_MS = 61_000

export interface Setup extends Scenario {
  readonly worker: SimulatedHost
  addOwner(): Promise<SimulatedHost>
  addWorker(): Promise<SimulatedHost>
}

/** Holds up the function, and returns what lets it go on. */
export type Delay = (setup: Setup) => Promise<() => Promise<unknown>>

export const DELAYS = {
  async 'a backlog'({ app, cluster }) {
    await Promise.all(Array.from({ length: 60 }, () => app.start('flow', 'filler')))
    return () => cluster.clock.sleep(BACKLOG_MS)
  },
  async 'a pause'({ app, cluster }) {
    const context = { db: cluster.db, clock: (app as SimHost).process.clock, app: 'test' }
    await pauseApp(context)
    return () => resumeApp(context)
  },
  async 'no worker'({ worker, addWorker }) {
    await worker.close()
    return addWorker
  },
} satisfies Record<string, Delay>

/** Runs the workflow `flow` with one slot, on a worker that does not own its runs. The owner has `modules`. */
export function withFlow(
  handler: (ctx: WorkflowContext<unknown>, input: unknown) => PromiseLike<unknown>,
  body: (setup: Setup) => Promise<void>,
  { modules = [], ...options }: Pick<WorkflowOptions, 'cleanupTimeout' | 'onFailure'> & { modules?: object[] } = {},
): Promise<void> {
  let fill = async () => {}
  const flow = workflow('flow', { shards: 1, concurrencyPerHost: 1, ...options }, (ctx, input: unknown) =>
    input === 'filler' ? ctx.step('fill', () => fill()) : handler(ctx, input),
  )
  const ownerModules = [ownerOf(flow), ...modules]
  const run = async (scenario: Scenario) => {
    fill = () => scenario.cluster.clock.sleep(BACKLOG_MS / 60)
    const addWorker = () => scenario.addHost([workerOf(flow)])
    await body({ ...scenario, worker: await addWorker(), addWorker, addOwner: () => scenario.addHost(ownerModules) })
  }
  return withHost(ownerModules, run, PRODUCTION)
}

/** Returns the stored commits of a run of `flow` as JSON. */
export async function commitsOf({ cluster }: Scenario, id: string): Promise<string> {
  const key = { shard: { app: 'test', type: 'flow', number: 0 }, id }
  const span = { start: keys.commit(key, 1_000), end: keys.commit(key, 0) }
  return JSON.stringify(await take(Number.POSITIVE_INFINITY, cluster.db.scan(span)))
}
