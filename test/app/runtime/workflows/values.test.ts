import { expect, it } from 'vitest'
import { entity, graph, task, workflow } from '../../../../src/app/index.js'
import { applyEdit } from '../../../../src/app/model/entity/patch/apply-edit.js'
import { fromJson, toJson } from '../../../../src/browser/values.js'
import { valueFromJson, valueToJson } from '../../../../src/client/data/value-json.js'
import { decodeValue, encodeValue } from '../../../../src/client/data/values.js'
import { expensive } from '../../../support/cases.js'
import { type Scenario, withHost } from './fixtures.js'

const VALUE = {
  buffer: Buffer.from('hi'),
  bytes: Uint8Array.of(1),
  nested: new Map([['a', [Buffer.alloc(0)]]]),
  others: [-0, Number.NaN, 5n, 2 ** 60, undefined, new Date(5), new Set([1])],
}

const Box = entity(
  'box',
  {
    shards: 1,
    initialState: () => ({ value: null as unknown }),
    events: { put: (state, value: unknown) => (state.value = value) },
  },
  {
    commands: { put: (ctx, value: unknown) => ctx.emit('put', value), get: (ctx) => ctx.state.value },
  },
)
const echo = task('echo', (_, value: unknown) => value)
const child = graph('child', (w, value: unknown) => w.run(echo, value))
const relay = workflow('relay', async (ctx, input: unknown) => {
  await ctx.step('write', (step) => step.write(input))
  const signaled = await ctx.waitForSignal('value')
  const stepped = await ctx.step('step', () => signaled)
  const committed = await ctx.transaction('commit', () => stepped)
  const [large] = await ctx.step('large', () => [committed, 'x'.repeat(300_000)])
  return ctx.child(child, await ctx.run(echo, large))
})

async function throughEntity({ app, hosts }: Scenario, values: readonly unknown[]): Promise<unknown> {
  for (const value of values) await app.entity(Box, 'a').put(value)
  await hosts[0]!.restart()
  return app.entity(Box, 'a').get()
}

const PATHS: Record<string, (scenario: Scenario) => Promise<unknown>> = {
  'a key': ({ cluster: { db } }) => db.put('a', VALUE).then(() => db.get('a')),
  'a bucket': ({ cluster: { db } }) =>
    db
      .bucket(['b'])
      .put('a', VALUE)
      .then(() => db.bucket(['b']).get('a')),
  async 'a signal, all kinds of steps and a result'({ app }) {
    const run = await app.start(relay, null)
    await run.signal('value', VALUE)
    return run.result()
  },
  async 'an input and the output'({ app }) {
    const run = await app.start(relay, VALUE)
    for await (const event of run.output()) if (event.type === 'chunk') return event.chunk
    return undefined
  },
}

expensive(it).each(Object.entries(PATHS))('a value passes unchanged through %s', (_, send) =>
  withHost([Box, echo, child, relay], async (scenario) => expect(await send(scenario)).toStrictEqual(VALUE)),
)

it("a value without NaN, which a state refuses, passes unchanged through an entity's arguments, state and reply", () =>
  withHost([Box], async (scenario) => {
    const value = { ...VALUE, others: VALUE.others.filter((each) => !Number.isNaN(each)) }
    expect(await throughEntity(scenario, [value])).toStrictEqual(value)
  }))

it('a value passes unchanged through the JSON of the server and the socket client', () => {
  expect(valueFromJson(toJson(fromJson(valueToJson(VALUE))))).toStrictEqual(VALUE)
})

expensive(it).each([
  ['a longer Buffer', Buffer.alloc(500), Buffer.alloc(501)],
  ['an equal Buffer', new Uint8Array(500), Buffer.alloc(500)],
  ['an equal Uint8Array', Buffer.alloc(500), new Uint8Array(500)],
])("bytes in an entity's state can be replaced with %s", (_, before, after) =>
  withHost([Box], async (scenario) => expect(await throughEntity(scenario, [before, after])).toStrictEqual(after)),
)

it('a patched Buffer stays a Buffer', () => {
  expect(applyEdit(Buffer.from('h'), ['s', 1, 0, Buffer.from('i')])).toStrictEqual(Buffer.from('hi'))
})

it('bytes that are stored without a class are a Uint8Array', () => {
  expect(decodeValue(Buffer.from('c4026869', 'hex'), 'msgpack')).toStrictEqual(Uint8Array.of(104, 105))
})

it('a Date with a property is refused', () => {
  expect(() => encodeValue(Object.assign(new Date(5), { zone: 'UTC' }), 'msgpack')).toThrow('a property zone')
})

it('a step may return a cache that the program changes, with one warning', async () => {
  const rates = { eur: 0 }
  const quote = workflow('quote', (ctx) => ctx.step('rates', () => rates))
  await withHost([quote], async ({ app, hosts }) => {
    for (const eur of [1, 2, 3]) {
      rates.eur = eur
      expect(await app.invoke(quote, undefined)).toEqual({ eur })
    }
    expect(hosts[0]!.logs.filter((line) => /^warn.*shared object/.test(line))).toHaveLength(1)
  })
})
