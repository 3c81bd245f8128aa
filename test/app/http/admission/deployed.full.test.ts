// Each template, deployed unchanged, under a bounded set of attacks. Visitors use different addresses of loopback.

import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, readFileSync } from 'node:fs'
import { connect as connectTcp } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { TEMPLATES, type TemplateName } from '../../../../cli/new/templates.js'
import { createServer } from '../../../../examples/shop/server.js'
import { proxyPreamble } from '../../../../src/app/http/admission/connections.js'
import { createApp } from '../../../../src/app/index.js'
import { connect } from '../../../../src/client/index.js'
import { silentLogger } from '../../../../src/common/base/ports.js'
import { readAppStatus } from '../../../../src/platform/deploy/status.js'
import { startRunnerService } from '../../../../src/platform/runner/node/service.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { CliHarness } from '../../../cli/harness.js'
import { root } from '../../../conventions/project.js'
import { ProjectFolder } from '../../../support/project-folder.js'
import { upTo } from '../../runtime/entities/fixtures.js'
import { type Answer, pathOf, type Target, TRANSPORTS, Visitor } from './visitor.js'

/** Only Linux answers on all of 127.0.0.0/8. */
const hasAddresses = process.platform === 'linux'
/** The template webhooks admits no guests. test/packages/chat.full.test.ts attacks chat, whose packages the checkout lacks. */
type OpenTemplate = Exclude<TemplateName, 'webhooks' | 'chat'>
const NAMES = Object.keys(TEMPLATES).filter((name) => name !== 'webhooks' && name !== 'chat') as OpenTemplate[]
/** The shop runs a Fastify server of its own, which has no sockets, and accepts its own connections. */
const WITH_GATEWAY: TemplateName[] = NAMES.filter((name) => name !== 'shop')
/** Generous, because the attacker shares the honest visitor's process, and the server's cores. */
const VISIT_MS_MAX = 8_000
const MANY_OBJECTS = `[[${'{},'.repeat(690_000)}{}]]`

let cluster: LocalCluster
let runner: Awaited<ReturnType<typeof startRunnerService>>
let visitors = 1

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  const options = { apps: null, listen: '127.0.0.1', insecure: false, memoryMb: 8_192, spares: 0, logger: silentLogger }
  const http = new Map([...NAMES, 'games', 'fragile'].map((name) => [name, 0]))
  runner = await startRunnerService(cluster.db, { ...options, http })
})
afterAll(async () => {
  await runner.close(0)
  await cluster.stop()
})

async function cli(line: string): Promise<string> {
  const { exit, out, err } = await new CliHarness(connect).run([...line.split(' '), '-e', cluster.endpoints.join()])
  expect(exit, err).toBe(0)
  return out
}

const deploy = (file: string, app: string) => cli(`deploy ${file} --app ${app} --min-healthy-time 0 --timeout 2m`)
const statusOf = async (app: string) => (await readAppStatus(cluster.db, app, Date.now()))!

/** The checkout lacks Better Auth, so this installs it into a copy of the backend. */
async function deployAuction(): Promise<void> {
  const source = join(root, TEMPLATES.auction.folder)
  const { dependencies } = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8'))
  const packages = ['better-auth', 'zod'].map((name) => `${name}@${dependencies[name]}`)
  const project = new ProjectFolder()
  try {
    for (const folder of ['backend', 'lib'])
      cpSync(join(source, folder), join(project.path, folder), { recursive: true })
    project.write('package.json', JSON.stringify({ type: 'module' }))
    await promisify(execFile)('npm', ['install', '--ignore-scripts', '--no-audit', ...packages], { cwd: project.path })
    await cli(`env set auction BETTER_AUTH_SECRET=${randomUUID()}`)
    await deploy(join(project.path, TEMPLATES.auction.entry), 'auction')
  } finally {
    project.remove()
  }
}

/** How a template's page uses its app. */
interface Site {
  readonly login?: (name: string) => [path: string, body: string]
  /** Does for a new visitor what a web framework would do beside the app. */
  readonly prepare?: (name: string) => Promise<unknown>
  readonly view: (user: string) => Target
  readonly command: (user: string) => Target
  /** A rejection by the entity itself, which also shows that the visitor is served. */
  readonly rejection?: string
}

