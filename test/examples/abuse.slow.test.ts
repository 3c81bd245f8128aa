// One client attacks each template with hundreds of requests, and with made-up cookies, keys and ids. What it can make
// the app store or spend must be bounded, and a visitor from another address must then be served promptly.
// test/app/http/admission has the attacks on the server itself, which concern every app alike.
import type { AsyncLocalStorage } from 'node:async_hooks'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { TEMPLATES, type TemplateName } from '../../cli/new/templates.js'
import type { RunningApp } from '../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { openApp } from '../app/http/fixtures.js'
import { root } from '../conventions/project.js'
import { WAIT } from '../support/wait.js'
import { loadExample } from './access/load.js'

const REQUESTS = 300
/** Unharmed, each visit takes a second or two, and five in the arena. Behind an attacker's backlog it takes far longer. */
const PROMPTLY = { timeout: 12_000, interval: 100 }
const KEYS = { eve: 'e'.repeat(32), ann: 'a'.repeat(32) }

let cluster: LocalCluster
let folder: string
let appsOpened = 0

beforeAll(async () => {
  folder = mkdtempSync(join(root, 'dist/examples-'))
  cluster = await startLocalCluster({ nodes: 1 })
  return async () => {
    await cluster.stop()
    rmSync(folder, { recursive: true })
  }
})

/** A client behind the app's proxy. It keeps its cookie. */
class Client {
  readonly #url: string
  readonly headers: Record<string, string>
  /** How many requests a busy host has refused. */
  shed = 0

  constructor(url: string, forwardedFor: string, headers: Record<string, string>) {
    this.#url = url
    this.headers = { 'content-type': 'application/json', 'x-forwarded-for': forwardedFor, ...headers }
  }

