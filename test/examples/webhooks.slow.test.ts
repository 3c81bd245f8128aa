// The template has its own tests of order and replay. These cover what it costs, and endpoints that misbehave.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { internet } from '../../examples/webhooks/internet.js'
import * as webhooks from '../../examples/webhooks/webhooks.js'
import { CommitBatcher } from '../../src/app/runtime/owner/commit-batcher.js'
import { Fence } from '../../src/app/runtime/owner/fence.js'
import { simulate } from '../../src/testing/index.js'
import { upTo } from '../app/runtime/entities/fixtures.js'

// The template reads this when it is loaded.
vi.hoisted(() => vi.stubEnv('ALLOWED_ADDRESSES', '127.0.0.1'))

describe('a delivery', () => {
  const ACCOUNTS = 10
  const RESPONSE_MS = 5

  /** Publishes events at a steady rate, and returns the commits and the writes to the store for each. */
  async function costsAt(eventsPerSecond: number, events: number) {
    const cluster = simulate({ seed: 1, nodes: 1 })
    const { clock } = cluster
    const post = vi
      .spyOn(internet, 'post')
      .mockImplementation(() => clock.sleep(RESPONSE_MS).then(() => ({ status: 200 })))
    const commits = vi.spyOn(CommitBatcher.prototype, 'addTransition')
    const writes = vi.spyOn(Fence.prototype, 'commit')
    onTestFinished(() => void vi.restoreAllMocks())
    return cluster.run(async () => {
      const host = await cluster.host({ name: 'webhooks', modules: [webhooks], checkReplay: false })
      const accounts = upTo(ACCOUNTS).map((n) => host.entity(webhooks.Account, `account-${n}`))
      const publish = async (count: number, gapMs: number) => {
        const calls: Promise<unknown>[] = []
        for (const n of upTo(count)) {
          calls.push(accounts[n % ACCOUNTS]!.publish('counted', n))
          await clock.sleep(gapMs)
        }
        await Promise.all(calls)
        await clock.sleep('1s')
      }
      for (const account of accounts) await account.addEndpoint('https://example.com/')
      // The first deliveries also claim shards.
      await publish(50, 1)
      for (const spy of [post, commits, writes]) spy.mockClear()
      await publish(events, 1_000 / eventsPerSecond)
      expect(post).toHaveBeenCalledTimes(events)
      return { commits: commits.mock.calls.length / events, writes: writes.mock.calls.length / events }
    })
  }

  it.each([
    { rate: 5, events: 30, writesMax: 4 },
    { rate: 200, events: 150, writesMax: 3.5 },
  ])(
    'takes five commits in at most $writesMax writes, at $rate events a second',
    async ({ rate, events, writesMax }) => {
      const { commits, writes } = await costsAt(rate, events)
      console.info(`at ${rate} events a second: ${commits.toFixed(1)} commits and ${writes.toFixed(1)} writes for each`)
      expect(commits).toBe(5)
      expect(writes).toBeLessThanOrEqual(writesMax)
    },
  )
})

describe('the login', () => {
  const KEY = 'k'.repeat(32)

  it.each([
    { mode: 'development', keys: undefined, key: '', account: 'acme' },
    { mode: 'development', keys: `globex=${KEY}`, key: '', account: null },
    { mode: 'development', keys: `globex=${KEY}`, key: KEY, account: 'globex' },
    { mode: 'production', keys: undefined, key: '', account: null },
  ])('in $mode with the keys $keys takes $key for $account', ({ mode, keys, key, account }) => {
    // The module reads the environment when it is loaded, so each case needs its own process.
    const script = `import { authenticate } from '${new URL('../../examples/webhooks/login.js', import.meta.url)}'
      const headers = { authorization: 'Bearer ${key}' }
      console.log(JSON.stringify(authenticate(new Request('http://localhost/', { headers }))))`
    const env = { NODE_ENV: mode, ...(keys && { API_KEYS: keys }) }
    const output = execFileSync(process.execPath, ['--input-type=module', '--eval', script], { env, encoding: 'utf8' })
    expect(JSON.parse(output)).toBe(account)
  })
})

describe('a request to an endpoint', () => {
  /** Posts to a server on this machine, and resolves once the request has ended and its connection is closed. */
  async function postTo(listener: RequestListener, signal = new AbortController().signal): Promise<number | string> {
    const server = createServer(listener).listen(0, '127.0.0.1')
    onTestFinished(() => void server.close())
    await once(server, 'listening')
    const closed = once(server, 'connection').then(([socket]) => new Promise((done) => socket.on('close', done)))
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
    const outcome = await internet.post(url, { headers: {}, body: '{}', signal }).then(({ status }) => status, String)
    await closed
    return outcome
  }

  it.each<[string, RequestListener, number | string]>([
    [
      'follows no redirect',
      (_, response) => response.writeHead(307, { location: '/', connection: 'close' }).end(),
      307,
    ],
    ['reads no endless body', (_, response) => response.writeHead(200).write('x'), 200],
    ['fails if the connection breaks', ({ socket }) => socket.destroy(), 'Error: the request failed with ECONNRESET'],
    [
      'fails if the endpoint switches protocols',
      ({ socket }) => socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n'),
      'Error: the endpoint closed the connection',
    ],
  ])('%s', async (_, listener, outcome) => {
    expect(await postTo(listener)).toBe(outcome)
  })

  it('ends when its step times out', async () => {
    const timeout = new AbortController()
    expect(await postTo(() => timeout.abort(), timeout.signal)).toBe('Error: the request failed with ABORT_ERR')
  })
})
