import { simulate } from 'holdfast-server/testing'
import { Webhook } from 'standardwebhooks'
import { afterEach, expect, it, vi } from 'vitest'
import { internet } from './internet.js'
import { listDeliveries, replay } from './log.js'
import * as webhooks from './webhooks.js'

afterEach(() => vi.restoreAllMocks())

/** Runs a test on virtual time. The account's one endpoint verifies each signature, and answers as `statusOf` says. */
async function withEndpoint(statusOf: (data: number) => number, test: (setup: Setup) => Promise<void>) {
  const cluster = simulate({ seed: 1, nodes: 1 })
  await cluster.run(async () => test(await setUp(cluster, statusOf)))
  await cluster.verify()
}

type Setup = Awaited<ReturnType<typeof setUp>>

async function setUp(cluster: ReturnType<typeof simulate>, statusOf: (data: number) => number) {
  const host = await cluster.host({ name: 'webhooks', modules: [webhooks] })
  const app = await cluster.app({ name: 'webhooks', timeout: '1m' })
  const account = app.entity(webhooks.Account, 'acme')
  const { secret } = await account.addEndpoint('https://example.com/webhooks')
  const accepted: number[] = []
  vi.spyOn(internet, 'post').mockImplementation(async (_url, { headers, body }) => {
    const { data } = new Webhook(secret).verify(body, headers) as { data: number }
    const status = statusOf(data)
    if (status === 200) accepted.push(data)
    return status
  })
  return { host, app, account, accepted, sleep: cluster.clock.sleep }
}

it('delivers a burst in order, although the endpoint is down at first and the host crashes', () => {
  let isUp = false
  return withEndpoint(
    () => (isUp ? 200 : 503),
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
    () => (isUp ? 200 : 503),
    async ({ app, account, sleep }) => {
      const [first] = await account.publish('counted', 0)
      for (let n = 1; n <= 25; n++) await account.publish('counted', n)
      await sleep('10s')
      const [top] = await listDeliveries(app, 'acme')
      expect(top).toMatchObject({ id: first, error: 'the endpoint answered 503' })

      isUp = true
      await replay(app, 'acme', first!)
      await sleep('5s')
      expect(await listDeliveries(app, 'acme')).not.toContainEqual(expect.objectContaining({ id: first }))
    },
  )
}, 60_000)

it('goes on after a failed delivery, which only its own account can replay', () => {
  const gone = new Set([1])
  return withEndpoint(
    (data) => (gone.has(data) ? 410 : 200),
    async ({ app, account, accepted, sleep }) => {
      for (const n of [0, 1, 2]) await account.publish('counted', n)
      await sleep('1s')
      const [failed] = await listDeliveries(app, 'acme', 'failed')
      expect(failed?.error).toContain('410 Gone')

      gone.clear()
      await expect(replay(app, 'globex', failed!.id)).rejects.toMatchObject({ code: 'NOT_FOUND' })
      await replay(app, 'acme', failed!.id)
      await sleep('1s')
      expect(accepted).toEqual([0, 2, 1])
    },
  )
}, 60_000)

it.each(['127.0.0.1', 'localhost', '169.254.169.254', '10.0.0.1', '[::1]', '[::ffff:127.0.0.1]', '0x7f.1', '0'])(
  'refuses to post to %s',
  async (host) => {
    const post = internet.post(`http://${host}/`, { headers: {}, body: '', signal: AbortSignal.timeout(5_000) })
    await expect(post).rejects.toThrow('the endpoint has no public address')
  },
)