const SITES: Record<OpenTemplate, Site> = {
  minimal: {
    view: () => ({ type: 'counter', id: 'clicks', name: 'count' }),
    command: () => ({ type: 'counter', id: 'clicks', name: 'add', args: '[1]' }),
  },
  agent: {
    login: () => ['/login', ''],
    view: (id) => ({ type: 'conversation', id, name: 'chat' }),
    command: (id) => ({ type: 'conversation', id, name: 'say', args: '["The lamp in order 1042 arrived broken."]' }),
    rejection: 'BUSY',
  },
  arena: {
    login: (name) => ['/login', name],
    view: () => ({ type: 'lobby', id: 'main', name: 'hall' }),
    command: () => ({ type: 'lobby', id: 'main', name: 'cancel' }),
  },
  shop: {
    login: (name) => ['/customers', JSON.stringify({ name, email: `${name}@example.com`, password: 'desk-goods' })],
    view: (id) => ({ type: 'cart', id, name: 'contents' }),
    command: (id) => ({ type: 'cart', id, name: 'setQuantity', args: '["mug", 1]' }),
  },
  auction: {
    login: (name) => [
      '/api/auth/sign-up/email',
      JSON.stringify({ name, market: name, email: `${name}@example.com`, password: 'going-going-gone' }),
    ],
    prepare: (market) => cli(`entity call auction/lamp@${market} open "Lamp" 3600 --app auction --timeout 1m`),
    view: (market) => ({ type: 'auction', id: `lamp@${market}`, name: 'page' }),
    command: (market) => ({ type: 'auction', id: `lamp@${market}`, name: 'bid', args: '[1]' }),
    rejection: 'TOO_LOW',
  },
}

/** Logs a new visitor in, by default from an address of its own. */
async function arrive(url: string, site: Site, address?: string) {
  visitors++
  const localAddress = address ?? `127.1.${Math.floor(visitors / 250)}.${1 + (visitors % 250)}`
  // The shop allows only letters in a name.
  const name = `guest${visitors}`.replace(/\d/g, (digit) => 'abcdefghij'[Number(digit)]!)
  const response = site.login && (await new Visitor(url, { localAddress }).send('POST', ...site.login(name)))
  const cookie = response?.headers['set-cookie']?.[0]?.split(';')[0] ?? ''
  const body = (response?.statusCode === 200 ? await json(response) : {}) as { user?: unknown }
  const user = typeof body.user === 'string' ? body.user : name
  await site.prepare?.(name)
  return {
    localAddress,
    visitor: new Visitor(url, { localAddress, headers: { cookie } }),
    view: site.view(user),
    command: site.command(user),
  }
}

type Guest = Awaited<ReturnType<typeof arrive>>

async function repeat<T>(count: number, action: (n: number) => Promise<T>): Promise<T[]> {
  const numbers = upTo(count).values()
  const results: T[] = []
  const work = async () => {
    for (const n of numbers) results.push(await action(n))
  }
  await Promise.all(upTo(100).map(work))
  return results
}

interface Attack {
  readonly what: string
  /** The default is every template. */
  readonly templates?: readonly TemplateName[]
  /** `arriveBeside` logs in another guest at the address of the first. */
  run(eve: Guest, arriveBeside: () => Promise<Guest>): Promise<Answer[]>
}

const ATTACKS: Attack[] = [
  {
    what: 'twelve POSTs of 690,000 objects',
    run: ({ visitor, command }) => repeat(12, () => TRANSPORTS['a POST'](visitor, { ...command, args: MANY_OBJECTS })),
  },
  {
    what: 'forty POSTs just below the limits',
    run({ visitor, command }) {
      const bodies = [`[[${'{},'.repeat(49_000)}{}]]`, `["${'x'.repeat(2e6)}"]`, `[${'9'.repeat(2e6)}]`]
      return repeat(40, (n) => TRANSPORTS['a POST'](visitor, { ...command, args: bodies[n % bodies.length]! }))
    },
  },
  {
    what: '1,010 event streams of one guest',
    templates: ['agent', 'arena', 'shop', 'auction'],
    run: ({ visitor, view }) => repeat(1_010, () => TRANSPORTS['an event stream'](visitor, view)),
  },
  {
    what: '10,000 anonymous event streams',
    templates: ['minimal'],
    run: ({ visitor, view }) => repeat(10_000, () => TRANSPORTS['an event stream'](visitor, view)),
  },
  {
    what: '1,010 event streams with different arguments',
    run: ({ visitor, view }) =>
      repeat(1_010, (n) => TRANSPORTS['an event stream'](visitor, { ...view, args: `[${n}]` })),
  },
  {
    what: '200 watches with an argument of 800 KB',
    templates: WITH_GATEWAY,
    run: ({ visitor, view }) =>
      repeat(200, (n) => TRANSPORTS["a socket's watch"](visitor, { ...view, args: `["${n}${'x'.repeat(800_000)}"]` })),
  },
  {
    what: '20,000 watches on 40 sockets',
    templates: WITH_GATEWAY,
    run({ visitor, view }) {
      const sockets = upTo(40).map(() => visitor.openSocket())
      return Promise.all(sockets.flatMap((socket) => upTo(500).map(() => socket.ask('watch', view))))
    },
  },
  {
    what: '12,000 watches of 30 guests at one address',
    // The auction limits the rate of sign-ups by itself.
    templates: ['minimal', 'agent', 'arena'],
    async run({ visitor, view }, arriveBeside) {
      const answers: Answer[] = []
      for (const guest of [{ visitor, view }, ...(await Promise.all(upTo(29).map(arriveBeside)))])
        answers.push(...(await guest.visitor.openSocket().flood(400, { op: 'watch', ...guest.view })))
      return answers
    },
  },
  {
    what: '100,000 pipelined GETs on 20 connections',
    async run({ visitor, view }) {
      const text = visitor.textOf('GET', pathOf(view)).repeat(5_000)
      await Promise.all(upTo(20).map(() => visitor.sendRaw(text)))
      return [{ code: 'CLOSED' }]
    },
  },
  {
    what: '100,000 queries on 20 sockets',
    templates: WITH_GATEWAY,
    async run({ visitor, view }) {
      const floods = upTo(20).map(() => visitor.openSocket().flood(5_000, { op: 'query', ...view }))
      return (await Promise.all(floods)).flat()
    },
  },
  {
    what: '5,000 connections that send nothing',
    templates: WITH_GATEWAY,
    async run({ visitor }) {
      const answers: Answer[] = []
      await repeat(5_000, () => visitor.openIdle(() => answers.push({ code: 'CLOSED' })))
      await expect.poll(() => answers.length).toBeGreaterThanOrEqual(500)
      return answers
    },
  },
]

