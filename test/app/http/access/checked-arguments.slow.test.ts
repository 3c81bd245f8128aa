// During a deploy, a server of the old release authorizes calls that a host of the new one runs.
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { z } from 'zod'
import { type AccessRule, entity, expose } from '../../../../src/app/index.js'
import { type ClientError, connect } from '../../../../src/browser/index.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { eventsOf, openApp, post, STREAM } from '../fixtures.js'

const Payment = z.object({ cents: z.coerce.number() })
const WithBonus = Payment.extend({ bonus: z.number().optional() })
const WithDefault = Payment.extend({ isGift: z.boolean().default(false) })
const authorize: AccessRule = ({ input }) => Object(input)[0].bonus === undefined

let cluster: LocalCluster
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
})
afterAll(() => cluster.stop())

function walletOf(schema: z.ZodType) {
  const echo = (_: unknown, payment: unknown) => payment
  return entity(
    'wallet',
    { initialState: () => ({}), events: {}, shards: 1 },
    {
      schemas: { pay: [schema], quote: [schema] },
      commands: { pay: echo },
      views: { quote: echo },
      live: { initialState: () => ({}), tick() {}, schemas: { ticker: [schema] }, views: { ticker: echo } },
    },
  )
}

/** Serves the release that has `Payment`, in front of a host that has `later`. */
async function serve(name: string, later: z.ZodType) {
  const host = await openApp(cluster, { name, modules: [walletOf(later)] })
  const parts = { commands: ['pay'], views: ['quote'], live: { views: ['ticker'] } } as const
  const exposed = expose(walletOf(Payment), { ...parts, authorize })
  const gateway = await openApp(cluster, { name, http: '127.0.0.1:0', authenticate: () => 'ann', expose: [exposed] })
  await host.entity('wallet', 'a').pay!({ cents: 0 })
  return { url: gateway.url!, host, close: () => gateway.close().then(() => host.close()) }
}

function walletAt(url: string) {
  const client = connect(url, { WebSocket, timeout: '1m' })
  onTestFinished(() => client.close())
  return client.entity('wallet', 'a')
}

const quoteUrl = (url: string, payment: object) => `${url}/wallet/a/quote?args=${JSON.stringify([payment])}`
const codeOf = ({ code }: ClientError) => code

/** Each returns what the handler has got, or a description of the error. */
const CALLS: Record<string, (url: string, payment: object) => Promise<unknown>> = {
  'a command over HTTP': async (url, payment) => (await fetch(`${url}/wallet/a/pay`, post([payment]))).json(),
  'a query over HTTP': async (url, payment) => (await fetch(quoteUrl(url, payment))).json(),
  async 'an event stream'(url, payment) {
    const response = await fetch(quoteUrl(url, payment), { headers: STREAM })
    if (response.ok) for await (const value of eventsOf(response)) return value
    return response.json()
  },
  'a command over a socket': (url, payment) => walletAt(url).pay!(payment).catch(codeOf),
  'a query over a socket': (url, payment) => walletAt(url).query('quote', payment).catch(codeOf),
  'a watch': (url, payment) =>
    new Promise((resolve, onError) => walletAt(url).watch(['quote', payment], resolve, { onError })).catch(codeOf),
  'a live view': (url, payment) =>
    new Promise((resolve, onError) => walletAt(url).live.watch(['ticker', payment], resolve, { onError })).catch(
      codeOf,
    ),
}

let sites: Record<'bonus' | 'gifts', Awaited<ReturnType<typeof serve>>>
beforeAll(async () => {
  sites = { bonus: await serve('bonus', WithBonus), gifts: await serve('gifts', WithDefault) }
})
afterAll(() => Promise.all(Object.values(sites).map((site) => site.close())))

// A page retries until the deploy is over, which deploy-mismatches tests on virtual time.
it.each(['a command over HTTP', 'a query over HTTP', 'an event stream'])(
  '%s does not get a field that was hidden from the rule',
  async (title) => {
    const answer = await CALLS[title]!(sites.bonus.url, { cents: 1, bonus: 1_000 })
    expect(JSON.stringify(answer)).toContain('UNAVAILABLE')
  },
)

describe.each(Object.entries(CALLS))('%s', (_, call) => {
  it('gets a new default, if the rule has seen all that was sent', async () => {
    expect(await call(sites.gifts.url, { cents: 1 })).toEqual({ cents: 1, isGift: false })
  })

  it('gets arguments that both schemas parse alike', async () => {
    expect(await call(sites.bonus.url, { cents: '1', unknown: true })).toEqual({ cents: 1 })
  })
})

it('does not share the value of a watcher that may pass the field', async () => {
  const payment = { cents: 2, bonus: 1_000 }
  const updates = sites.bonus.host.entity('wallet', 'a').watch(['quote', payment])
  const first = await updates[Symbol.asyncIterator]().next()
  expect(first.value).toMatchObject({ value: payment })
  expect(JSON.stringify(await CALLS['an event stream']!(sites.bonus.url, payment))).toContain('UNAVAILABLE')
})
