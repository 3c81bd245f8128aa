import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { cloneValue, entity } from '../../../../src/app/index.js'
import { definitionOf } from '../../../../src/app/model/entity/definition.js'
import { reduce } from '../../../../src/app/model/entity/isolation/draft.js'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import { EntityMachine } from '../../../../src/app/model/entity/machine.js'
import { encode } from '../../../../src/app/model/entity/values/values.js'
import { testEntity } from '../../../../src/testing/index.js'

type Dictionary = Record<string, Record<string, unknown>>

const initialState = () => ({
  value: null as unknown,
  users: {} as Dictionary,
  players: [{ chips: 100 }, { chips: 5 }],
  items: [] as unknown[],
  map: new Map<unknown, { n: number }>([['a', { n: 1 }]]),
  set: new Set<unknown>([1]),
  date: new Date(0),
  bytes: new Uint8Array(2),
})
type State = ReturnType<typeof initialState>
type Change = (s: State) => unknown

/** Defines an entity that can run `change` as a reducer, in a command, or in a view. */
function define(change: Change) {
  return entity(
    'box',
    { initialState, events: { changed: (s) => void change(s) } },
    {
      commands: { create() {}, reduce: (ctx) => ctx.emit('changed'), direct: (ctx) => change(ctx.state as State) },
      views: { direct: (s) => change(s as State) },
    },
  )
}

/** Creates the entity first, because the first commit always has a snapshot, which would validate the state. */
function boxWith(change: Change) {
  const box = testEntity(define(change))
  box.call.create()
  return box
}

const store =
  (make: Change): Change =>
  (s) =>
    Object.assign(s, { value: make(s) })
const nest = (depth: number, inner: unknown): unknown => (depth === 0 ? inner : [nest(depth - 1, inner)])

describe('a reducer fails at once and changes nothing', () => {
  it.each<[string, Change, RegExp]>([
    ['half an emoji', store(() => '😀'.slice(0, 1)), /lone surrogate, at .state.value/],
    ['half an emoji as a key', (s) => Object.assign(s.users, { '\ud83d': {} }), /lone surrogate/],
    ['half an emoji in a set', (s) => s.set.add('\ud83d'), /lone surrogate/],
    ['a function', store(() => ({ run() {} })), /a function, at .state.value.run/],
    ['a class instance', (s) => s.items.push(/x/), /class RegExp/],
    ['a huge bigint', store(() => 1n << 70n), /over 64 bits/],
    ['a gap in an array', (s) => Object.assign(s.items, { 999999999: 1 }), /holes/],
    ['a deleted array item', (s) => Reflect.deleteProperty(s.players, 0), /holes/],
    ['a negative index', (s) => Reflect.set(s.items, -1, 1), /property -1 on this Array/],
    ['a property of a map', (s) => Reflect.set(s.map, 'b', 1), /property b on this Map/],
    ['an object as a key', (s) => s.map.set({}, { n: 1 }), /an object as a key/],
    ['an alias', store((s) => s.players[0]), /the object at .state.value is also in another place/],
    ['an alias inside a new object', store((s) => [...s.map.values()]), /also in another place/],
    ['a new object twice', store(() => Array(2).fill({})), /also in another place/],
    ['a cycle', (s) => s.items.push(s), /also in another place/],
    ['deep nesting', store(() => nest(101, 0)), /nested over 100 deep/],
    ['a part that was moved too deep', store((s) => nest(99, s.players.pop())), /nested over 100 deep/],
    ['too much', store(() => 'x'.repeat(1_000_000)), /would take \d+ bytes/],
  ])('if it leaves %s in the state', (_, change, expected) => {
    const box = boxWith(change)
    expect(box.call.reduce).toThrow(expect.objectContaining({ message: expect.stringMatching(/changed nothing/) }))
    expect(box.call.reduce).toThrow(expected)
    expect(box.state).toEqual(initialState())
  })
})

describe.each([
  ['__proto__', 'admin'],
  ['__proto__', 'toString'],
  ['constructor', 'keys'],
  ['constructor', '__proto__'],
  ['hasOwnProperty', 'call'],
])('assigning to [%s][%s]', (user, field) => {
  it.each(['the state', 'a new object'])('of %s fails and pollutes nothing', (where) => {
    const inherited = () => (({}) as Dictionary)[user]![field]
    const before = inherited()
    const box = boxWith((s) => {
      const users: Dictionary = where === 'the state' ? s.users : {}
      users[user] ??= {}
      users[user][field] = {}
    })
    for (const run of [box.call.reduce, box.call.direct, () => box.query('direct')]) {
      expect(run).toThrow(/use a Map for keys that callers choose/)
      expect(inherited()).toBe(before)
    }
    expect(box.events).toEqual([])
  })
})

