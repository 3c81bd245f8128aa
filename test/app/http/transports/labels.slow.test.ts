// Labels in the CLI, the console, HTTP and sockets.
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { pay, payment, payments, stuckPayments } from '../../../../docs/snippets/workflows/labels.js'
import { createApp, expose, type Labels, type RunningApp } from '../../../../src/app/index.js'
import { connect } from '../../../../src/client/index.js'
import { type RunningConsole, startConsole } from '../../../../src/platform/console/console.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { CliHarness } from '../../../cli/harness.js'
import { errorOf, take } from '../../runtime/entities/fixtures.js'
import { Visitor } from '../admission/visitor.js'
import { serveToClusterUser } from '../cluster-users.js'
import { openApp } from '../fixtures.js'

const GATEWAY = { http: '127.0.0.1:0', authenticate: () => 'eve@evil' }

let cluster: LocalCluster
let app: RunningApp
let webConsole: RunningConsole
let forOperators: Awaited<ReturnType<typeof serveToClusterUser>>
const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
const holdfast = async (line: string) => (await cli.run(`workflow ${line} --timeout 1m`.split(' '))).out
const textOf = async (url: string, init?: RequestInit) => (await fetch(url, init)).text()
const page = (path: string, form?: Record<string, string>) =>
  textOf(`${webConsole.url}/workflows/shop/payment${path}`, form && { method: 'POST', body: new URLSearchParams(form) })

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { ...GATEWAY, modules: [payment], expose: [{ ...payments, authorizeId: () => true }] })
  const list = expose(payment, { operations: ['list'], authorize: 'everybody', sharedWith: 'everybody' })
  forOperators = await serveToClusterUser(app, 'operator', [list])
  webConsole = await startConsole({ db: cluster.db, open: (name) => createApp(cluster.db, { name }) }, '127.0.0.1:0')
})
afterAll(async () => {
  webConsole.close()
  await forOperators.close()
  await app.close()
  await cluster.stop()
})

async function stuckPayment() {
  const tenant = crypto.randomUUID()
  const run = await pay(app, tenant, 20_000)
  await errorOf(run.result())
  return { tenant, id: run.id }
}

it.each<[string, (tenant: string) => Promise<string>]>([
  ['the SDK', async (tenant) => JSON.stringify(await take(9, stuckPayments(app, tenant)))],
  ['the CLI', (tenant) => holdfast(`list --status stuck --label tenant=${tenant}`)],
  ['the console', (tenant) => page(`?status=stuck&labels=tenant=${tenant}`)],
  ['HTTP', (tenant) => textOf(`${forOperators.url}/-/runs/payment?status=stuck&label=tenant=${tenant}`)],
])('%s lists the runs of one tenant', async (_, list) => {
  const [own, other] = [await stuckPayment(), await stuckPayment()]
  const text = await list(own.tenant)
  expect([text.includes(own.id), text.includes(other.id)]).toEqual([true, false])
})

it.each<[string, (tenant: string) => Promise<string>, RegExp]>([
  ['the CLI counts', (tenant) => holdfast(`count --label tenant=${tenant}`), /payment +0 +1 /],
  ['the CLI retries', (tenant) => holdfast(`retry payment --all --label tenant=${tenant}`), /^1 retried/],
  ['the console retries', (tenant) => page(`?status=stuck&labels=tenant=${tenant}`, {}), /Runs retried: 1\./],
])('%s the runs of one tenant', async (_, act, expected) => {
  await stuckPayment()
  expect(await act((await stuckPayment()).tenant)).toMatch(expected)
})

it('sets and shows labels in the CLI', async () => {
  await holdfast('start payment 1 --id cli --label tenant=a=b --label plan=pro')
  expect(await holdfast('describe payment/cli')).toContain('label: plan=pro\nlabel: tenant=a=b')
})

it('sets and shows labels in the console', async () => {
  await page('/start', { id: 'console', input: '1', labels: 'tenant=Acme,, Inc., plan=pro' })
  expect(await page('/run?id=console')).toMatch(/>plan=pro<.*>tenant=Acme, Inc\.</)
})

const FORGED = { labels: { tenant: 'acme' }, options: { labels: { tenant: 'acme' } } }

describe.each<[string, (visitor: Visitor, id: string) => Promise<{ code: string }>]>([
  ['HTTP', (visitor, id) => visitor.ask('PUT', `/-/runs/payment/${id}`, '1')],
  ['a socket', (visitor, id) => visitor.openSocket().ask('start', { type: 'payment', id, args: '1', ...FORGED })],
])('a start over %s', (_, start) => {
  it("gets the server's labels, whatever the client sends", async () => {
    const id = crypto.randomUUID()
    await start(new Visitor(app.url!), id)
    expect((await app.getRun(payment, id).describe()).labels).toEqual({ tenant: 'evil' })
  })

  it.each<unknown>([undefined, { tenant: undefined }])('fails if the hook returns %o', async (labels) => {
    const gateway = await openApp(cluster, {
      ...GATEWAY,
      expose: [expose(payment, { labels: () => labels as Labels, authorizeId: () => true, authorize: 'everybody' })],
    })
    onTestFinished(() => gateway.close())
    expect(await start(new Visitor(gateway.url!), 'unlabelled')).toMatchObject({ code: 'UNAVAILABLE' })
    expect(await errorOf(app.getRun(payment, 'unlabelled').describe())).toContain('NOT_FOUND')
  })
})