describe.runIf(hasAddresses).each(NAMES)('the template %s', (name) => {
  const site = SITES[name]
  const hasGateway = WITH_GATEWAY.includes(name)
  let url: string

  beforeAll(async () => {
    if (name === 'auction') await deployAuction()
    else await deploy(join(root, TEMPLATES[name].folder, TEMPLATES[name].entry), name)
    url = runner.urls.get(name)!
    if (hasGateway) return undefined
    const app = await createApp(cluster.db, { name })
    const server = createServer(cluster.db, app)
    url = `${await server.listen({ host: '127.0.0.1', port: 0 })}/api`
    return () => server.close().finally(() => app.close())
  })
  afterAll(() => cli(`app stop ${name}`))

  /** Opens the page's view and clicks, on new connections. */
  async function expectServed({ visitor, view, command }: Guest): Promise<void> {
    const startedMs = performance.now()
    expect(await TRANSPORTS[hasGateway ? "a socket's watch" : 'an event stream'](visitor, view)).toEqual({ code: 'OK' })
    const answer = await TRANSPORTS[hasGateway ? "a socket's call" : 'a POST'](visitor, command)
    expect(['OK', site.rejection], answer.message).toContain(answer.code)
    expect(performance.now() - startedMs).toBeLessThan(VISIT_MS_MAX)
    visitor.leave()
  }

  const attacks = ATTACKS.filter(({ templates = NAMES }) => templates.includes(name))
  it.each(attacks.map(({ what, run }) => [what, run] as const))(
    'serves an honest visitor during %s',
    async (_, run) => {
      const ann = await arrive(url, site)
      const eve = await arrive(url, site)
      const attack = run(eve, () => arrive(url, site, eve.localAddress))
      do await expectServed(ann)
      while ((await Promise.race([attack, sleep(200, null)])) === null)
      await expectServed(await arrive(url, site))
      expect((await attack).some(({ code }) => code !== 'OK')).toBe(true)
      expect(await cli(`logs ${name}`)).not.toContain('the host ended')
    },
  )

  if (name === 'minimal')
    it('serves a thousand visitors behind one address', async () => {
      const refusals = new Set<string | undefined>()
      await repeat(1_000, async () => {
        // Like a page, a visitor tries again if the host is short of CPU time, or hands over a shard.
        for (;;) {
          const { visitor, view } = await arrive(url, site, '127.2.0.1')
          const { code, message } = await TRANSPORTS["a socket's watch"](visitor, view)
          if (code === 'OK') return
          refusals.add(message)
          expect(message ?? '').not.toMatch(/clientLimits|no room|too many/)
          visitor.leave()
          await sleep(1_000)
        }
      })
      expect(await cli(`logs ${name}`), [...refusals].join()).not.toContain('the host ended')
    })

  if (name === 'agent')
    it('does not take a name from the URL', async () => {
      expect((await fetch(`${url}/conversation/ann%40acme/chat?user=ann@acme`)).status).toBe(403)
    })
})

