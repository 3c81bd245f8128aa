// Rules that ask an entity, for each kind of rule and of stream, on virtual time.
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { createHandler } from '../../../../src/app/http/handler.js'
import { entity, expose, exposeList, type HttpAccess, workflow } from '../../../../src/app/index.js'
import type { Client } from '../../../../src/browser/index.js'
import { scenario } from '../../runtime/entities/fixtures.js'
import { codeOf, SocketWorld } from '../socket/fixtures.js'

const Team = entity(
  'team',
  { shards: 1, initialState: () => ({}), events: {} },
  { commands: {}, views: { has: (_, caller: string | null) => caller === 'ann' } },
)

const Note = entity(
  'note',
  {
    shards: 1,
    initialState: () => ({ text: '' }),
    events: { written: (state, text: string) => Object.assign(state, { text }) },
    indexes: { all: { on: ['text'] } },
  },
  {
    createdBy: ['write'],
    commands: { write: (ctx, text: string) => ctx.emit('written', text), touch() {} },
    views: { text: (state) => state.text },
    live: {
      interval: 200,
      initialState: () => ({ text: '' }),
      tick(ctx, live) {
        live.text = ctx.state.text
      },
      views: { text: (live) => live.text },
    },
  },
)

const echo = workflow('echo', { shards: 1, signals: { say: z.string() } }, async (ctx) => {
  let text = ''
  ctx.publish('text', () => text)
  while (text !== 'bye') {
    const said = await ctx.waitForSignal('say')
    text = said
    await ctx.step(said, (step) => step.write(said))
  }
})

const isMember = ({ app, caller }: HttpAccess) => app.entity(Team, 'a').query('has', caller)

/** The team has the first host to itself, so that only the rule fails while that host is down. */
function withRule(rule: typeof isMember, body: (world: SocketWorld) => Promise<void>): Promise<void> {
  return scenario({ modules: [Team] }, async (fixture) => {
    await fixture.cluster.host({ name: 'test', modules: [Note, echo] })
    const world = new SocketWorld(fixture, {
      expose: [
        expose(Note, { commands: ['touch'], views: ['text'], live: { views: ['text'] }, authorize: rule }),
        exposeList(Note, 'all', { prefix: [], authorize: rule }),
        expose(echo, {
          operations: ['start', 'output'],
          published: ['text'],
          authorize: 'everybody',
          sharedWith: rule,
          authorizeId: rule,
        }),
      ],
    })
    await fixture.app.index(Note, 'all').ready()
    await fixture.app.start(echo, undefined, { id: 'a' })
    await write(world, 'first')
    await world.startServer()
    await body(world)
    await world.close()
  })
}

async function write({ fixture: { app } }: SocketWorld, text: string): Promise<void> {
  await app.entity(Note, 'a').write(text)
  await app.getRun(echo, 'a').signal('say', text)
}

function connectAs(world: SocketWorld, caller: string): Client {
  return world.connect({ token: () => caller }) as unknown as Client
}

function fetchAs(world: SocketWorld, caller: string, line: string, accept = '*/*'): Promise<Response> {
  const [method, path] = line.split(' ') as [string, string]
  const headers = { accept, authorization: `Bearer ${caller}`, 'content-type': 'application/json' }
  return createHandler(world.server).fetch(new Request(`http://localhost${path}`, { method, headers }))
}

