// The handler's schema is of another release or version than that of the server whose access rule has admitted the call.
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { type AccessRule, entity, expose, workflow } from '../../../../src/app/index.js'
import type { Client } from '../../../../src/browser/types.js'
import { FORMAT_OF_0_9 } from '../../../../src/common/base/library.js'
import { scenario, setAppFormat, upTo } from '../../runtime/entities/fixtures.js'
import { codeOf, SocketWorld } from '../socket/fixtures.js'

const Note = z.object({ text: z.string().trim() })
const WithDefault = Note.extend({ isPublic: z.boolean().default(false) })
const WithBonus = Note.extend({ bonus: z.number().optional() })
const refuseBonus: AccessRule = ({ input }) => !JSON.stringify([input]).includes('bonus')

/** The app, with one schema for everything. Its handlers put what they get into `received`. */
function appOf(schema: z.ZodType, received: unknown[], version = 1, authorize: AccessRule = refuseBonus) {
  const receive = (_: unknown, note: unknown) => received.push(note) && note
  const board = entity(
    'board',
    { initialState: () => ({}), events: {}, shards: 1 },
    {
      schemas: { post: [schema], preview: [schema] },
      commands: { post: receive, open() {} },
      views: { preview: receive },
      live: { initialState: () => ({}), tick() {}, schemas: { ticker: [schema] }, views: { ticker: receive } },
    },
  )
  const messages = { signals: { note: schema }, updates: { edit: { input: schema } } }
  const inbox = workflow('inbox', { shards: 1, version, ...messages }, async (ctx) => {
    ctx.onSignal('note', (note) => receive(ctx, note))
    ctx.onUpdate('edit', (note) => receive(ctx, note))
    await ctx.sleep('open', '1d')
  })
  const letter = workflow('letter', { shards: 1, input: schema }, async (ctx, note) => receive(ctx, note))
  const exposures = [
    expose(board, { commands: ['post'], views: ['preview'], live: { views: ['ticker'] }, authorize }),
    expose(inbox, { signals: ['note'], updates: ['edit'], authorize }),
    expose(letter, { authorize }),
  ]
  return { modules: [board, inbox, letter], exposures }
}

type App = ReturnType<typeof appOf>

function withPage(hosted: App['modules'], served: App, body: (page: Client, world: SocketWorld) => Promise<void>) {
  return scenario({ modules: hosted }, async (fixture) => {
    await fixture.app.entity('board', 'a').open!()
    await fixture.app.start(hosted[1]!.type, undefined, { id: 'a', owner: 'ann' })
    const world = new SocketWorld(fixture, { expose: served.exposures })
    await world.startServer()
    await body(world.connect({ token: () => 'ann' }) as never, world)
    await world.close()
  })
}

type Send = (page: Client, note: unknown) => Promise<unknown>

/** A watch reports the errors that it retries. */
const QUIET = { onError() {} }

const MESSAGES: Record<string, Send> = {
  'a signal': (page, note) => page.getRun('inbox', 'a').signal('note', note),
  'an update': (page, note) => page.getRun('inbox', 'a').update('edit', note),
}
const CALLS: Record<string, Send> = {
  ...MESSAGES,
  'a command': (page, note) => page.entity('board', 'a').post!(note),
  'a query': (page, note) => page.entity('board', 'a').query('preview', note),
  'a watch': (page, note) =>
    new Promise((resolve) => page.entity('board', 'a').watch(['preview', note], resolve, QUIET)),
  'a live view': (page, note) =>
    new Promise((resolve) => page.entity('board', 'a').live.watch(['ticker', note], resolve, QUIET)),
  'a start': (page, note) => page.start('letter', note),
}

describe.each(Object.entries(CALLS))('%s that a deploy makes the host parse differently', (_, send) => {
  it.each([
    ['a default beside a trimmed text', WithDefault, { text: ' hi ' }],
    ['a field that was hidden from the rule', WithBonus, { text: 'hi', bonus: 1_000 }],
  ])('reaches no handler, and succeeds once both run the same release: %s', (_, later, note) => {
    const received: unknown[] = []
    const served = appOf(Note, received)
    return withPage(appOf(later, received).modules, served, async (page, { fixture: { cluster, hosts } }) => {
      const sent = send(page, note)
      await cluster.clock.sleep(1_000)
      expect(received).toEqual([])
      await hosts[0]!.restart({ modules: served.modules })
      await sent
      await cluster.clock.sleep(500)
      expect(received.at(-1)).toEqual({ text: 'hi' })
    })
  })
})

