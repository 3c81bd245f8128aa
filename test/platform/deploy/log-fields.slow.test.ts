// The simulator has no async context, so these tests need a real host.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createApp, fn, graph, type RunningApp, workflow } from '../../../src/app/index.js'
import { currentHandlerScope } from '../../../src/app/process/async-context.js'
import { toLeveledLogger } from '../../../src/common/base/logger.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'

const options = { shards: 1 }
const logFields = () => ({ ...currentHandlerScope()?.logFields })
const fail = (): never => {
  throw new Error('on purpose')
}
const inTask = fn('in-task', options, logFields)
const inStep = workflow('in-step', options, (ctx) => ctx.step('read', logFields))
const middle = workflow('middle', options, async (ctx) => [
  await ctx.child(inTask, undefined),
  await ctx.child(inStep, undefined),
])
const top = graph('top', options, (w) => w.child(middle, undefined))
const failingTask = fn('failing-task', options, fail)
const failingFunction = workflow('failing-function', options, async () => fail())

const failedRuns: (string | undefined)[] = []
let cluster: LocalCluster
let app: RunningApp
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await createApp(cluster.db, {
    name: 'shop',
    modules: [inTask, inStep, middle, top, failingTask, failingFunction],
    timeout: '1m',
    watchdogTimeout: 0,
    logger: toLeveledLogger({
      log(_, message) {
        if (message.includes('on purpose')) failedRuns.push(logFields().run)
      },
    }),
  })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

it('labels the lines of descendants with their root run', async () => {
  expect(await app.invoke(top, undefined, { id: 'a' })).toMatchObject([
    { run: expect.stringContaining('in-task/$'), root: 'top/a' },
    { run: expect.stringContaining('in-step/$'), root: 'top/a' },
  ])
})

it('labels the lines of a root run with that run alone', async () => {
  expect(await app.invoke(inTask, undefined, { id: 'b' })).toEqual({ run: 'in-task/b', task: 'in-task@1' })
})

it.each(['failing-task', 'failing-function'])('labels the line that reports the error of %s', async (name) => {
  failedRuns.length = 0
  await app.start(name, undefined, { id: 'c' })
  await expect.poll(() => failedRuns.length).toBeGreaterThan(0)
  expect(failedRuns[0]).toBe(`${name}/c`)
})