describe.each<[string, string, (client: Client) => Promise<unknown>, string]>([
  [
    'authorize of a command',
    'POST /note/a/touch',
    (client) => client.entity('note', 'a').touch!(),
    'PERMISSION_DENIED',
  ],
  [
    'authorize of a view',
    'GET /note/a/text',
    (client) => client.entity('note', 'a').query('text'),
    'PERMISSION_DENIED',
  ],
  ['authorize of a list', 'GET /-/lists/note/all', (client) => client.lists('note').query('all'), 'PERMISSION_DENIED'],
  [
    'sharedWith',
    'GET /-/runs/echo/a/published/text',
    (client) => client.getRun('echo', 'a').query('text'),
    'NOT_FOUND',
  ],
  ['authorizeId', 'PUT /-/runs/echo/b', (client) => client.start('echo', undefined, { id: 'b' }), 'PERMISSION_DENIED'],
])('%s admits only the members of an entity', (_, line, use, code) => {
  it('over HTTP', () =>
    withRule(isMember, async (world) => {
      expect(await (await fetchAs(world, 'eve', line)).json()).toMatchObject({ code })
      expect((await fetchAs(world, 'ann', line)).ok).toBe(true)
    }))

  it('over a socket', () =>
    withRule(isMember, async (world) => {
      expect(await codeOf(use(connectAs(world, 'eve')))).toBe(code)
      expect(await codeOf(use(connectAs(world, 'ann')))).toBe('no error')
    }))
})

type Stream = (world: SocketWorld, see: (value: unknown) => void) => unknown

/** Like an EventSource, this connects again whenever a response with the status 200 ends. */
function eventSource(path: string): Stream {
  return async (world, see) => {
    while (true) {
      const response = await fetchAs(world, 'ann', `GET ${path}`, 'text/event-stream')
      if (response.status !== 200) return
      for await (const chunk of response.body!) see(Buffer.from(chunk).toString())
      await world.sleep(500)
    }
  }
}

const QUIET = { onError() {} }
const STREAMS: Record<string, Stream> = {
  'a view': (world, see) => connectAs(world, 'ann').entity('note', 'a').watch('text', see, QUIET),
  'a live view': (world, see) => connectAs(world, 'ann').entity('note', 'a').live.watch('text', see, QUIET),
  'a list': (world, see) => connectAs(world, 'ann').lists('note').watch('all', see, QUIET),
  'a published value': (world, see) => connectAs(world, 'ann').getRun('echo', 'a').watch('text', see, QUIET),
  async output(world, see) {
    for await (const event of connectAs(world, 'ann').getRun('echo', 'a').output()) see(event)
  },
  'a view over HTTP': eventSource('/note/a/text'),
  'a list over HTTP': eventSource('/-/lists/note/all'),
  'a published value over HTTP': eventSource('/-/runs/echo/a/published/text'),
  'output over HTTP': eventSource('/-/runs/echo/a/output'),
}

/** Returns a function that gives all that the stream has sent. */
function open(world: SocketWorld, stream: Stream): () => string {
  const seen: unknown[] = []
  void Promise.allSettled([stream(world, (value) => seen.push(value))])
  return () => JSON.stringify(seen)
}

describe.each(Object.entries(STREAMS))('a watch of %s', (_, stream) => {
  it.each([1_000, 15_000])('sends nothing while its rule gets no answer for %i ms, and then resumes', (outageMs) =>
    withRule(isMember, async (world) => {
      const seen = open(world, stream)
      await world.sleep(4_000)
      expect(seen()).toContain('first')
      world.fixture.hosts[0]!.crash()
      await world.sleep(1_500)
      await write(world, 'second')
      await world.sleep(outageMs)
      expect(seen()).not.toContain('second')
      await world.fixture.hosts[0]!.restart()
      await world.sleep(6_000)
      expect(seen()).toContain('second')
    }),
  )
})

it('a rule can still copy its argument', () =>
  withRule(
    async (access) => structuredClone(access).caller === 'ann',
    async (world) => expect((await fetchAs(world, 'ann', 'GET /note/a/text')).status).toBe(200),
  ))

it('a rule that takes a moment does not delay its watch', () => {
  let onAsked = async () => {}
  const rule = () => onAsked().then(() => true)
  return withRule(rule, async (world) => {
    const seen = open(world, STREAMS['a view']!)
    await world.sleep(1_000)
    let seenMeanwhile = ''
    onAsked = async () => {
      await write(world, 'second')
      await world.sleep(100)
      seenMeanwhile = seen()
    }
    await world.sleep(5_000)
    expect(seenMeanwhile).toContain('second')
  })
})
