import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:http'
import net from 'node:net'
import { join } from 'node:path'
import { PerformanceObserver } from 'node:perf_hooks'
import { text as readText } from 'node:stream/consumers'
import { register } from 'prom-client'
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { initCluster } from '../../src/client/index.js'
import { startNode } from '../../src/server/index.js'
import { nodeGauges } from '../../src/server/monitoring/gauges.js'
import { NodeMetrics } from '../../src/server/monitoring/metrics.js'
import { NodeMonitor } from '../../src/server/monitoring/node-monitor.js'
import { readinessOf } from '../../src/server/monitoring/readiness.js'
import { type StoreStats, storeStats } from '../../src/store/replicas/loop/stats.js'
import { ReplicaMap } from '../../src/store/replicas/node/index/replica-map.js'
import { root } from '../conventions/project.js'
import { WAIT } from '../support/wait.js'
import { rejectionOf, ServerFixture, type TestNode } from './support.js'

const NATIVE_GLOBALS = [Request, Response]
const fixture = new ServerFixture()
afterEach(() => fixture.clear())

interface HttpResponse {
  readonly status: number
  readonly type: string | undefined
  readonly body: string
}

function httpRequest(address: string, path: string, method = 'GET'): Promise<HttpResponse> {
  const { host, port } = { host: address.split(':')[0]!, port: Number(address.split(':')[1]) }
  return new Promise((resolve, reject) => {
    const outgoing = request({ host, port, path, method, agent: false }, (response) => {
      let body = ''
      response.setEncoding('utf8').on('data', (text: string) => {
        body += text
      })
      response.once('end', () =>
        resolve({ status: response.statusCode!, type: response.headers['content-type'], body }),
      )
    })
    outgoing.once('error', reject).end()
  })
}

const json = ({ body }: HttpResponse): unknown => JSON.parse(body)

/** The value of a metric, whose name includes the labels. */
function sampleOf(text: string, sample: string): number {
  const line = text.split('\n').find((each) => each.startsWith(`${sample} `))
  return line === undefined ? Number.NaN : Number(line.slice(sample.length + 1))
}

async function startWithHttp(node: TestNode): Promise<string> {
  await node.start({ http: '127.0.0.1:0' })
  return node.http!
}

describe('the monitoring server', () => {
  test('reports live but not ready before init, and ready after it', async () => {
    const node = await fixture.node()
    const http = await startWithHttp(node)
    expect(await httpRequest(http, '/livez')).toMatchObject({
      status: 200,
      body: '{"live":true}\n',
      type: 'application/json',
    })
    const early = await httpRequest(http, '/readyz')
    expect([early.status, json(early)]).toEqual([503, { ready: false, reason: 'no cluster' }])
    await initCluster(node.client, {})
    await expect.poll(async () => (await httpRequest(http, '/readyz')).status).toBe(200)
    expect(json(await httpRequest(http, '/readyz?verbose'))).toEqual({ ready: true })
    expect((await httpRequest(http, '/livez')).status).toBe(200)
  })

  test('lists the ranges without a known leader', async () => {
    const nodes = await fixture.uninitializedNodes(3)
    await nodes[0]!.stop()
    const http = await startWithHttp(nodes[0]!)
    await initCluster(nodes[0]!.client, {})
    await expect.poll(async () => (await httpRequest(http, '/readyz')).status).toBe(200)
    await Promise.all(nodes.slice(1).map((node) => node.stop()))
    const response = await vi.waitFor(async () => {
      const found = await httpRequest(http, '/readyz')
      expect(found).toMatchObject({ status: 503, body: expect.stringContaining('[1,2]') })
      return found
    }, WAIT)
    expect(json(response)).toEqual({
      ready: false,
      reason: 'ranges without a known leader',
      ranges: [1, 2],
      rangeCount: 2,
    })
    expect((await httpRequest(http, '/livez')).status).toBe(200)
  })

  test('reports draining while the node stops', async () => {
    const node = await fixture.node()
    const http = await startWithHttp(node)
    const stopped = node.stop()
    const seen: unknown[] = []
    for (;;) {
      const response = await httpRequest(http, '/readyz').catch(() => null)
      if (response === null) break
      seen.push(json(response))
    }
    await stopped
    for (const each of seen) expect(each).toEqual({ ready: false, reason: 'draining' })
  })

  test('returns 404 for unknown paths, 405 for other methods, and no body for HEAD', async () => {
    const http = await startWithHttp(await fixture.node())
    expect(await httpRequest(http, '/')).toMatchObject({ status: 404, body: 'available: /livez, /readyz, /metrics\n' })
    expect((await httpRequest(http, '/metrics', 'POST')).status).toBe(405)
    expect(await httpRequest(http, '/livez', 'HEAD')).toMatchObject({ status: 200, body: '' })
  })

  test('answers an HTTP/1.0 probe without a Host header', async () => {
    const [host, port] = (await startWithHttp(await fixture.node())).split(':')
    const socket = net.connect(Number(port), host)
    socket.write('GET /livez HTTP/1.0\r\n\r\n')
    expect(await readText(socket)).toMatch(/^HTTP\/1.1 200 /)
  })

  test('answers a probe while others hold all connections with unfinished requests', async () => {
    const node = await fixture.node()
    const http = await startWithHttp(node)
    const [host, port] = http.split(':')
    for (let count = 0; count < 140; count++) {
      const socket = net.connect(Number(port), host).on('error', () => {})
      onTestFinished(() => void socket.destroy())
      // The response shows that the server has read the start of the second request too.
      socket.write('GET /readyz HTTP/1.1\r\nHost: node\r\n\r\nP')
      await once(socket, 'data')
    }
    expect((await httpRequest(http, '/livez')).status).toBe(200)
    expect(await node.lines.find(/connections are open/)).toContain(`on port ${port}`)
  })

  test('keeps serving despite garbage and silent connections', async () => {
    const http = await startWithHttp(await fixture.node())
    const [host, port] = http.split(':')
    const sockets = Array.from({ length: 300 }, () => net.connect(Number(port), host).on('error', () => {}))
    sockets[0]!.write(Buffer.alloc(100_000, 7))
    await Promise.all(sockets.map((socket) => once(socket, 'connect')))
    expect((await httpRequest(http, '/livez')).status).toBe(200)
    for (const socket of sockets) socket.destroy()
  })
})

