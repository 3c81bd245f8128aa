import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'

let cluster: LocalCluster
const started: ChildProcess[] = []
beforeAll(async () => {
  cluster = await startLocalCluster()
})
afterAll(async () => {
  for (const each of started) each.kill('SIGKILL')
  await cluster.stop()
})

/** Runs an example like a user, and waits for its output. */
function start(name: string) {
  const example = spawn(process.execPath, [fileURLToPath(new URL(`../../docs/snippets/${name}.js`, import.meta.url))], {
    env: { ...process.env, HOLDFAST_ENDPOINTS: cluster.endpoints.join() },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  started.push(example)
  const lines = createInterface({ input: example.stdout })
  return {
    lines: lines[Symbol.asyncIterator](),
    end: async (): Promise<number | null> => {
      // Twice, as npm forwards the signal too.
      for (const signal of ['SIGINT', 'SIGINT'] as const) example.kill(signal)
      return ((await once(example, 'exit')) as [number | null])[0]
    },
  }
}

interface HttpResult {
  readonly status: number
  readonly body: string
  readonly cookie: string
}

/** Starts an example that serves HTTP. */
async function startService(name: string) {
  const { lines, end } = start(name)
  const { value: url } = (await lines.next()) as { value: string }
  const request = async (method: string, path: string, options: RequestInit = {}): Promise<HttpResult> => {
    const response = await fetch(`${url}/${path}`, { method, ...options })
    return { status: response.status, body: await response.text(), cookie: response.headers.get('set-cookie') ?? '' }
  }
  return { request, end }
}

describe('the examples', () => {
  it.each([
    ['first', ["[ 'user', 42, 'cart' ] { items: [ 'book' ] }", 'hello 1']],
    ['conditions', ['order 1']],
    ['buckets', ['the report has 2600000 characters', 'found script', 'found report,2026']],
    ['locks', ['expires in 30 minutes', 'allowed', 'the leader is 10.0.0.7:8080', 'no longer the leader']],
    ['tables', ['refused by byEmail', '31', 'ann@example.com']],
    ['transactions', ['ann has 70', 'the total is 100', "[ 'account', 'bob' ] null", 'deleted 2 accounts']],
    ['entities/first', ['2', 'NOT_POSITIVE', '2']],
    ['entities/watching', ["1 [ [ 'added', 5 ] ]", '1 5', '2 6', '{ revision: 1, state: { count: 5 } }']],
    ['workflows/first', ['8']],
    ['workflows/graph', ['8']],
    ['changes', ["Map(1) { 'price/pen' => 3 }", 'price/ink has changed']],
  ])('%s', async (name, expected) => {
    const { lines } = start(name)
    const shown: string[] = []
    for (let line = await lines.next(); line.done !== true; line = await lines.next()) shown.push(line.value)
    expect(shown).toEqual(expected)
  })

  it('print their leading comment for --help', async () => {
    const run = fileURLToPath(new URL('../../docs/snippets/run.js', import.meta.url))
    const { stdout } = await promisify(execFile)(process.execPath, [run, 'cart', '--help'])
    expect(stdout).toMatch(/^Shopping carts\. .*\ncontents\.\n$/)
  })

  it('counter', async () => {
    const { request, end } = await startService('counter')
    const counted = await Promise.all(Array.from({ length: 20 }, () => request('POST', 'home')))
    expect(counted.map(({ body }) => Number(body)).sort((a, b) => a - b)).toEqual(counted.map((_, at) => at + 1))
    expect(await request('GET', 'home')).toMatchObject({ status: 200, body: '20' })
    expect(await request('GET', 'other')).toMatchObject({ status: 200, body: '0' })
    expect(await end()).toBe(0)
  })

  it('entities/host', async () => {
    const { request, end } = await startService('entities/host')
    expect(await request('POST', 'counter/page/add', { body: '[3]' })).toMatchObject({
      status: 200,
      body: expect.stringMatching(/^3\s*$/),
    })
    await end()
  })

  it('cart', async () => {
    const { request, end } = await startService('cart')
    await Promise.all(['apple/2', 'apple/3', 'pear'].map((what) => request('POST', `ann/${what}`)))
    expect(JSON.parse((await request('GET', 'ann')).body)).toEqual({ apple: 5, pear: 1 })
    expect(JSON.parse((await request('POST', 'ann/order')).body)).toEqual({ apple: 5, pear: 1 })
    expect(await request('GET', 'ann')).toMatchObject({ status: 200, body: '{}' })
    expect(await request('POST', 'ann/apple/some')).toMatchObject({ status: 400 })
    expect(await request('GET', '%zz')).toMatchObject({ status: 400 })
    expect(await end()).toBe(0)
  })

  describe('sessions', () => {
    let service: Awaited<ReturnType<typeof startService>>
    beforeAll(async () => {
      service = await startService('sessions')
    })
    afterAll(async () => expect(await service.end()).toBe(0))

    async function logIn(user: string) {
      const { cookie } = await service.request('POST', 'login', { body: user })
      return { init: { headers: { cookie } }, key: ['session', /=([\w-]+)/.exec(cookie)![1]!] }
    }

    it('rejects a request without a session', async () => {
      expect(await service.request('GET', '')).toMatchObject({ status: 401 })
    })

    it('knows a user from login to logout', async () => {
      const { init } = await logIn('ann')
      expect(await service.request('GET', '', init)).toMatchObject({ status: 200, body: 'hello ann' })
      expect(await service.request('POST', 'logout', init)).toMatchObject({ status: 200, body: 'goodbye ann' })
      expect(await service.request('GET', '', init)).toMatchObject({ status: 401 })
    })

    it('keeps a session for an hour after its last use', async () => {
      const { init, key } = await logIn('bob')
      const hoursLeft = async () => ((await cluster.db.getEntry(key))!.expiresAt! - Date.now()) / 3_600_000
      expect(await hoursLeft()).toBeCloseTo(1, 1)
      await cluster.db.put(key, 'bob', { ttl: '10m' })
      expect(await service.request('GET', '', init)).toMatchObject({ body: 'hello bob' })
      expect(await hoursLeft()).toBeCloseTo(1, 1)
    })

    it('rejects a session that has expired', async () => {
      const { init, key } = await logIn('bob')
      await cluster.db.put(key, 'bob', { ttl: 1 })
      await expect.poll(() => cluster.db.get(key), { timeout: 60_000 }).toBeUndefined()
      expect(await service.request('GET', '', init)).toMatchObject({ status: 401 })
    })

    it('allows ten of twelve simultaneous logins', async () => {
      await cluster.db.deleteRange({ prefix: ['logins'] })
      const logins = await Promise.all(
        Array.from({ length: 12 }, () => service.request('POST', 'login', { body: 'eve' })),
      )
      expect(logins.map(({ status }) => status).filter((status) => status !== 200)).toEqual([429, 429])
    })
  })
})
