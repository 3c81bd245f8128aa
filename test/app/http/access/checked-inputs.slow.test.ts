// No later schema may make more of an input than the access rule has seen.
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { type AccessRule, expose, graph, type RunningApp, workflow } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { openApp, post } from '../fixtures.js'

const Payment = z.object({ cents: z.number() })
const WithBonus = Payment.extend({ bonus: z.number().optional() })
const refuseBonus: AccessRule = ({ input }) => Object(input).bonus === undefined
const POLL = { timeout: 20_000 }

let cluster: LocalCluster
let apps = 0
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
})
afterAll(() => cluster.stop())

function payoutOf(input: z.ZodType) {
  const signals = { go: z.undefined(), unread: z.undefined() }
  return workflow('payout', { shards: 1, input, signals }, async (ctx, payment) => {
    await ctx.waitForSignal('go')
    return payment
  })
}

/** One app, whose only host is replaced by each deploy. */
class Shop {
  host!: RunningApp
  readonly #name: string
  readonly #authorize: AccessRule

  constructor(authorize: AccessRule = refuseBonus) {
    this.#authorize = authorize
    apps++
    this.#name = `shop-${apps}`
    onTestFinished(() => this.host.close())
  }

  get run() {
    return this.host.getRun('payout', 'a')
  }

  /** Call it before the first deploy. The runs of such an app store their inputs as they were sent. */
  async keepFormat9(): Promise<this> {
    await cluster.db.put(keys.format(this.#name), 9, { codec: 'msgpack' })
    return this
  }

  async deploy(module: object): Promise<void> {
    await this.host?.close()
    this.host = await openApp(cluster, { name: this.#name, modules: [module] })
  }

  /** Starts the run through a server whose schema strips the bonus. */
  async start(input: object, signal?: 'unread'): Promise<string> {
    const exposed = expose(payoutOf(Payment), {
      operations: ['start'],
      signals: ['unread'],
      reuseId: 'ifEnded',
      authorize: this.#authorize,
      authorizeId: () => true,
    })
    const api = this.host.httpHandler({ authenticate: () => 'ann', expose: [exposed] })
    const url = 'http://localhost/-/runs/payout/a'
    const request = signal
      ? new Request(`${url}/signal-with-start/${signal}`, post({ input }))
      : new Request(url, { ...post(input), method: 'PUT' })
    return (await api.fetch(request)).text()
  }
}

/** Each has a later schema parse the input, and returns whether the run was kept from getting it. */
const PLACES: Record<string, (shop: Shop, input: object, later: z.ZodType) => Promise<boolean>> = {
  async 'a start on a newer host'(shop, input, later) {
    await shop.deploy(payoutOf(later))
    return (await shop.start(input)).includes('UNAVAILABLE')
  },
  async 'a restart'(shop, input, later) {
    await shop.deploy(payoutOf(Payment))
    await shop.start(input)
    await shop.run.cancel()
    await shop.run.result().catch(() => {})
    await shop.deploy(payoutOf(later))
    return (await shop.run.restart({ force: true }).catch(({ code }) => code)) === 'VERSION_CHANGED'
  },
  async 'a successor'(shop, input, later) {
    await shop.deploy(payoutOf(Payment))
    await shop.start({ cents: 0 })
    await shop.start(input, 'unread')
    await shop.deploy(payoutOf(later))
    await shop.run.signal('go')
    const isRefused = async () => JSON.stringify(await shop.run.history()).includes('access rule')
    const hasSuccessor = async () => Object((await shop.run.describe()).input).cents !== 0
    await expect.poll(async () => (await isRefused()) || hasSuccessor(), POLL).toBe(true)
    return isRefused()
  },
}

describe.each(Object.entries(PLACES))('%s', (place, isRefused) => {
  const isFirstParse = place === 'a start on a newer host'
  const shopThatParses = async () => (isFirstParse ? new Shop() : new Shop().keepFormat9())

  it('does not get a field that was hidden from the rule', async () => {
    expect(await isRefused(await shopThatParses(), { cents: 1, bonus: 1_000 }, WithBonus)).toBe(true)
  })

  it('does not get a field that the gateway has dropped, although no rule has read the input', async () => {
    const shop = new Shop('everybody')
    expect(await isRefused(shop, { cents: 1, bonus: 1_000 }, WithBonus)).toBe(isFirstParse)
    if (isFirstParse) return
    await shop.run.signal('go')
    expect(await shop.run.result()).toEqual({ cents: 1 })
  })

  it('gets a new default, if the rule has seen all that was sent', async () => {
    const shop = await shopThatParses()
    await isRefused(shop, { cents: 1 }, Payment.extend({ isGift: z.boolean().default(false) }))
    await shop.run.signal('go')
    expect(await shop.run.result()).toEqual({ cents: 1, isGift: false })
  })

  it('gets an input that both schemas parse alike', async () => {
    const shop = await shopThatParses()
    expect(await isRefused(shop, { cents: 1, unknown: true }, WithBonus)).toBe(false)
    await shop.run.signal('go')
    expect(await shop.run.result()).toEqual({ cents: 1 })
  })
})

it('lets a rule read the input of a graph that cannot be stored', async () => {
  const format = (cents: bigint) => `${cents} cents`
  const input = z.number().transform((cents) => ({ cents: BigInt(cents), format }))
  const price = graph('price', { shards: 1, input }, (_, amount) => amount.format(amount.cents))
  const shop = new Shop()
  await shop.deploy(price)
  const exposed = expose(price, { operations: ['start', 'result'], authorize: refuseBonus })
  const api = shop.host.httpHandler({ authenticate: () => 'ann', expose: [exposed] })
  const response = await api.fetch(new Request('http://localhost/-/runs/price?wait=20s', post(5)))
  expect(await response.text()).toContain('5 cents')
})
