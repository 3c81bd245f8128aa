// The driver of Holdfast. It takes the SDK from the given build, which may be the previous release.
import { Build } from '../../../jepsen-like-tests/cluster/builds.js'
import { median } from '../report.js'
import { serveDriver } from './driver.js'

/** The time of a step is the median of this many. */
const TIMED_STEPS = 20
const CLAIMING_RUNS = 500

const [root, endpoints] = process.argv.slice(2) as [string, string]
const build = new Build('driver', root)
const [{ connect }, sdk] = await Promise.all([build.sdk(), build.app()])

const increment = sdk.task('increment', { concurrencyPerHost: 1_000 }, (_, count: number) => count + 1)
const graph = sdk.graph('graph', (w, steps: number) => {
  let count = w.run(increment, 0)
  for (let done = 1; done < steps; done++) count = w.run(increment, count)
  return count
})
const functions = defineFunctions()
const modules = [increment, graph, ...Object.values(functions)]
const db = await connect({ endpoints })
let app = await sdk.createApp(db, { name: 'compared', modules, timeout: 60_000 })

serveDriver(
  {
    graph: (steps) => app.invoke(graph, steps),
    inline: (steps) => app.invoke(functions.inline, steps),
    chosenIds: (steps) => app.invoke(functions.inline, steps, { id: crypto.randomUUID() }),
    tasks: (steps) => app.invoke(functions.tasks, steps),
    lastStepMs: (steps) => app.invoke(functions.lastStepMs, steps, { timeout: '10m' }),
  },
  expireRuns,
)

/** Hosts the workflow again with a short retention, as a deploy would, but in this warm process. */
async function expireRuns(): Promise<() => Promise<number>> {
  await app.close()
  const { inline } = defineFunctions({ retention: '1s' })
  app = await sdk.createApp(db, { name: 'compared', modules: [inline], timeout: 60_000 })
  // A shard's retention starts a minute after its claim. These runs make the host claim all shards now.
  await Promise.all(Array.from({ length: CLAIMING_RUNS }, () => app.invoke(inline, 3)))
  return async () => (await app.listRuns({ workflow: inline }).counts()).completed
}

function defineFunctions(options: { retention?: '1s' } = {}) {
  return {
    inline: sdk.workflow('inline', options, async (ctx, steps: number) => {
      let count = 0
      while (count < steps) count = await ctx.step('increment', () => count + 1)
      return count
    }),
    tasks: sdk.workflow('tasks', async (ctx, steps: number) => {
      let count = 0
      while (count < steps) count = await ctx.run(increment, count)
      return count
    }),
    lastStepMs: sdk.workflow('timed', async (ctx, steps: number) => {
      const times: number[] = []
      while (times.length < steps) times.push(await ctx.step('now', () => performance.now()))
      const last = times.slice(-TIMED_STEPS)
      return median(last.slice(1).map((time, index) => time - last[index]!))
    }),
  }
}
