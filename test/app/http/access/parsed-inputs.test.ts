// The gateway parses a client's value for the rules, and the host parses it again for the handler.
import { randomUUID } from 'node:crypto'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { type AccessRule, entity, expose, type RunningApp, workflow } from '../../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { openApp, post } from '../fixtures.js'

/** The client names the field that the schema adds. */
const Stamped = z.enum(['random', 'time', 'constant']).transform((kind) => {
  const stamps = { random: randomUUID(), time: Date.now(), constant: `${kind}!` }
  return { stamp: stamps[kind] }
})
type Stamp = z.output<typeof Stamped>

const Note = entity(
  'note',
  { shards: 1, initialState: () => ({}), events: {} },
  {
    schemas: { echo: [Stamped], show: [Stamped] },
    commands: { echo: (_, value: Stamp) => value },
    views: { show: (_, value: Stamp) => value },
  },
)
const desk = workflow(
  'desk',
  {
    shards: 1,
    input: Stamped.optional(),
    signals: { tell: Stamped, ring: z.undefined(), clear: z.string().nullable() },
    updates: { ask: { input: Stamped }, count: { input: z.int().default(7) } },
  },
  async (ctx) => {
    ctx.onUpdate('ask', (value) => value)
    ctx.onUpdate('count', (count) => count)
    await ctx.waitForSignal('ring')
    return [await ctx.waitForSignal('clear')]
  },
)

const logs: string[] = []
let cluster: LocalCluster
let app: RunningApp
beforeAll(async () => {
  const logger = { debug() {}, info() {}, warn() {}, error: (...parts: unknown[]) => void logs.push(parts.join()) }
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { modules: [Note, desk], logger })
  await app.start(desk, undefined, { id: 'a', owner: 'ann' })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

function serve(authorize: AccessRule) {
  const api = app.httpHandler({
    authenticate: () => 'ann',
    expose: [
      expose(Note, { commands: ['echo'], views: ['show'], authorize }),
      expose(desk, {
        operations: ['start', 'result'],
        signals: ['tell', 'ring', 'clear'],
        updates: ['ask', 'count'],
        authorize,
        authorizeId: () => true,
      }),
    ],
  })
  return (path: string, init?: RequestInit) => api.fetch(new Request(`http://localhost${path}`, init))
}

const RUN = '/-/runs/desk/a'
const REQUESTS: Record<string, (kind: string) => [string, RequestInit?]> = {
  'a command': (kind) => ['/note/a/echo', post([kind])],
  'a view': (kind) => [`/note/a/show?args=["${kind}"]`],
  'a start': (kind) => ['/-/runs/desk', post(kind)],
  'a signal': (kind) => [`${RUN}/signals/tell`, post(kind)],
  'the signal of a start': (kind) => ['/-/runs/desk/b/signal-with-start/tell', post({ data: kind })],
  'an update': (kind) => [`${RUN}/updates/ask`, post(kind)],
}
const readsInput: AccessRule = ({ input }) => input !== null

describe.each(Object.entries(REQUESTS))('%s', (_, requestWith) => {
  it.each(['random', 'time'])('is refused if a rule has read a %s that the handler would not get', async (kind) => {
    logs.length = 0
    expect((await serve(readsInput)(...requestWith(kind))).status).toBe(503)
    expect(logs.join()).toMatch(/another value at (\/0)?\/stamp/)
  })

  it('is served if its schema always gives the same value', async () => {
    expect((await serve(readsInput)(...requestWith('constant'))).ok).toBe(true)
  })

  it('may have a random value that no rule reads', async () => {
    expect((await serve(({ caller }) => caller === 'ann')(...requestWith('random'))).ok).toBe(true)
  })
})

it.each(['a command', 'a view', 'an update'])('the handler of %s gets what its rule has seen', async (title) => {
  const seen: unknown[] = []
  const request = serve(({ input }) => seen.push(...[input].flat()) > 0)
  const received = await (await request(...REQUESTS[title]!('constant'))).json()
  expect([seen, received]).toEqual([[{ stamp: 'constant!' }], { stamp: 'constant!' }])
})

describe('null, which JSON clients send for nothing,', () => {
  it('is data only for a schema that accepts it', async () => {
    const request = serve('everybody')
    const run = '/-/runs/desk/nothing'
    await request(`${run}/signal-with-start/ring`, post({ input: null, data: null }))
    expect(await (await request(`${run}/updates/count`, post(null))).json()).toBe(7)
    expect((await request(`${run}/signals/ring`, post(null))).status).toBe(204)
    await request(`${run}/signals/clear`, post(null))
    expect(await (await request(`${run}/result?wait=1m`)).json()).toEqual([null])
  })

  it('is refused by a schema that needs a value', async () => {
    expect((await serve('everybody')(`${RUN}/signals/tell`, post(null))).status).toBe(400)
  })
})

describe.each([
  ['a signal', '/-/runs/payout/a/signals/pay'],
  ['an update', '/-/runs/payout/a/updates/pay'],
])('%s for a run of an older version', (_, path) => {
  const payoutOf = (version: number, pay: z.ZodType) =>
    workflow('payout', { shards: 1, version, signals: { pay }, updates: { pay: { input: pay } } }, async (ctx) => {
      ctx.onUpdate('pay', () => {})
      await ctx.sleep('open', '1d')
    })
  const Payment = z.object({ cents: z.number() })

  it('is refused only if that version would get another value than the rule has seen', async () => {
    const first = payoutOf(1, Payment.extend({ bonus: z.number().optional() }))
    const host = await openApp(cluster, { name: 'payouts', modules: [first] })
    onTestFinished(() => host.close())
    await host.start(first, undefined, { id: 'a', owner: 'ann' })
    const authorize: AccessRule = ({ input }) => Object(input).bonus === undefined
    const exposed = expose(payoutOf(2, Payment), { signals: ['pay'], updates: ['pay'], authorize })
    const api = host.httpHandler({ authenticate: () => 'ann', expose: [exposed] })
    const send = (data: object) => api.fetch(new Request(`http://localhost${path}`, post(data)))
    expect((await send({ cents: 1 })).ok).toBe(true)
    expect(await (await send({ cents: 1, bonus: 1_000 })).text()).toContain('than the access rule has seen')
  })
})
