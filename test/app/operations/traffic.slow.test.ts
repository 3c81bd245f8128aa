/** Real clients keep their own tally, and compare it with what Prometheus would scrape. */
import { once } from 'node:events'
import { get } from 'node:http'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { type CreateAppOptions, fromNodeHandler, type RunningApp } from '../../../src/app/index.js'
import { type ClientError, connect } from '../../../src/browser/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { openApp, post } from '../http/fixtures.js'
import { upTo } from '../runtime/entities/fixtures.js'
import { authenticate, exposures, modules } from './shop.js'

let cluster: LocalCluster
let apps = 0

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
})
afterAll(() => cluster.stop())

async function openShop(options: Partial<CreateAppOptions> = {}): Promise<RunningApp> {
  apps++
  const listeners = { http: '127.0.0.1:0', metrics: '127.0.0.1:0' }
  const app = await openApp(cluster, {
    name: `shop${apps}`,
    modules,
    authenticate,
    expose: exposures,
    ...listeners,
    ...options,
  })
  onTestFinished(() => app.close())
  return app
}

async function scrape(app: RunningApp): Promise<string[]> {
  const page = await (await fetch(app.metricsUrl!)).text()
  return page.split('\n').filter((line) => line.startsWith('holdfast_host_'))
}

/** Adds up the series that contain `selector`, by the value of one label. Zeros are left out. */
async function sumBy(app: RunningApp, label: string, selector: RegExp): Promise<Record<string, number>> {
  const sums: Record<string, number> = {}
  for (const line of (await scrape(app)).filter((each) => selector.test(each))) {
    const [, key, value] = new RegExp(`${label}="(.*?)".* (\\d+)$`).exec(line)!
    if (value !== '0') sums[key!] = (sums[key!] ?? 0) + Number(value)
  }
  return sums
}

function tally(keys: readonly (string | number)[]): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const key of keys) counts[key] = (counts[key] ?? 0) + 1
  return counts
}

/** Makes `count` requests from ten concurrent loops. */
async function generate<T>(count: number, request: (number: number) => Promise<T>): Promise<T[]> {
  const numbers = upTo(count).values()
  const results: T[] = []
  const loop = async () => {
    for (const number of numbers) results.push(await request(number))
  }
  await Promise.all(upTo(10).map(loop))
  return results
}

const ORDERS = ['fine', 'fine', 'command:reject', 'fine', 'command:throw', 7, 'reducer:throw']
const CALLERS = ['ann', 'ann', 'ann', 'authenticate:throw', 'authorize:deny']
const OUTCOME_BY_STATUS: Record<number, string> = {
  200: 'ok',
  400: 'rejected',
  403: 'rejected',
  409: 'rejected',
  429: 'refused',
  500: 'failed',
  503: 'failed',
}

it('the counters agree with a load over HTTP that exceeds its rate limit', async () => {
  const app = await openShop({ clientLimits: { perCaller: { callsPerSecond: 10 } } })
  const statuses = await generate(700, async (number) => {
    const headers = { authorization: `Bearer ${CALLERS[number % CALLERS.length]}` }
    const response = await fetch(`${app.url}/till/${number % 9}/order`, post([ORDERS[number % ORDERS.length]], headers))
    await response.text()
    return response.status
  })
  expect(Object.keys(tally(statuses))).toEqual(Object.keys(OUTCOME_BY_STATUS))
  const byStatus = () => sumBy(app, 'http_response_status_code', /http_responses_total.*"\/till\/:id\/order"/)
  await expect.poll(byStatus).toEqual(tally(statuses))
  const outcomes = statuses.map((status) => OUTCOME_BY_STATUS[status]!)
  expect(await sumBy(app, 'outcome', /calls_total.*kind="http"/)).toEqual(tally(outcomes))
  expect(await sumBy(app, 'kind', /call_seconds_count.*kind="http"/)).toEqual({ http: 700 })
})

it('the counters agree with a load over a socket', async () => {
  const app = await openShop()
  const client = connect(app.url!, { WebSocket, token: () => 'ann', timeout: '1m' })
  onTestFinished(() => client.close())
  const outcomes = await generate(210, (number) =>
    client.entity('till', String(number % 9)).order!(ORDERS[number % ORDERS.length]).then(
      () => 'ok',
      ({ code }: ClientError) => (code === 'COMMAND_FAILED' ? 'failed' : 'rejected'),
    ),
  )
  expect(tally(outcomes)).toEqual({ ok: 90, rejected: 60, failed: 60 })
  expect(await sumBy(app, 'outcome', /calls_total.*kind="socket".*"call order"/)).toEqual(tally(outcomes))
})

const bug = () => {
  throw new TypeError('a bug')
}
const brokenBody = () => new Response(new ReadableStream({ pull: bug }))

it.each<[string, CreateAppOptions['fetch'], string]>([
  ['answers', () => new Response('hello'), 'ok'],
  ['answers 404', () => new Response(null, { status: 404 }), 'rejected'],
  ['answers 502', () => new Response(null, { status: 502 }), 'failed'],
  ['throws', bug, 'failed'],
  ['fails within its body', brokenBody, 'failed'],
  ['answers as a node:http handler', fromNodeHandler((_, response) => response.end()), 'ok'],
  ['answers 500 as a node:http handler', fromNodeHandler((_, response) => response.writeHead(500).end()), 'failed'],
  ['throws as a node:http handler', fromNodeHandler(bug), 'failed'],
])('a fetch that %s is counted', async (_, handler, outcome) => {
  const app = await openShop({ fetch: handler })
  await fetch(`${app.url}/page`)
    .then((response) => response.text())
    .catch(() => {})
  await expect.poll(() => sumBy(app, 'outcome', /calls_total.*name="fetch"/)).toEqual({ [outcome]: 1 })
})

it('a client that leaves causes no failure', async () => {
  const app: RunningApp = await openShop({ fetch: () => new Promise(() => request.destroy()) })
  const request = get(`${app.url}/page`)
  await once(request, 'error')
  await expect.poll(() => sumBy(app, 'outcome', /calls_total.*name="fetch"/)).toEqual({ cancelled: 1 })
})