  async send(method: 'GET' | 'POST', path: string, body?: unknown) {
    const sent = typeof body === 'object' ? JSON.stringify(body) : ((body as string | undefined) ?? null)
    const response = await fetch(this.#url + path, { method, headers: this.headers, body: sent })
    const cookie = response.headers.get('set-cookie')?.split(';')[0]
    if (cookie !== undefined) this.headers.cookie = cookie
    const text = await response.text()
    const isJson = text !== '' && response.headers.get('content-type')?.includes('json')
    const value = isJson ? JSON.parse(text) : undefined
    if (response.status === 503 && value?.code === 'OVERLOADED') this.shed++
    return { ok: response.ok, text, value }
  }

  /** Returns whether the request was accepted. */
  async tries(path: string, body?: unknown): Promise<boolean> {
    return (await this.send('POST', path, body)).ok
  }

  async expectOk(method: 'GET' | 'POST', path: string, body?: unknown) {
    const { ok, text, value } = await this.send(method, path, body)
    expect(ok, `${path}: ${text}`).toBe(true)
    return value
  }
}

interface Site {
  readonly app: RunningApp
  /** Each of the attacker's clients has another address in one IPv6 /64, and claims to forward for somebody else. */
  attacker(headers?: Record<string, string>): Client
  honest(headers?: Record<string, string>): Client
  /** How many of the attacker's requests a busy host has refused. */
  shed(): number
}

/** The auction's sessions need Better Auth, which limits sign-ups by itself. Here a cookie names the user instead. */
const userInCookie = ({ headers }: Request) => headers.get('cookie')

async function open(template: TemplateName): Promise<Site> {
  appsOpened++
  const network = `2001:db8:${appsOpened}`
  const name = `site-${appsOpened}`
  vi.stubEnv('API_KEYS', `eve=${KEYS.eve},ann=${KEYS.ann}`)
  vi.stubEnv('ALLOWED_ADDRESSES', '127.0.0.1')
  vi.stubEnv('BETTER_AUTH_SECRET', 'unused')
  const entry = join(TEMPLATES[template].folder, TEMPLATES[template].entry)
  const { exported, config } = await loadExample(entry, { db: cluster.db, folder: join(folder, name) })
  const { migrate, expose, authenticate, fetch, basePath, clientLimits } = config!
  await migrate?.(cluster.db)
  const app = await openApp(cluster, {
    ...{ name, modules: exported, expose, fetch, basePath, clientLimits },
    authenticate: template === 'auction' ? userInCookie : authenticate,
    trustedProxies: ['127.0.0.1'],
    http: '127.0.0.1:0',
    shutdownGracePeriod: 0,
  })
  onTestFinished(() => app.close())
  const url = new URL(app.url!).origin
  const attackers: Client[] = []
  return {
    app,
    attacker(headers = {}) {
      const n = attackers.length + 1
      const address = n % 2 === 0 ? `${network}::${n}` : `${network}:0:${n}:0:0:1`
      const client = new Client(url, `10.0.0.${n % 250}, ${address}`, headers)
      attackers.push(client)
      return client
    },
    honest: (headers = {}) => new Client(url, `${network}:1::1`, headers),
    shed: () => attackers.reduce((sum, client) => sum + client.shed, 0),
  }
}

/** Makes the attempts, ten at a time, and returns how many have succeeded. */
async function flood(attempt: (n: number) => Promise<boolean>): Promise<number> {
  const numbers = Array.from({ length: REQUESTS }, (_, n) => n).values()
  let accepted = 0
  const work = async () => {
    for (const n of numbers) if (await attempt(n)) accepted++
  }
  await Promise.all(Array.from({ length: 10 }, work))
  return accepted
}

const conversationOf = (user: string) => `/conversation/${encodeURIComponent(user)}`
const bearer = (key: string) => ({ authorization: `Bearer ${key}` })
/** The shop allows only letters in a name. */
const newName = () =>
  randomUUID()
    .slice(0, 13)
    .replace(/[\d-]/g, (digit) => 'ghijklmnop'[Number(digit)] ?? '')
const signUpOf = (name: string) => ({ name, email: `${name}@example.com`, password: 'desk-goods' })
const orderOf = (customer: string, sku: string, quantity = 1) => ({
  customer,
  address: 'Leeds',
  lines: [{ sku, quantity }],
})

/** Starts a receiver of webhooks, and returns its URL and the requests that it has got. */
async function startReceiver(behaviour: 'answers' | 'hangs') {
  const received: unknown[] = []
  const server = createServer((request, response) => {
    received.push(request.headers['webhook-id'])
    if (behaviour === 'answers') response.end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, received }
}

/** Returns a function that calls the auction's server action, as Next.js would for a client. */
async function loadSell({ app }: Site) {
  vi.stubEnv('HOLDFAST_URL', app.url!)
  vi.stubGlobal('holdfastApp', Promise.resolve(app))
  onTestFinished(() => void vi.unstubAllGlobals())
  const options = { db: cluster.db, folder: join(folder, randomUUID()) }
  const { module } = await loadExample('examples/auction/app/actions.ts', options)
  const requests: AsyncLocalStorage<Headers> = Reflect.get(globalThis, Symbol.for('holdfast.test.nextRequests'))
  const form = new FormData()
  form.set('title', 'Lamp')
  form.set('seconds', '60')
  const sell = module.sell as (previous: string, form: FormData) => Promise<string | undefined>
  return async (client: Client) => {
    const problem = await requests.run(new Headers(client.headers), sell, '', form)
    if (problem) throw new Error(problem)
  }
}

/** Lets the user win an auction, and returns its path. */
async function winAuction({ app }: Site, user: string): Promise<string> {
  const id = `${randomUUID()}@${user.split('@')[1]}`
  const auction = app.entity('auction', id)
  await auction.open!('Lamp', 2)
  await auction.as(user).bid!(5)
  await expect.poll(() => auction.query('page'), WAIT).toMatchObject({ status: 'won' })
  return `/auction/${encodeURIComponent(id)}`
}

/** What a new visitor does in each template. */
const VISITS = {
  async minimal(site) {
    const before = await site.honest().expectOk('GET', '/counter/clicks/count')
    expect(await site.honest().expectOk('POST', '/counter/clicks/add', [1])).toBeGreaterThan(before)
  },
  async agent(site) {
    const ann = site.honest()
    const { user } = await ann.expectOk('POST', '/login')
    await ann.expectOk('POST', `${conversationOf(user)}/say`, ['Hello'])
    const chat = () => ann.expectOk('GET', `${conversationOf(user)}/chat`)
    await expect.poll(chat, PROMPTLY).toMatchObject({ turns: [[{ role: 'user' }, { role: 'assistant' }]] })
  },
  async arena(site) {
    const ann = site.honest()
    await ann.expectOk('POST', '/login', 'Ann')
    await ann.expectOk('POST', '/lobby/main/play', [])
    await expect
      .poll(() => ann.expectOk('GET', '/lobby/main/seat'), PROMPTLY)
      .toMatchObject({ match: expect.any(String) })
  },
  async shop(site) {
    const ann = site.honest()
    const name = newName()
    await ann.expectOk('POST', '/api/customers', signUpOf(name))
    await ann.expectOk('POST', '/api/-/runs/checkout', orderOf(name, 'mug'))
    await expect.poll(async () => (await ann.send('GET', '/api/orders')).text, PROMPTLY).toContain('"ready"')
  },
  async webhooks(site) {
    const { url, received } = await startReceiver('answers')
    const ann = site.honest(bearer(KEYS.ann))
    await ann.expectOk('POST', '/account/ann/addEndpoint', [url])
    const ids = await ann.expectOk('POST', '/account/ann/publish', ['paid', {}])
    await expect.poll(() => received, { ...PROMPTLY, timeout: 8_000 }).toEqual(ids)
  },
  async auction(site) {
    const ann = site.honest({ cookie: 'ann-1@acme' })
    const sell = await loadSell(site)
    await sell(ann)
    const auction = await winAuction(site, 'ann-1@acme')
    await ann.expectOk('POST', `${auction}/pay`, ['test-valid'])
    await expect.poll(() => ann.expectOk('GET', `${auction}/page`), PROMPTLY).toMatchObject({ status: 'paid' })
  },
} satisfies Partial<Record<TemplateName, (site: Site) => Promise<void>>>

interface Attack {
  readonly template: keyof typeof VISITS
  readonly what: string
  /** How many of the attempts succeed on a host that keeps up. Honest visitors who share an address get as many. */
  readonly accepted: number
  run(site: Site): Promise<number>
}

const ATTACKS: Attack[] = [
  {
    template: 'minimal',
    what: 'counters with made-up ids',
    accepted: 0,
    run: (site) => flood((n) => site.attacker().tries(`/counter/made-up-${n}/add`, [1])),
  },
  {
    template: 'minimal',
    what: 'amounts after which adding one changes nothing',
    accepted: 0,
    run: (site) => flood(() => site.attacker().tries('/counter/clicks/add', [Number.MAX_SAFE_INTEGER])),
  },
  {
    template: 'agent',
    what: 'questions with made-up cookies',
    accepted: 100,
    run: (site) =>
      flood(async () => {
        const eve = site.attacker({ cookie: `agent=${randomUUID()}` })
        const { ok, value } = await eve.send('POST', '/login')
        return ok && eve.tries(`${conversationOf(value.user)}/say`, ['Hello'])
      }),
  },
  {
    template: 'agent',
    what: 'questions under made-up names',
    accepted: 0,
    run: (site) =>
      flood((n) => {
        const user = `eve@tenant-${n}`
        return site.attacker({ cookie: `agent=${user}` }).tries(`${conversationOf(user)}/say?user=${user}`, ['Hello'])
      }),
  },
  {
    template: 'arena',
    what: 'guests who all want to play',
    accepted: 200,
    run: (site) =>
      flood(async () => {
        const eve = site.attacker()
        return (await eve.tries('/login', 'Eve')) && eve.tries('/lobby/main/play', [])
      }),
  },
  {
    template: 'arena',
    what: 'players with made-up cookies',
    accepted: 0,
    run: (site) => flood(() => site.attacker({ cookie: `arena=${randomUUID()}` }).tries('/lobby/main/play', [])),
  },
  {
    template: 'shop',
    what: 'sign-ups',
    accepted: 30,
    run: (site) => flood(() => site.attacker().tries('/api/customers', signUpOf(newName()))),
  },
  {
    template: 'shop',
    what: 'checkouts that cannot be paid, with and without a cart',
    accepted: 60,
    async run(site) {
      const customers = await Promise.all(
        Array.from({ length: 10 }, async () => {
          const name = newName()
          const eve = site.attacker()
          await eve.expectOk('POST', '/api/customers', signUpOf(name))
          await eve.expectOk('POST', `/api/cart/${name}/setQuantity`, ['lamp', 1])
          return { name, eve }
        }),
      )
      // Each full cart is checked out once, half before and half after the quota has run out.
      return flood((n) => {
        const { name, eve } = customers[n % 10]!
        const usesCart = n < 5 || n >= REQUESTS - 5
        if (usesCart) return eve.tries(`/api/cart/${name}/checkOut`, ['Leeds'])
        return eve.tries('/api/-/runs/checkout', orderOf(name, 'lamp'))
      })
    },
  },
  {
    template: 'shop',
    what: 'sign-ups whose welcome credit buys all mugs',
    accepted: 4,
    async run(site) {
      const buying = Array.from({ length: 4 }, async () => {
        const customer = newName()
        const eve = site.attacker()
        await eve.expectOk('POST', '/api/customers', signUpOf(customer))
        const { id } = await eve.expectOk('POST', '/api/-/runs/checkout', orderOf(customer, 'mug', 5))
        const run = site.app.getRun('checkout', id)
        await run.signal('confirm', { acceptTerms: true })
        await run.result()
      })
      const bought = await Promise.all(buying)
      await expect.poll(() => site.app.entity('stock', 'mug').query('available'), PROMPTLY).toBe(20)
      return bought.length
    },
  },
  {
    template: 'webhooks',
    what: 'endpoints with made-up keys',
    accepted: 0,
    run: (site) =>
      flood((n) => site.attacker(bearer(randomUUID())).tries(`/account/eve${n}/addEndpoint`, ['http://127.0.0.1:1'])),
  },
  {
    template: 'webhooks',
    what: 'endpoints that hang, and are replaced while they do',
    accepted: 30,
    async run(site) {
      const { url, received } = await startReceiver('hangs')
      const eve = site.attacker(bearer(KEYS.eve))
      let accepted = 0
      for (let round = 0; round < REQUESTS / 10; round++) {
        const adding = Array.from({ length: 10 }, (_, n) =>
          eve.send('POST', '/account/eve/addEndpoint', [`${url}?${n}`]),
        )
        const added = (await Promise.all(adding)).filter(({ ok }) => ok)
        accepted += added.length
        await eve.expectOk('POST', '/account/eve/publish', ['paid', {}])
        await vi.waitUntil(() => received.length >= accepted, WAIT)
        await Promise.all(added.map(({ value }) => eve.expectOk('POST', '/account/eve/removeEndpoint', [value.id])))
      }
      return accepted
    },
  },
  {
    template: 'auction',
    what: 'auctions of many users',
    accepted: 100,
    async run(site) {
      const sell = await loadSell(site)
      const isOpened = (n: number) =>
        sell(site.attacker({ cookie: `eve-${n}@market${n}` })).then(
          () => true,
          () => false,
        )
      return flood(isOpened)
    },
  },
  {
    template: 'auction',
    what: 'payments with cards that are declined',
    accepted: 100,
    async run(site) {
      const winning = Array.from({ length: REQUESTS / 2 }, () => winAuction(site, 'eve-1@evil'))
      const auctions = await Promise.all(winning)
      const eve = site.attacker({ cookie: 'eve-1@evil' })
      return flood((n) => eve.tries(`${auctions[n % auctions.length]}/pay`, ['stolen']))
    },
  },
]

it.for(ATTACKS.map((attack) => [attack.template, attack.what, attack] as const))(
  'the template %s withstands %s',
  async ([template, , { run, accepted }]) => {
    const site = await open(template)
    const succeeded = await run(site)
    expect.soft(succeeded).toBeLessThanOrEqual(accepted)
    // On a slow machine, the host can shed a request that its access rule has already charged to the quota.
    expect.soft(succeeded + site.shed()).toBeGreaterThanOrEqual(accepted)
    await VISITS[template](site)
  },
)