it.runIf(hasAddresses)('a player who watches 3,500 rooms of the guide to games keeps at most 80 ticking', async () => {
  await deploy(join(root, 'docs/snippets/games/app.ts'), 'games')
  const playerOf = (name: string, localAddress: string) =>
    new Visitor(runner.urls.get('games')!, { localAddress, headers: { authorization: `Bearer ${name}` } })
  const codeOf = (n: number) =>
    String(n)
      .replace(/\d/g, (digit) => 'ABCDEFGHIJ'[Number(digit)]!)
      .padStart(6, 'Z')
  async function openRoom(socket: ReturnType<Visitor['openSocket']>, n: number): Promise<Answer> {
    await socket.ask('call', { type: 'room', id: codeOf(n), name: 'create' })
    return socket.ask('watch', { type: 'room', id: codeOf(n), name: 'players' })
  }
  const eve = playerOf('eve', '127.3.0.1').openSocket()
  const answers = await repeat(3_500, (n) => openRoom(eve, n))
  expect(answers.filter(({ code }) => code === 'OK').length).toBeLessThanOrEqual(80)
  expect(answers.some(({ message }) => message?.includes('perCaller.ticksPerSecond'))).toBe(true)
  expect(await openRoom(playerOf('ann', '127.3.0.1').openSocket(), 3_501)).toEqual({ code: 'OK' })
  await cli('app stop games')
})

const FRAGILE = `
import { defineApp, entity, expose } from 'holdfast/app'
const anything = { '~standard': { validate: (value) => ({ value }) } }
function upTo(_, last) { let sum = 0; for (let n = 1; n <= last; n++) sum += n; return sum }
function fill(_, count) { const rows = []; while (rows.length < Math.min(count, 700)) rows.push(Buffer.alloc(2 ** 20, 1)); while (rows.length < count); }
// A view blocks only one host, so each crash needs its own.
const views = { upTo, loop1: upTo, loop2: upTo, loop3: upTo, fill1: fill, fill2: fill, fill3: fill }
export const Sums = entity('sums', { shards: 1, initialState: () => ({}), events: {} }, {
  schemas: Object.fromEntries(Object.keys(views).map((name) => [name, [anything]])),
  commands: {},
  views,
})
export default defineApp({
  minHosts: 1,
  maxHosts: 1,
  expose: [expose(Sums, { views: Object.keys(views), authorize: 'everybody' })],
  fetch: ({ url }, { address }) =>
    url.endsWith('/throw') ? new Promise(() => setTimeout(() => JSON.parse('{'))) : Response.json(address),
})`

describe.runIf(hasAddresses)('a new release with code that an input can crash', () => {
  const visit = (headers = {}) => new Visitor(runner.urls.get('fragile')!, { localAddress: '127.0.1.1', headers })
  const untilServed = (id: string) =>
    expect.poll(() => visit().ask('GET', `/sums/${id}/upTo?args=[3]`)).toMatchObject({ code: 'OK' })

  beforeAll(async () => {
    const project = new ProjectFolder()
    for (const release of [1, 2])
      await deploy(project.write('app.ts', `${FRAGILE}\nconsole.log(${release})`), 'fragile')
    return () => project.remove()
  })

  it("sees a visitor's own address behind the runner", async () => {
    expect(await json(await visit({ 'x-forwarded-for': '10.6.6.6' }).send('GET', '/'))).toBe('127.0.1.1')
  })

  it('closes a connection that only pretends to come from a runner', async () => {
    const { httpAddress } = (await statusOf('fragile')).hosts.at(-1)!
    const socket = connectTcp(Number(httpAddress!.split(':')[1]), '127.0.0.1').resume()
    socket.write(`${proxyPreamble('0'.repeat(32), '10.6.6.6')}GET / HTTP/1.0\r\nHost: localhost\r\n\r\n`)
    await once(socket, 'close')
    expect(socket.bytesRead).toBe(0)
  })

  it.each([
    ['loop', (n: number) => `/sums/loop/loop${n}?args=[1e12]`],
    ['use up the memory', (n: number) => `/sums/fill/fill${n}?args=[1e12]`],
    ['throw from a timer', () => '/throw'],
  ])('is not rolled back by three requests that %s', async (_, crashPathOf) => {
    for (const n of upTo(3)) {
      expect(await visit().ask('GET', crashPathOf(n))).toEqual({ code: 'CLOSED' })
      await untilServed('other')
    }
    expect(await statusOf('fragile')).toMatchObject({ release: 2, failedRelease: null })
  })

  it('loses only one host to the inputs of one view, and goes on serving that view', async () => {
    const codes = []
    for (const n of upTo(4)) {
      codes.push((await visit().ask('GET', `/sums/a${n}/upTo?args=[${n}e12]`)).code)
      await untilServed(`a${n}`)
    }
    expect(codes).toEqual(['CLOSED', 'COMMAND_FAILED', 'COMMAND_FAILED', 'COMMAND_FAILED'])
  })
})
