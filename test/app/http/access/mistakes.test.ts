// What the compiler and `expose` say about an exposure that leaves something out. A deploy runs `expose` too.
import { describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { checkHttpOptions } from '../../../../src/app/http/service.js'
import { entity, expose, exposeList, fn, graph, workflow } from '../../../../src/app/index.js'
import type { Client } from '../../../../src/browser/index.js'

const authorize = 'everybody'
const Cents = z.string().transform(Number)

const Wallet = entity(
  'wallet',
  { initialState: () => ({ owner: '' }), events: {}, indexes: { byOwner: { on: ['owner'] } } },
  {
    createdBy: 'any',
    schemas: { pay: [z.string(), Cents], covers: [Cents] },
    commands: { pay(_, _to: string, _cents: number) {}, give(_, _to: string, _cents: number) {}, close() {} },
    views: { covers: (_, cents: number) => cents < 100, exceeds: (_, cents: number) => cents < 100 },
    live: {
      input: z.int(),
      initialState: () => ({}),
      tick() {},
      views: { all: (state) => state, part: (_, name: string) => name },
    },
  },
)

const unchecked = workflow('unchecked', async (_, cents: number) => cents)
const order = workflow(
  'order',
  { input: z.object({ cents: Cents }), signals: { tip: Cents }, updates: { add: { input: Cents }, ping: {} } },
  async () => {},
)

it.each<[string, () => unknown]>([
  [
    "authorize: ({ caller, id }) => caller === id, or authorize: 'everybody'",
    // @ts-expect-error
    () => expose(Wallet, { commands: ['close'] }),
  ],
  // @ts-expect-error
  ['expose(order) does not say who may use it', () => expose(order)],
  // @ts-expect-error
  ['expose(order) does not say who may use it', () => expose(order, { sharedWith: 'everybody' })],
  // @ts-expect-error
  ['the list byOwner of wallet does not say who may use it', () => exposeList(Wallet, 'byOwner', { prefix: [] })],
  // @ts-expect-error
  ['has authorize: "everyone"', () => expose(order, { authorize: 'everyone' })],
  // @ts-expect-error
  ['has sharedWith: "admin"', () => expose(order, { authorize, sharedWith: 'admin' })],
  // @ts-expect-error
  ['authorizeId is "everybody"', () => expose(order, { authorize, authorizeId: 'everybody' })],
  // @ts-expect-error
  ['there is no option "sharedWith"', () => expose(Wallet, { commands: ['close'], authorize, sharedWith: authorize })],
  // @ts-expect-error
  ['there is no option "views"', () => expose(order, { views: [], authorize })],
  ['not the operation start', () => expose(order, { operations: ['result'], authorize, authorizeId: () => true })],
  ['add a rule such as sharedWith', () => expose(order, { operations: ['list'], authorize })],
  // @ts-expect-error
  ['add schemas: { give: [z.…, z.…] }', () => expose(Wallet, { commands: ['give'], authorize })],
  // @ts-expect-error
  ['one schema per argument in schemas.exceeds', () => expose(Wallet, { views: ['exceeds'], authorize })],
  // @ts-expect-error
  ['one schema per argument in live.schemas.part', () => expose(Wallet, { live: { views: ['part'] }, authorize })],
  // @ts-expect-error
  ['add input: z.…', () => expose(unchecked, { authorize })],
  // @ts-expect-error
  ['add signals: { go: z.… }', () => expose(unchecked, { signals: ['go'], authorize })],
  // @ts-expect-error
  ['add updates: { go: { input: z.… } }', () => expose(unchecked, { updates: ['go'], authorize })],
])('a mistake is reported with "%s"', (advice, define) => {
  expect(define).toThrow(advice)
})

describe.each([
  ['a function', fn('a', { shards: 1 }, (_, cents: number) => cents), fn('a', () => 1)],
  ['a graph', graph('a', { shards: 1 }, (_, cents: number) => cents), graph('a', () => 1)],
  ['a workflow', workflow('a', { shards: 1 }, async (_, cents: number) => cents), workflow('a', async () => 1)],
] as const)('%s without a schema', (_, takingInput, takingNone) => {
  it('cannot be started by clients if it takes an input', () => {
    // @ts-expect-error
    expect(() => expose(takingInput, { authorize })).toThrow('add input')
  })

  it('can be started by clients if it takes none', () => {
    expect(() => expose(takingNone, { authorize })).not.toThrow()
  })

  it('can have its result exposed', () => {
    expect(() => expose(takingInput, { operations: ['result'], authorize })).not.toThrow()
  })
})

it.each([{ views: ['all'] }, { input: true }] as const)('a second rule for live: %j is refused', (live) => {
  const first = expose(Wallet, { commands: ['close'], live, authorize: () => false })
  const second = expose(Wallet, { commands: ['pay'], live, authorize })
  expect(() => checkHttpOptions({ expose: [first, second] })).toThrow('exposed twice')
})

// The compiler checks this function. It never runs.
void function useTypes() {
  expose(Wallet, {
    commands: ['pay', 'close'],
    views: ['covers'],
    authorize({ name, input }) {
      if (name === 'pay') expectTypeOf(input).toEqualTypeOf<readonly [string, number]>()
      if (name === 'covers') expectTypeOf(input).toEqualTypeOf<readonly [number]>()
      // @ts-expect-error The command is not exposed.
      return name !== 'give'
    },
  })

  exposeList(Wallet, 'byOwner', {
    schemas: [Cents],
    prefix: [],
    authorize: ({ input: [cents] }) => cents.toFixed() === '1',
  })

  const chosen = expose(order, {
    operations: ['start', 'result'],
    signals: ['tip'],
    updates: ['add', 'ping'],
    authorize({ operation, name, input }) {
      if (operation === 'start') expectTypeOf(input).toEqualTypeOf<{ cents: number }>()
      if (operation === 'signal' || name === 'add') expectTypeOf(input).toEqualTypeOf<number>()
      if (operation === 'result' || name === 'ping') expectTypeOf(input).toBeUndefined()
      return true
    },
    authorizeId: ({ id, input }) => id === input.cents.toFixed(),
    labels: ({ input }) => ({ cents: input.cents.toFixed() }),
  })
  const generated = expose(order, { authorize })

  return (withIds: Client<{ expose: [typeof chosen] }>, withoutIds: Client<{ expose: [typeof generated] }>) => {
    void withIds.start('order', { cents: '1' }, { id: '1' })
    // @ts-expect-error The app does not let pages choose ids.
    void withoutIds.start('order', { cents: '1' }, { id: '1' })
    // @ts-expect-error The update takes no data.
    void withIds.getRun('order', '1').update('ping', 1)
  }
}
