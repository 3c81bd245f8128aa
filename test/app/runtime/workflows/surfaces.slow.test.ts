/** Workflow functions over HTTP, in the CLI and in the metrics. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { z } from 'zod'
import { expose, limit, type RunningApp, workflow } from '../../../../src/app/index.js'
import { connect } from '../../../../src/client/index.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { CliHarness } from '../../../cli/harness.js'
import { serveToClusterUser } from '../../http/cluster-users.js'
import { openApp, post } from '../../http/fixtures.js'

const signals = { pay: z.number(), note: z.string() }
const order = workflow('order', { shards: 1, input: z.number(), signals }, async (ctx, items) => {
  for (let item = 0; item < items; item++) await ctx.step('price', ({ write }) => write('pricing'))
  const cents = (await ctx.waitForSignal('pay')) + (await ctx.waitForSignal('pay'))
  return ctx.step('charge', { maxAttempts: 1 }, () => {
    if (cents < 0) throw new Error('declined')
    return cents
  })
})
const serial = workflow('serial', { shards: 1, limit: limit('single', { concurrency: 1 }) }, (ctx) =>
  ctx.waitForSignal('go'),
)
const operations = [
  'start',
  'result',
  'output',
  'list',
  'describe',
  'history',
  'journal',
  'retry',
  'restart',
  'complete',
  'cancel',
  'terminate',
] as const

let cluster: LocalCluster
let app: RunningApp
let cli: CliHarness
let gateway: Awaited<ReturnType<typeof serveToClusterUser>>
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, {
    modules: [order, serial],
    metrics: '127.0.0.1:0',
  })
  const exposure = expose(order, {
    operations,
    signals: ['pay'],
    authorize: 'everybody',
    sharedWith: 'everybody',
    authorizeId: () => true,
  })
  gateway = await serveToClusterUser(app, 'operator', [exposure])
  cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
})
afterAll(async () => {
  await gateway.close()
  await app.close()
  await cluster.stop()
})

const request = (path: string, init?: RequestInit) => fetch(`${gateway.url}/-/runs/order${path}`, init)
const holdfast = (line: string) => cli.run([...line.split(' '), '--timeout', '2m'])

/** Starts a run, sends its payments, and waits until it has completed or is stuck. */
async function pay(id: string, cents: number, items = 1): Promise<void> {
  await request(`/${id}`, { ...post(items), method: 'PUT' })
  for (const key of ['a', 'a', 'b']) await request(`/${id}/signals/pay`, post(cents, { 'idempotency-key': key }))
  await request(`/${id}/result?wait=1m`)
}

describe('over HTTP', () => {
  beforeAll(() => pay('read', 5))

  it.each([
    ['/read/result', '10'],
    ['/read', '"name":"pay#2"'],
    ['/read/history', '"type":"signalQueued"'],
    ['/read/journal', '"ending":"returned"'],
    ['/read/output', '"chunks":["pricing"]'],
    ['?status=completed', '"id":"read"'],
  ])('GET %s', async (path, expected) => {
    const response = await request(path)
    expect([response.status, await response.text()]).toEqual([200, expect.stringContaining(expected)])
  })

  it.each([
    ['retry', { step: 'charge' }, 'stuck'],
    ['complete', { step: 'charge', value: 0 }, 'completed'],
    ['restart', { force: true }, 'running'],
    ['cancel', {}, 'cancelled'],
    ['terminate', {}, 'terminated'],
  ])('POST %s', async (operation, body, status) => {
    await pay(operation, -1)
    expect((await request(`/${operation}/${operation}`, post(body))).status).toBe(200)
    await expect.poll(async () => (await app.getRun(order, operation).describe()).status).toBe(status)
  })
})

describe('in the CLI', () => {
  it('signal sends a repeated idempotency key once', async () => {
    await holdfast('workflow start order 0 --id keyed')
    for (const key of ['a', 'a']) await holdfast(`workflow signal order/keyed pay 1 --idempotency-key ${key}`)
    expect((await holdfast('workflow signal order/keyed pay 5 --wait')).json).toEqual([6])
  })

  it('describe shows the last steps, unread signals and the repairs that apply', async () => {
    await pay('long', -1, 60)
    const { out, err } = await holdfast('workflow signal order/long note "hi"')
    expect(out).toContain('unread signal: note "hi"\nearlier steps are left out')
    expect(out).toMatch(/charge +inline step +stuck +1 +\d{4}-\S+Z +\d.*s +.*declined/)
    expect(out).not.toMatch(/price#2 |^function|\(\)@|RESTART/m)
    expect(err).toContain('Repair it with retry, complete or restart')
  })

  it.each(['workflow tasks', 'host list', 'workflow list', 'workflow describe order/long --format mermaid'])(
    '%s shows no internal id',
    async (line) => {
      const { exit, out } = await holdfast(line)
      expect([exit, out]).toEqual([0, expect.not.stringContaining('()@')])
    },
  )
})

it('the metrics count the holders and waiters of a limit', async () => {
  for (let count = 0; count < 3; count++) await app.start(serial)
  await expect.poll(async () => (await holdfast('limit list --json')).out).toMatch(/"waiting": ?2/)
  const page = await (await fetch(app.metricsUrl!)).text()
  expect(page).toMatch(/^holdfast_host_limit_holders\{.*limit="single".*\} 1$/m)
  expect(page).toMatch(/^holdfast_host_limit_waiters\{.*limit="single".*\} 2$/m)
})
