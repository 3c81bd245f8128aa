/** Sends each kind of message from each kind of sender, within and beyond each limit of its receiver. */
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { consumer, entity, fn, graph, schedule, task, workflow } from '../../../../src/app/index.js'
import { errorOf } from '../entities/fixtures.js'
import { OrderedApp } from '../limits/ordered-fixtures.js'
import { type Scenario, withHost } from './fixtures.js'

const shards = 1
const kB = (count: number) => 'x'.repeat(count * 1_000)
const REFERENCE = { $largeValue: { key: [], bytes: 1 } }

function nested(depth: number): unknown {
  return depth === 0 ? 'x' : [nested(depth - 1)]
}

const measure = task('measure', (_, value: unknown) => String(value).length)
const RECEIVERS = {
  plain: workflow('plain', { shards }, (ctx, _input: unknown) => ctx.waitForSignal('end')),
  // A function with a schema stores its input twice: as it was sent, and as it was parsed.
  parsing: workflow('parsing', { shards, input: z.string() }, (ctx, _input) => ctx.waitForSignal('end')),
  single: fn('single', { shards }, (_, _input: unknown) => {}),
  thrice: graph('thrice', { shards }, (w, input: unknown) => {
    for (const _ of [1, 2, 3]) w.run(measure, input)
  }),
  waiting: graph('waiting', { shards }, (w, _input: unknown) => w.waitForSignal('go')),
  inbox: entity(
    'inbox',
    { shards, initialState: () => ({}), events: {} },
    { commands: { take(_, _data: unknown) {} } },
  ),
}

interface Message {
  readonly to: keyof typeof RECEIVERS
  readonly id?: string
  readonly name: 'start' | 'signal' | 'update' | 'cancel' | 'terminate' | 'take'
  readonly args: readonly unknown[]
}

/** 'ok', or a part of the error that the sender gets. */
type Outcome = 'ok' | RegExp

/** `others` has the outcomes that differ from that for an entity. 'caller' makes the same call with the SDK. */
type Case = readonly [title: string, message: Message, entity: Outcome, others?: Partial<Record<SenderName, Outcome>>]
type SenderName = 'caller' | 'entity' | 'timer' | 'consumer' | 'workflow'

const start = (to: Message['to'], input: unknown, options?: object): Message => ({
  to,
  name: 'start',
  args: [input, options],
})
const signal = (to: Message['to'], name: unknown, data?: unknown): Message => ({
  to,
  name: 'signal',
  args: [name, data],
})
const withSignal = (name: string, data?: unknown) => ({ withSignal: { name, data } })

/** The messages of a consumer's batch, and each message of a workflow, have a limit of their own. */
const OVER_256_KIB = { consumer: /expected at most 262144/, workflow: /at most 262144.*bucket/ }
const INPUT_TOO_LARGE = /has an input of \d+ bytes, and would take \d+ in its run, but .* at most 512000.*send its key/
const ONLY_FOR_CALLERS = { caller: 'ok', workflow: OVER_256_KIB.workflow } as const
const LONG_ID = 'i'.repeat(257)
const SIGNAL_TOO_LARGE = /signal go takes \d+ bytes, but .* at most 131072.*send its key/
const FULL_INBOX = { caller: /TOO_MANY_SIGNALS/, workflow: /TOO_MANY_SIGNALS/ }
const NO_ROOM = { caller: /only \d+ are available in this run/, workflow: OVER_256_KIB.workflow }

