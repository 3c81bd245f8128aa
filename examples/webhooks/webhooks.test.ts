import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, Socket } from 'node:net'
import { simulate } from 'holdfast-server/testing'
import { Webhook } from 'standardwebhooks'
import { afterEach, expect, it, vi } from 'vitest'
import { type Answer, internet } from './internet.js'
import { listDeliveries, replay } from './log.js'
import * as webhooks from './webhooks.js'

const ENDPOINT = 'https://example.com/webhooks'

afterEach(() => vi.restoreAllMocks())

type AnswerOf = (data: number) => Answer

/** Runs a test on virtual time. The account's one endpoint verifies each signature, and answers as `answerOf` says. */
async function withEndpoint(answerOf: AnswerOf, test: (setup: Setup) => Promise<void>) {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => test(await setUp(cluster, answerOf)))
  await cluster.verify()
}

type Setup = Awaited<ReturnType<typeof setUp>>

async function setUp(cluster: ReturnType<typeof simulate>, answerOf: AnswerOf) {
  const host = await cluster.host({ name: 'webhooks', modules: [webhooks] })
  const app = await cluster.app({ name: 'webhooks', timeout: '1m' })
  const account = app.entity(webhooks.Account, 'acme')
  const { secret } = await account.addEndpoint(ENDPOINT)
  const accepted: number[] = []
  vi.spyOn(internet, 'post').mockImplementation(async (_url, { headers, body }) => {
    const { data } = new Webhook(secret).verify(body, headers) as { data: number }
    const answer = answerOf(data)
    if (answer.status === 200) accepted.push(data)
    return answer
  })
  const log = async () => (await listDeliveries(app, 'acme')).deliveries
  return { host, app, account, accepted, log, sleep: cluster.clock.sleep }
}

it('delivers a burst in order, although the endpoint is down at first and the host crashes', () => {
  let isUp = false
  return withEndpoint(
    () => ({ status: isUp ? 200 : 503 }),
    async ({ host, account, accepted, sleep }) => {
      const numbers = Array.from({ length: 20 }, (_, n) => n)
      await Promise.all(numbers.map((n) => account.publish('counted', n)))
      await sleep('10s')
      host.crash()
      await host.restart()
      isUp = true
      await sleep('30s')
      expect(accepted).toEqual(numbers)
    },
  )
}, 60_000)

it('lists the delivery that holds up a long queue first, until it succeeds', () => {
  let isUp = false
  return withEndpoint(
    () => ({ status: isUp ? 200 : 503 }),
    async ({ app, account, log, sleep }) => {
      const [first] = await account.publish('counted', 0)
      for (let n = 1; n <= 25; n++) await account.publish('counted', n)
      await sleep('10s')
      const [top] = await log()
      expect(top).toMatchObject({ id: first, error: 'the endpoint answered 503' })

      const newer = await listDeliveries(app, 'acme')
      const older = await listDeliveries(app, 'acme', { cursor: newer.cursor! })
      const ids = [...newer.deliveries, ...older.deliveries].map(({ id }) => id)
      expect({ rows: ids.length, distinct: new Set(ids).size }).toEqual({ rows: 26, distinct: 26 })
      expect(older.cursor).toBeNull()

      isUp = true
      await replay(app, 'acme', first!)
      await sleep('5s')
      expect(await log()).not.toContainEqual(expect.objectContaining({ id: first }))
    },
  )
}, 60_000)

it('disables an endpoint that has gone, and lets only its own account replay', () => {
  let status = 410
  return withEndpoint(
    () => ({ status }),
    async ({ app, account, accepted, log, sleep }) => {
      const [first] = await account.publish('counted', 0)
      await account.publish('counted', 1)
      await sleep('10s')
      expect(internet.post).toHaveBeenCalledOnce()
      const [skipped, failed] = (await listDeliveries(app, 'acme', { status: 'failed' })).deliveries
      expect(failed?.error).toContain('410 Gone')
      expect(skipped?.error).toBe('the endpoint is disabled')

      status = 503
      await account.addEndpoint(ENDPOINT)
      await account.publish('counted', 2)
      await expect(replay(app, 'globex', first!)).rejects.toMatchObject({ code: 'NOT_FOUND' })
      await sleep('1s')
      status = 200
      await replay(app, 'acme', first!)
      await sleep('10s')
      expect(accepted).toEqual([2, 0])
      const [replayed] = await log()
      expect(replayed).toMatchObject({ id: first, status: 'completed', failures: 1, publishedAt: failed!.publishedAt })
      expect(replayed!.attemptedAt! - replayed!.publishedAt).toBeGreaterThan(10_000)
    },
  )
}, 60_000)

it.each(['by itself', 'by hand'])(
  'logs both failures of a delivery that is then retried %s',
  { timeout: 60_000 },
  (how) => {
    const statuses = [500, 503, 200]
    return withEndpoint(
      () => ({ status: statuses.shift()! }),
      async ({ app, account, log, sleep }) => {
        const [id] = await account.publish('counted', 0)
        await sleep('10s')
        if (how === 'by hand') await replay(app, 'acme', id!)
        await sleep('20s')
        expect(await log()).toMatchObject([{ status: 'completed', failures: 2, error: 'the endpoint answered 503' }])
      },
    )
  },
)

it.each([
  { what: 'seconds', header: () => '600', seconds: 600 },
  { what: 'a date', header: () => new Date(Date.now() + 600_000).toUTCString(), seconds: 600 },
  { what: 'less than the backoff', header: () => '1', seconds: 5 },
  { what: 'years', header: () => '999999999', seconds: 24 * 3_600 },
  { what: 'nonsense', header: () => 'soon', seconds: 5 },
])('waits $seconds seconds after a Retry-After of $what', { timeout: 60_000 }, ({ header, seconds }) =>
  withEndpoint(
    () => ({ status: 429, retryAfter: header() }),
    async ({ account, log, sleep }) => {
      await account.publish('counted', 0)
      await sleep('2s')
      const [{ retryAt, attemptedAt } = {}] = await log()
      expect((retryAt! - attemptedAt!) / 1_000).toBeCloseTo(seconds, -0.5)
    },
  ),
)

const postTo = (host: string) =>
  internet.post(`http://${host}/`, { headers: {}, body: '', signal: AbortSignal.timeout(5_000) })

it.each(['127.0.0.1', '169.254.169.254', '10.0.0.1', '[::1]', '[::ffff:127.0.0.1]', '0x7f.1', '0'])(
  'refuses to post to %s',
  async (host) => {
    // Even if the check breaks, this test sends nothing.
    const connect = vi.spyOn(Socket.prototype, 'connect').mockImplementation(() => {
      throw new Error('connected')
    })
    await expect(postTo(host)).rejects.toThrow('the endpoint has no public address')
    expect(connect).not.toHaveBeenCalled()
  },
)

it('refuses to post to a name that resolves to this machine', async () => {
  await using server = createServer((_, response) => response.end()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await expect(postTo(`localhost:${port}`)).rejects.toThrow('the endpoint has no public address')
})