describe('a module-level object', () => {
  it('is copied into each state, even if the same reducer goes on to change it', () => {
    const empty = initialState()
    const change: Change = (s) => {
      Object.assign(s, empty)
      s.items.push('pen')
      s.users.ann = {}
      s.map.get('a')!.n++
      s.map.set('b', { n: 0 })
      s.set.add(2)
      s.bytes[0]!++
      s.date.setTime(+s.date + 1)
    }
    for (const box of [boxWith(change), boxWith(change)]) {
      box.call.reduce()
      expect(box.state).toMatchObject({ items: ['pen'], bytes: Uint8Array.of(1, 0), date: new Date(1) })
      expect(empty).toEqual(initialState())
    }
  })

  it('is refused if reducers change it before they store it', () => {
    const shared: string[] = []
    const box = boxWith(store(() => shared.push('pen') && shared))
    expect(box.call.reduce).toThrow(/a module-level constant, that has been changed/)
  })
})

describe('a command or view', () => {
  it.each<Change>([
    (s) => s.players.reverse(),
    (s) => s.players[0]!.chips++,
    (s) => Reflect.deleteProperty(s, 'value'),
    (s) => s.map.get('a')!.n++,
    (s) => s.set.clear(),
    (s) => s.date.setTime(5),
    (s) => s.bytes.fill(1),
  ])('cannot change the state (%#)', (change) => {
    const box = boxWith(change)
    expect(box.call.direct).toThrow(/only reducers may change it/)
    expect(() => box.query('direct')).toThrow(/only reducers may change it/)
  })

  it('can return and clone parts of the state', () => {
    const box = boxWith((s) => [s, { ...s }, cloneValue(s)])
    expect(box.call.direct()).toStrictEqual([initialState(), initialState(), initialState()])
    expect(boxWith((s) => structuredClone(s)).call.direct).toThrow(/use cloneValue/)
  })
})

describe('a reducer', () => {
  const changes: Change[] = [
    (s) => s.players.push({ chips: s.players.length }),
    (s) => s.players.sort((a, b) => a.chips - b.chips),
    (s) => s.items.unshift(s.players.shift()),
    (s) => s.items.splice(1, 1, 'é'.repeat(50), -0),
    (s) => s.players[0] && s.players[0].chips++,
    (s) => Object.assign(s, { players: s.players.filter(({ chips }) => chips > 1) }),
    (s) => Object.assign(s, { map: new Map(s.map), set: new Set(s.set) }),
    (s) => Object.assign(s.users, { constructor: { n: s.set.size } }),
    (s) => s.map.set(s.map.size, { n: 0 }).delete('a'),
    (s) => Array.from(s.map, ([, each]) => each.n++),
    (s) => s.set.add(s.map.values().reduce((sum, { n }) => sum + n, 0)),
    (s) => s.set.add(s.players.indexOf(s.value as never)),
    store((s) => s.players.at(-1)),
    store((s) => s.map.get('a')),
    store((s) => ({ next: s.value })),
    store(() => null),
    (s) => {
      const player = { chips: 0 }
      s.players.push(player)
      player.chips = s.players.indexOf(player)
    },
  ]

  function isTree(value: unknown, seen = new Set<unknown>()): boolean {
    if (typeof value !== 'object' || value === null) return true
    if (seen.has(value)) return false
    seen.add(value)
    return [...(value instanceof Map ? value.values() : Object.values(value))].every((inner) => isTree(inner, seen))
  }

  it('behaves as on plain objects, and fails exactly if it leaves an alias', async () => {
    const agrees = (reducers: Change[][]) => {
      const [plain, guarded] = [initialState(), initialState()]
      for (const steps of reducers) {
        const reducer = (s: object) => steps.map((change) => change(s as State))
        const cost = { addedBytes: encode(guarded).length, operations: 0 }
        reducer(plain)
        if (!isTree(plain)) return void expect(() => reduce(guarded, cost, reducer)).toThrow(/also in another place/)
        reduce(guarded, cost, reducer)
        // `structuredClone` throws if a proxy was left in the state.
        expect(structuredClone(guarded)).toEqual(cloneValue(plain))
        expect(encode(guarded).length).toBeLessThanOrEqual(cost.addedBytes)
      }
    }
    await fc.assert(fc.property(fc.array(fc.array(fc.constantFrom(...changes))), agrees), { numRuns: 500, seed: 1 })
  })

  it('that reads a lot causes no earlier snapshot, because a load does not run it', () => {
    const Box = define((s) => Array.from({ length: 200_000 }, () => s.value))
    const machine = new EntityMachine(
      definitionOf(Box),
      { shard: { app: 'test', type: 'box', number: 0 }, id: 'a' },
      null,
      appLimits,
    )
    const call = { id: '', issuedAt: 0, name: 'reduce', caller: null, args: encode([]) }
    const writesSnapshot = () => machine.call(call, 0).transition.rows.some(({ key }) => key.at(-1) === 'state')
    expect(Array.from({ length: 5 }, writesSnapshot)).toEqual([true, false, false, false, false])
  })
})

describe('a copy of the state that is made from its property descriptors', () => {
  const changeCopy: Change = (s) => {
    const copy: State = Object.create(Object.prototype, Object.getOwnPropertyDescriptors(s))
    copy.items.push(1)
  }

  it.each<[string, (box: ReturnType<typeof boxWith>) => unknown]>([
    ['command', (box) => box.call.direct()],
    ['view', (box) => box.query('direct')],
  ])('does not let a %s change the state', (_, call) => {
    const box = boxWith(changeCopy)
    expect(() => call(box)).toThrow('only reducers may change it')
    expect(box.state).toEqual(initialState())
  })
})