const CASES: readonly Case[] = [
  ['an input of 200 kB', start('plain', kB(200)), 'ok'],
  ['an input of 510 kB', start('plain', kB(510)), 'ok', OVER_256_KIB],
  ['an input of 600 kB', start('plain', kB(600)), INPUT_TOO_LARGE, ONLY_FOR_CALLERS],
  ['an input of 2 MB', start('plain', kB(2_000)), INPUT_TOO_LARGE, ONLY_FOR_CALLERS],
  ['a parsed input of 250 kB', start('parsing', kB(250)), 'ok'],
  ['a parsed input of 300 kB', start('parsing', kB(300)), INPUT_TOO_LARGE, ONLY_FOR_CALLERS],
  ['an input of 250 kB for a fn', start('single', kB(250)), 'ok'],
  ['an input of 300 kB for a fn', start('single', kB(300)), INPUT_TOO_LARGE, ONLY_FOR_CALLERS],
  ['an input of 120 kB for three steps', start('thrice', kB(120)), 'ok'],
  [
    'an input of 200 kB for three steps',
    start('thrice', kB(200)),
    INPUT_TOO_LARGE,
    { caller: 'ok', workflow: /takes \d+ bytes or more, but only 524288 are available/ },
  ],
  [
    'an input that looks like a reference',
    start('plain', REFERENCE),
    /\$largeValue: is reserved/,
    { caller: 'ok', workflow: /TOO_LARGE/ },
  ],
  ['a run id of 256 characters', { ...start('plain', 1), id: LONG_ID.slice(1) }, 'ok'],
  ['a run id of 257 characters', { ...start('plain', 1), id: LONG_ID }, /1 to 256 characters/],
  ['the id of a child', { ...start('plain', 1), id: '$a' }, /start with \$/],
  ['a long fairness key', start('plain', 1, { fairnessKey: LONG_ID }), /fairnessKey is .* 1 to 256 characters/],
  ['a priority of 6', start('plain', 1, { priority: 6 }), /priority is 6/],
  ['a long owner', start('plain', 1, { owner: LONG_ID }), /1 to 256 characters/],
  ['an owner with a slash', start('plain', 1, { owner: 'a/b' }), /a name without "\/"/],
  ['labels of 2 kB', start('plain', 1, { labels: { a: kB(2) } }), /at most 8 labels and 1024 bytes/],
  ['an unknown reuseId', start('plain', 1, { reuseId: 'always' }), /reuseId is "always"/],
  ['an unknown option', start('plain', 1, { delay: '1s' }), /no option "delay"/],
  ['a start with a signal of 120 kB', start('plain', 1, withSignal('go', kB(120))), 'ok'],
  ['a start with a signal of 200 kB', start('plain', 1, withSignal('go', kB(200))), SIGNAL_TOO_LARGE, FULL_INBOX],
  ['a start with an invalid name of a signal', start('plain', 1, withSignal('a b')), /"a b"/],
  [
    'a start with a long key of a signal',
    start('plain', 1, { withSignal: { name: 'go', idempotencyKey: LONG_ID } }),
    /1 to 256 characters/,
  ],
  [
    'an input and a signal that fit into a graph only one at a time',
    start('waiting', kB(100), withSignal('go', kB(450))),
    INPUT_TOO_LARGE,
    NO_ROOM,
  ],
  ['a signal of 120 kB', signal('plain', 'go', kB(120)), 'ok'],
  ['a signal of 200 kB', signal('plain', 'go', kB(200)), SIGNAL_TOO_LARGE, FULL_INBOX],
  ['a signal of 510 kB for a graph', signal('waiting', 'go', kB(510)), 'ok', OVER_256_KIB],
  ['a signal of 600 kB for a graph', signal('waiting', 'go', kB(600)), /takes \d+ bytes.*at most 512000/, NO_ROOM],
  ['a long name of a signal', signal('plain', 'n'.repeat(65)), /1 to 64 letters/],
  ['a number as the name of a signal', signal('plain', 7), /the name of the signal is 7/],
  ['a signal that looks like a reference', signal('plain', 'go', REFERENCE), /is reserved/, { workflow: /TOO_LARGE/ }],
  [
    'an update',
    { to: 'plain', name: 'update', args: ['go', 1] },
    /gets no answer; send a signal/,
    // The SDK has sent the update, and waits for its handler. A workflow has no such method.
    { caller: /has the update/, workflow: /is not a function/ },
  ],
  ['a cancel', { to: 'plain', name: 'cancel', args: [] }, 'ok'],
  ['a cancel for a long id', { to: 'plain', id: LONG_ID, name: 'cancel', args: [] }, /1 to 256 characters/],
  ['a terminate', { to: 'plain', name: 'terminate', args: [] }, 'ok'],
  ['a command of 900 kB', { to: 'inbox', name: 'take', args: [kB(900)] }, 'ok', OVER_256_KIB],
  [
    'a command of 930 kB',
    { to: 'inbox', name: 'take', args: [kB(930)] },
    /would take \d+ bytes or more; expected at most 921600/,
    { workflow: OVER_256_KIB.workflow },
  ],
  ['a command for a long id', { to: 'inbox', id: LONG_ID, name: 'take', args: [1] }, /1 to 256 characters/],
]

type Methods = Record<string, (...args: unknown[]) => unknown>
type Send = (receiver: never, id: string) => unknown