describe.each(Object.entries(CALLS))('%s whose input no rule reads', (_, send) => {
  it('does not reach a host that keeps a field which the gateway has dropped', () => {
    const received: unknown[] = []
    const served = appOf(Note, received, 1, 'everybody')
    return withPage(appOf(WithBonus, received).modules, served, async (page, { fixture: { cluster, hosts } }) => {
      const sent = send(page, { text: 'hi', bonus: 1_000 })
      await cluster.clock.sleep(1_000)
      expect(received).toEqual([])
      await hosts[0]!.restart({ modules: served.modules })
      await sent
      await cluster.clock.sleep(500)
      expect(received.at(-1)).toEqual({ text: 'hi' })
    })
  })

  it('keeps working with a random default, a salted transform and fields that both drop', () => {
    const received: unknown[] = []
    const Random = Note.extend({ id: z.string().default(() => crypto.randomUUID()) })
    const Salted = Random.transform(({ id, text }) => ({ id, digest: text + crypto.randomUUID() }))
    const served = appOf(Salted, received, 1, 'everybody')
    const unknown = Object.fromEntries(upTo(150).map((n) => [`f${n}`, n]))
    return withPage(served.modules, served, async (page, world) => {
      await send(page, { text: 'hi', ...unknown })
      await world.sleep(500)
      expect(received.at(-1)).toEqual({ id: expect.any(String), digest: expect.stringMatching(/^hi./) })
    })
  })
})

it('a field that no rule has read is passed on until the upgrade is finalized, as hosts of 0.8.0 need', () =>
  withPage(appOf(WithBonus, []).modules, appOf(Note, [], 1, 'everybody'), async (page, world) => {
    await setAppFormat(world.fixture.cluster, FORMAT_OF_0_9 - 1)
    await world.fixture.hosts[0]!.restart()
    await world.deploy()
    expect(await CALLS['a command']!(page, { text: 'hi', bonus: 1 })).toEqual({ text: 'hi', bonus: 1 })
  }))

describe.each(Object.entries(MESSAGES))('%s for a run of version 1', (_, send) => {
  /** Returns what the run has received, or the code of the rejection. */
  async function outcomeOf(first: z.ZodType, second: z.ZodType, note: unknown, rule?: AccessRule): Promise<unknown> {
    const received: unknown[] = []
    const served = appOf(second, [], 2, rule)
    const old = appOf(first, received).modules
    let code: unknown
    await withPage(old, served, async (page, { fixture: { cluster, hosts } }) => {
      await hosts[0]!.restart({ modules: [old[1]!, ...served.modules] })
      await send(page, note).catch(async (error) => {
        code = await codeOf(Promise.reject(error))
      })
      await cluster.clock.sleep(500)
    })
    return code ?? received.at(-1)
  }

  const Lines = (line: z.ZodType) => z.object({ lines: z.array(line) })
  const Sorted = Note.extend({ order: z.number().default(1) })
  const Options = z.object({ order: z.number().default(1), isPublic: z.boolean().default(false) })

  it.each<[string, z.ZodType, z.ZodType, unknown, unknown]>([
    ['a default', Note, WithDefault, { text: 'hi' }, { text: 'hi' }],
    ['a default beside a trimmed text', Note, WithDefault, { text: ' hi ' }, { text: 'hi' }],
    ['a second default', Sorted, Sorted.extend(WithDefault.shape), { text: ' hi ' }, { text: 'hi', order: 1 }],
    [
      'a default within a default',
      Sorted.omit({ text: true }).prefault({}),
      Options.prefault({}),
      undefined,
      { order: 1 },
    ],
    [
      'a default in each item',
      Lines(Note),
      Lines(WithDefault),
      { lines: [{ text: ' hi ' }] },
      { lines: [{ text: 'hi' }] },
    ],
  ])('arrives if version 2 adds %s', async (_, first, second, note, expected) => {
    expect(await outcomeOf(first, second, note)).toEqual(expected)
  })

  it.each<[string, z.ZodType, unknown]>([
    ['keeps a field that was hidden from the rule', WithBonus, { text: 'hi', bonus: 1 }],
    [
      'renames such a field',
      WithBonus.transform(({ text, bonus }) => ({ text, extra: bonus })),
      { text: 'hi', bonus: 1 },
    ],
    ['changes a field that the rule has read', z.object({ text: z.string().toUpperCase() }), { text: 'hi' }],
    [
      'has another default than the rule has read',
      Note.extend({ isPublic: z.boolean().default(true) }),
      { text: 'hi' },
    ],
    ['drops a field that the rule has read', Note, { text: 'hi', isPublic: true }],
  ])('is rejected if version 1 %s', async (_, first, note) => {
    expect(await outcomeOf(first, WithDefault, note)).toBe('VERSION_CHANGED')
  })

  it.each<[string, z.ZodType, unknown]>([
    ['is rejected if version 1 keeps a field that the gateway has dropped', WithBonus, 'VERSION_CHANGED'],
    ['arrives if version 1 drops more than the gateway', Note, { text: 'hi' }],
  ])('that no rule reads %s', async (_, first, expected) => {
    const note = { text: 'hi', isPublic: true, bonus: 1 }
    expect(await outcomeOf(first, WithDefault, note, 'everybody')).toEqual(expected)
  })
})
