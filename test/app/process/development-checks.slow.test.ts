/** The simulator has its own timers and its own way to call handlers, so these cases need a real host. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { beforeAll, expect, it, vi } from 'vitest'
import { type App, createApp, workflow } from '../../../src/app/index.js'
import { startLocalCluster } from '../../../src/testing/index.js'

const ONE_SHARD = { shards: 1 }
const tenants = new AsyncLocalStorage<string>()
const tenantAfterTimer = () => new Promise((resolve) => setTimeout(() => resolve(tenants.getStore())))

const readsTenant = workflow('reads-tenant', ONE_SHARD, (ctx) =>
  Promise.all([
    tenants.run('ann', () => ctx.step('step', tenantAfterTimer)),
    tenants.run('bob', () => ctx.transaction('transaction', tenantAfterTimer)),
    ctx.step('outside', tenantAfterTimer),
  ]),
)
const setsTimer = workflow('sets-timer', ONE_SHARD, async () => void setTimeout(() => {}))
const changesList = workflow('changes-list', ONE_SHARD, async (ctx) => {
  const items: string[] = []
  await ctx.step('add', () => items.push('pen'))
})
const shadowsResult = workflow('shadows-result', ONE_SHARD, async (ctx) => {
  const text = await ctx.step('reply', () => {
    let text = ''
    text += 'hi'
    return text
  })
  return ctx.step('save', () => text)
})

const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() }
let app: App

beforeAll(async () => {
  vi.stubEnv('HOLDFAST_CHECK_REPLAY', '1')
  const cluster = await startLocalCluster({ nodes: 1 })
  const workflows = [readsTenant, setsTimer, changesList, shadowsResult]
  app = await createApp(cluster.db, { name: 'test', workflows, logger, timeout: '1m', watchdogTimeout: 0 })
  return () => app.close().then(() => cluster.stop())
})

it("a body sees the async context of its function, but not that of the run's caller", async () => {
  expect(await tenants.run('caller', () => app.invoke(readsTenant))).toEqual(['ann', 'bob', undefined])
})

it('a real timer outside a step makes the run stuck', async () => {
  await expect(app.invoke(setsTimer)).rejects.toThrow(/called setTimeout\(\) outside a step.*ctx.sleep/)
})

it('a variable that a body changes is logged', async () => {
  await app.invoke(changesList)
  expect(logger.warn.mock.calls.flat()).toContainEqual(expect.stringContaining('the step add uses items.push'))
})

it('a variable that is not initialized yet does not stop a run', async () => {
  expect(await app.invoke(shadowsResult)).toBe('hi')
})