/** Defines one sender of each kind. They get the index of a message, because some messages would fit into no call. */
function sendersOf(messages: readonly Message[]) {
  const idOf = (index: number, sender: SenderName) => {
    const { id } = messages[index]!
    // An id of a given length must still differ between the senders.
    return id === undefined ? `${sender}-${index}` : id.replace('iiii', sender.slice(0, 4))
  }
  const send = (ctx: { send: Send; call?: Send }, index: number, sender: SenderName) => {
    const { to, name, args } = messages[index]!
    const address = to === 'inbox' && sender === 'workflow' ? ctx.call! : ctx.send
    return (address(RECEIVERS[to] as never, idOf(index, sender)) as Methods)[name]!(...args)
  }
  const Sender = entity(
    'sender',
    {
      shards,
      initialState: () => ({ error: '' }),
      events: {
        asked(_, _index: number) {},
        failed: (state, error: string) => (state.error = error),
      },
    },
    {
      commands: {
        send: (ctx, index: number) => void send(ctx, index, 'entity'),
        ring: (ctx, index: number) => ctx.setTimer(`send:${index}`, 1),
        ask: (ctx, index: number) => ctx.emit('asked', index),
      },
      timers: {
        send(ctx, index) {
          try {
            send(ctx, Number(index), 'timer')
          } catch (error) {
            ctx.emit('failed', String(error))
          }
        },
      },
      views: { error: (state) => state.error },
    },
  )
  const relay = workflow('relay', { shards }, async (ctx, index: number) => void (await send(ctx, index, 'workflow')))
  const reader = consumer('reader', { source: Sender, maxAttempts: 1, partitions: 1 }, (batch, ctx) => {
    for (const [name, index] of batch.flatMap(({ events }) => events))
      if (name === 'asked') send(ctx, index, 'consumer')
  })

  const ways: Record<SenderName, (scenario: Scenario, index: number) => Promise<unknown>> = {
    async caller({ app }, index) {
      const { to, name, args } = messages[index]!
      const id = idOf(index, 'caller')
      if (to === 'inbox') return app.entity(RECEIVERS.inbox, id).take(args[0])
      if (name === 'start') return app.start(RECEIVERS[to] as never, args[0], { ...(args[1] as object), id })
      const options = name === 'update' ? [{ timeout: '1s' }] : []
      return (app.getRun(to, id) as unknown as Methods)[name]!(...args, ...options)
    },
    entity: ({ app }, index) => app.entity(Sender, `e${index}`).send(index),
    async timer({ app, cluster }, index) {
      const sender = app.entity(Sender, `t${index}`)
      await sender.ring(index)
      await cluster.clock.sleep('1s')
      const error = await sender.query('error')
      if (error !== '') throw new Error(error)
    },
    async consumer({ app, cluster }, index) {
      await app.entity(Sender, `c${index}`).ask(index)
      await cluster.clock.sleep('3s')
      const { deadLetters } = await app.consumer(reader).status()
      const failed = deadLetters.find(({ id }) => id === `c${index}`)
      if (failed !== undefined) throw new Error(failed.error)
    },
    async workflow({ app, cluster }, index) {
      const run = await app.start(relay, index)
      await cluster.clock.sleep('1s')
      const { status, steps } = await run.describe()
      if (status !== 'completed') throw new Error(steps.map(({ error }) => error).join())
    },
  }

  /** Returns 'ok' if the receiver has taken the message, and otherwise the sender's error, or 'a dead letter'. */
  async function outcomeOf(scenario: Scenario, sender: SenderName, index: number): Promise<string> {
    const { app, cluster } = scenario
    const { to, name, id } = messages[index]!
    if (to !== 'inbox' && name !== 'start' && id === undefined) await app.start(to, 1, { id: idOf(index, sender) })
    const error = await errorOf(ways[sender](scenario, index))
    await cluster.clock.sleep('1s')
    const letters = [
      ...(await Array.fromAsync(app.listDeadLetters(Sender))),
      ...(await Array.fromAsync(app.listDeadLetters(reader))),
    ]
    for (const letter of letters) await app.discardDeadLetter(letter.id)
    if (letters.length > 0) return 'a dead letter'
    if (error !== 'no error') return error
    expect(await Array.fromAsync(app.listWaitingMessages(Sender))).toEqual([])
    if (name === 'start') expect((await app.getRun(to, idOf(index, sender)).describe()).status).not.toBe('stuck')
    return 'ok'
  }

  return { modules: [RECEIVERS, measure, Sender, relay, reader], outcomeOf }
}