test('a node without its disk reserve is not ready, and reports that before other problems', () => {
  const stats = {
    diskFull: true,
    diskExhausted: true,
    longLeaderless: [2],
    catchingUp: [],
    lostFiles: [],
  } as unknown as StoreStats
  const readiness = (overrides: Partial<Parameters<typeof readinessOf>[0]>) =>
    readinessOf({ phase: 'running', isMember: true, stats, ...overrides })
  expect(readiness({})).toEqual({ ready: false, reason: 'disk full' })
  expect(readiness({ stats: { ...stats, diskExhausted: false, longLeaderless: [] } })).toEqual({ ready: true })
  expect(readiness({ phase: 'draining' })).toEqual({ ready: false, reason: 'draining' })
  expect(readiness({ phase: 'starting' })).toEqual({ ready: false, reason: 'starting' })
  expect(readiness({ stats: { ...stats, replicas: 0 } })).toEqual({ ready: false, reason: 'no replicas' })
  expect(readiness({ stats: null })).toEqual({ ready: false, reason: 'starting' })
})

describe('the metrics of a node', () => {
  describe('after five puts, a get and a failed put', () => {
    // The fixture of the other tests is cleared after each of them.
    const shared = new ServerFixture()
    let http: string
    let metrics: HttpResponse
    beforeAll(async () => {
      const node = await shared.node()
      http = await startWithHttp(node)
      await initCluster(node.client, {})
      const db = await shared.connect([node])
      for (let i = 0; i < 5; i++) await db.put(`k${i}`, i)
      await db.get('k1')
      await rejectionOf(db.put('k1', 2, { ifAbsent: true }))
      await vi.waitFor(async () => expect((await httpRequest(http, '/readyz')).status).toBe(200), WAIT)
      metrics = await httpRequest(http, '/metrics')
    })
    afterAll(() => shared.clear())

    test("are served in Prometheus's text format", () => {
      expect(metrics).toMatchObject({ status: 200, type: expect.stringContaining('text/plain; version=0.0.4') })
    })

    test.each([
      ['holdfast_requests_total{kind="write",code="OK"}', 5],
      ['holdfast_requests_total{kind="write",code="CONDITION_FAILED"}', 1],
      ['holdfast_requests_total{kind="get",code="OK"}', 1],
      ['holdfast_ready', 1],
      ['holdfast_replicas', 2],
      ['holdfast_leaders', 2],
      ['holdfast_ranges_without_leader', 0],
    ])('%s is %i', (sample, value) => {
      expect(sampleOf(metrics.body, sample)).toBe(value)
    })

    test.each([
      ['holdfast_client_connections', 0],
      ['holdfast_wal_size_bytes', 1_000_000],
      ['holdfast_loop_iteration_seconds_count', 10],
      ['holdfast_wal_fsync_seconds_count', 5],
      ['holdfast_wal_batch_bytes_sum', 5 * 4_096],
      ['holdfast_anonymous_memory_bytes', 1_000_000],
    ])('%s is above %i', (sample, value) => {
      expect(sampleOf(metrics.body, sample)).toBeGreaterThan(value)
    })

    // These are polled, because the node itself proposes commands from time to time.
    test.each(['pending_proposals', 'pending_reads', 'pending_disk_reads', 'client_requests_in_flight'])(
      'holdfast_%s returns to 0',
      async (queue) => {
        const length = async () => sampleOf((await httpRequest(http, '/metrics')).body, `holdfast_${queue}`)
        await expect.poll(length, { timeout: 60_000 }).toBe(0)
      },
    )
  })

  test('compute the store stats once per scrape', async () => {
    const stats = vi.fn(() =>
      storeStats({
        replicas: new ReplicaMap(),
        state: { scrub: {} },
        diskSpace: {},
        wal: {},
        snapshots: {},
        lostFiles: [],
        transactions: {},
      } as never),
    )
    const open = { store: { stats }, db: {}, peers: { stats: () => ({}) } } as never
    const gauges = nodeGauges({
      open,
      clients: null,
      peerServer: null,
      certificates: null,
      ready: () => ({ ready: true }),
    })
    for (const scrapes of [1, 2]) {
      for (const { sample } of Object.values(gauges)) sample()
      expect(stats).toHaveBeenCalledTimes(scrapes)
      await new Promise(setImmediate)
    }
  })

  test('of two nodes in one process are in separate registries', async () => {
    const nodes = await fixture.uninitializedNodes(2)
    await Promise.all(nodes.map((node) => node.stop()))
    const [one, other] = await Promise.all(nodes.map(startWithHttp))
    await initCluster(nodes[0]!.client, {})
    const leaders = async (http: string) => sampleOf((await httpRequest(http, '/metrics')).body, 'holdfast_leaders')
    await expect.poll(async () => (await leaders(one!)) + (await leaders(other!))).toBe(2)
  })

  test('include the process metrics, whose collectors start only once and leave globals alone', async () => {
    const first = await fixture.node()
    await startWithHttp(first)
    const observe = vi.spyOn(PerformanceObserver.prototype, 'observe')
    onTestFinished(() => observe.mockRestore())
    const http = await startWithHttp(await fixture.node())
    await first.stop()
    const { body } = await httpRequest(http, '/metrics')
    expect(sampleOf(body, 'process_resident_memory_bytes')).toBeGreaterThan(1_000_000)
    expect(observe).not.toHaveBeenCalled()
    expect(register.getMetricsAsArray()).toEqual([])
    expect([Request, Response]).toEqual(NATIVE_GLOBALS)
  })

  test('are exactly the ones explained in docs/reference/metrics.md', () => {
    const metrics = new NodeMetrics()
    new NodeMonitor({ metrics, isMember: () => false })
    const text = readFileSync(join(root, 'docs/reference/metrics.md'), 'utf8')
    const documented = [...text.matchAll(/^\| `(holdfast_(?!host_|runner_|backup_)\w+)`/gm)].map(([, name]) => name)
    expect(documented.toSorted()).toEqual([...metrics.names].sort())
  })
})

test("the HTTP port is limited to loopback like the others, and can't share their ports", async () => {
  const dataDir = join(await fixture.folder(), 'refused')
  const logger = console
  const options = { dataDir, listen: '127.0.0.1:1234', peerListen: '127.0.0.1:0', logger }
  const outside = await rejectionOf(startNode({ ...options, http: '0.0.0.0:7600' }))
  expect([outside.code, outside.message]).toEqual(['INVALID_ARGUMENT', expect.stringMatching(/^http 0\.0\.0\.0:7600/)])
  const shared = await rejectionOf(startNode({ ...options, http: '127.0.0.1:1234' }))
  expect([shared.code, shared.message]).toEqual(['INVALID_ARGUMENT', expect.stringContaining('they must differ')])
})