const SENDERS: readonly SenderName[] = ['caller', 'entity', 'timer', 'consumer', 'workflow']

describe('a message is delivered, or fails in its sender', () => {
  const rows = CASES.map(([title, message, expected, others = {}]) => [title, { message, expected, others }] as const)

  it.each(rows)('%s', (_, { message, expected, others }) => {
    const { modules, outcomeOf } = sendersOf([message])
    return withHost(modules, async (scenario) => {
      for (const sender of SENDERS) {
        const outcome = others[sender] ?? expected
        expect.soft(await outcomeOf(scenario, sender, 0), sender).toMatch(outcome === 'ok' ? /^ok$/ : outcome)
      }
    })
  })

  const DEPTHS = Array.from({ length: 22 }, (_, at) => 108 + at)
  const around = (bytes: number) => [-200, -40, -20, -10, 0, 200].map((more) => 'x'.repeat(bytes + more))

  it.each<[string, Message[]]>([
    ['the depth of an input', DEPTHS.map((depth) => start('single', nested(depth)))],
    ['the depth of a signal', DEPTHS.map((depth) => signal('plain', 'go', nested(depth)))],
    ['the depth of a command', DEPTHS.map((depth) => ({ to: 'inbox', name: 'take', args: [nested(depth)] }))],
    ['the size of an input', [...around(512_000), ...around(524_288)].map((input) => start('plain', input))],
    ['the size of a signal', around(131_072).map((data) => signal('plain', 'go', data))],
  ])('on both sides of the limit on %s', (_, messages) => {
    const { modules, outcomeOf } = sendersOf(messages)
    return withHost(modules, async (scenario) => {
      const outcomes: string[] = []
      for (const index of messages.keys()) outcomes.push(await outcomeOf(scenario, 'entity', index))
      expect(outcomes).not.toContain('a dead letter')
      expect(outcomes[0]).toBe('ok')
      expect(outcomes.at(-1)).not.toBe('ok')
    })
  })
})

describe('a child or a command that its receiver cannot take fails the step', () => {
  const text = task('text', (_, size: number) => kB(size))
  const { plain, thrice, inbox } = RECEIVERS
  const options = { shards, onFailure: 'fail' } as const

  it.each([
    ['the input of a child', graph('p', options, (w) => w.child(thrice, w.run(text, 200))), /takes \d+ bytes/],
    ['a command', graph('p', options, (w) => w.call(inbox, 'a').take(w.run(text, 300))), /takes \d+ bytes/],
    ['the id of an entity', graph('p', options, (w) => w.call(inbox, w.run(text, 1)).take(1)), /1 to 256 characters/],
    [
      'inherited labels',
      workflow('p', options, (ctx) => ctx.child(plain, 1, { labels: { b: 'x'.repeat(600) } })),
      /1024 bytes, including inherited ones/,
    ],
  ])('%s', (_, parent, error) =>
    withHost([RECEIVERS, measure, text, parent], async ({ app }) => {
      expect(await errorOf(app.invoke('p', undefined, { labels: { a: 'x'.repeat(600) } }))).toMatch(error)
    }),
  )
})

it.each<[string, object, RegExp]>([
  ['a large input', { input: kB(3) }, /at most 2048 bytes/],
  ['an input that looks like a reference', { input: REFERENCE }, /is reserved/],
  ['a priority of 6', { priority: 6 }, /priority is 6/],
  ['large labels', { labels: { a: kB(2) } }, /1024 bytes/],
])('a schedule with %s cannot be defined', (_, options, error) => {
  expect(() => schedule('s', { cron: '* * * * *', input: 1, ...options }, RECEIVERS.plain)).toThrow(error)
})

it('an ordered queue does not go on without a start that is too large, because its command fails', () => {
  const t = new OrderedApp()
  return t.run(async () => {
    await t.add({ n: 0 })
    const large = { n: 1, text: kB(600) }
    expect(await errorOf(t.add(large, { n: 2 }))).toMatch(INPUT_TOO_LARGE)
    await t.add({ n: 1 }, { n: 2 })
    await t.expectOrder([0, 1, 2])
    expect(await Array.fromAsync(t.app.listDeadLetters(t.Sender))).toEqual([])
  })
})
