import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { applyDelta } from '../../../../src/app/model/entity/delta/format.js'
import { reduce } from '../../../../src/app/model/entity/isolation/draft.js'
import { FrozenState } from '../../../../src/app/model/entity/isolation/frozen-state.js'
import { applyEdit } from '../../../../src/app/model/entity/patch/apply-edit.js'
import { EditWriter, NO_EDIT } from '../../../../src/app/model/entity/patch/edit-writer.js'
import { cloneValue, decode, encode } from '../../../../src/app/model/entity/values/values.js'
import { valueFromJson, valueToJson } from '../../../../src/client/data/value-json.js'

const range = (length: number) => Array.from({ length }, (_, at) => at)

function stateOf(size: number) {
  return {
    count: 0,
    value: null as unknown,
    numbers: range(size).map((at) => at % 3),
    items: range(size).map((id) => ({ id, tags: ['a'] })),
    dates: range(size).map((ms) => new Date(ms)),
    users: Object.fromEntries(range(size).map((id) => [`u${id}`, { id }])) as Record<string, { id: number }>,
    map: new Map<unknown, { id: number }>(range(size).map((id) => [id, { id }])),
    set: new Set<unknown>(range(size)),
    text: '😀a'.repeat(12 + size),
    bytes: new Uint8Array(32 + size),
  }
}
type State = ReturnType<typeof stateOf>
type Change = (s: State, n: number) => unknown

/** Runs a reducer on `state`, and returns its delta. */
function deltaOf(state: object, reducer: (s: State) => unknown): Uint8Array | null {
  return reduce(state, { addedBytes: 0, operations: 0 }, (draft) => void reducer(draft as State))
}

/** Applies a delta, and checks the result by its encoding, which includes the order of keys. */
function expectSameAfter(loaded: unknown, delta: Uint8Array | null, state: unknown): unknown {
  const applied = delta === null ? loaded : applyDelta(loaded, decode(delta), { operations: 0 })
  if (Buffer.compare(encode(applied), encode(state)) !== 0) expect(encode(applied)).toEqual(encode(state))
  return applied
}

const set = (s: State, fields: Partial<State>) => Object.assign(s, fields)
const item = (id: number) => ({ id, tags: [] })

/** Changes whose delta must be small, however large the state is. */
const smallChanges: Record<string, Change> = {
  'an increment': (s) => s.count++,
  'a push': (s, n) => s.items.push(item(n)),
  'a pop': (s) => s.items.pop(),
  'a shift': (s) => s.items.shift(),
  'an unshift': (s, n) => s.items.unshift(item(n)),
  'a splice': (s, n) => s.items.splice(n, 1, item(n), item(n)),
  'a change inside an item': (s, n) => s.items.find(({ id }) => id >= n)?.tags.push('b'),
  'a truncation': (s, n) => Object.assign(s.items, { length: Math.min(n, s.items.length) }),
  'a sort that moves one item': (s, n) => {
    if (s.items[0]) s.items[0].id += n
    s.items.sort((a, b) => a.id - b.id)
  },
  'a filter': (s, n) => set(s, { items: s.items.filter(({ id }) => id !== n) }),
  'a map': (s, n) => set(s, { items: s.items.map((each) => (each.id === n ? { ...each, tags: [] } : each)) }),
  'a spread of an array': (s, n) => set(s, { numbers: [...s.numbers, n] }),
  'a sliding window': (s, n) => s.numbers.push(n) && set(s, { numbers: s.numbers.slice(1) }),
  'a shift of repeated numbers': (s) => s.numbers.shift(),
  'distant assignments': (s, n) => s.numbers.length > 0 && s.numbers.fill(n, 0, 1).fill(n, -1),
  'a shift of dates': (s, n) => s.dates.shift() && s.dates.push(new Date(n)),
  'a date changed in place': (s, n) => s.dates.find((date) => +date >= n)?.setTime(n + 7),
  'a new key': (s, n) => Object.assign(s.users, { [`u${n}`]: { id: -0 }, [n]: { id: n } }),
  'a deleted key': (s, n) => delete s.users[`u${n}`],
  'a spread of an object': (s, n) => set(s, { users: { ...s.users, [`u${n}`]: { id: Number.POSITIVE_INFINITY } } }),
  'a change through a descriptor': (s, n) => {
    const descriptor = Object.getOwnPropertyDescriptor(s.users, `u${n}`)
    if (descriptor) (descriptor.value ?? descriptor.get!()).id++
  },
  'an entry of a map': (s, n) => s.map.set(n % 2 === 0 ? n : `k${n}`, { id: n + 1 }),
  'a change inside a map': (s, n) => s.map.has(n) && s.map.get(n)!.id++,
  'a key that moves to the end': (s, n) => {
    const entry = s.map.get(n)
    if (s.map.delete(n)) s.map.set(n, entry!)
  },
  'a copy of a map': (s, n) => set(s, { map: new Map(s.map).set(n, { id: 1 }) }),
  'a cleared map': (s) => s.map.clear(),
  'a member of a set': (s, n) => s.set.delete(n) || s.set.add(n),
  'a copy of a set': (s, n) => set(s, { set: new Set([...s.set, -n]) }),
  'appended text': (s, n) => set(s, { text: s.text + n }),
  'a changed emoji': (s, n) => set(s, { text: s.text.replace('😀', n % 2 === 0 ? '😁' : '🈀') }),
  'a byte': (s, n) => s.bytes.fill(n + 1, n, n + 1),
  'a moved item': (s) => set(s, { value: s.items.pop() }),
}

const otherChanges: Change[] = [
  (s) => s.items.reverse(),
  (s) => s.dates.reverse(),
  (s) => s.numbers.copyWithin(1, 0),
  (s) => s.set.clear(),
  (s) => set(s, { users: Object.fromEntries(Object.entries(s.users).reverse()) }),
  (s) => set(s, { value: s.items, items: cloneValue(s.items) }),
  (s) => set(s, { value: s.users, users: cloneValue(s.users) }),
  (s) => set(s, { value: s.dates[0] }),
  (s) => set(s, { value: s.bytes }),
  (s) => s.dates.length > 0 && s.dates.unshift(s.dates.at(-1)!),
  (s, n) => set(s, { value: [undefined, [], [n], { n }, new Set([n]), BigInt(n)][n] }),
  (s, n) => set(s, { bytes: Uint8Array.from([n, ...s.bytes]) }),
]

describe('the delta of a reducer', () => {
  it('turns the old state into the new one', async () => {
    const step = fc.tuple(fc.constantFrom(...Object.values(smallChanges), ...otherChanges), fc.nat(5))
    const reproduces = (size: number, reducers: [Change, number][][]) => {
      const state = stateOf(size)
      let loaded: unknown = cloneValue(state)
      for (const steps of reducers) {
        const delta = deltaOf(state, (s) => steps.map(([change, n]) => change(s, n)))
        loaded = expectSameAfter(loaded, delta, state)
      }
    }
    const reducers = fc.array(fc.array(step, { maxLength: 30, size: 'max' }), { maxLength: 4 })
    await fc.assert(fc.property(fc.nat(7), reducers, reproduces), { numRuns: 500, seed: 1 })
  })

  // This is not among the random changes, because a reducer may not store NaN once it has read a missing key.
  it('carries a NaN that is stored on purpose', () => {
    const state = stateOf(2)
    const loaded = cloneValue(state)
    const delta = deltaOf(state, (s) => set(s, { users: { ...s.users, u0: { id: Number.NaN } } }))
    expect(expectSameAfter(loaded, delta, state)).toMatchObject({ users: { u0: { id: Number.NaN } } })
  })

  it.each(Object.entries(smallChanges))('is small for %s in a large state', (_, change) => {
    const state = stateOf(500)
    const delta = deltaOf(state, (s) => change(s, 250))
    expectSameAfter(stateOf(500), delta, state)
    expect(delta!.length).toBeLessThan(70)
  })

  it.each([0, 1, 511, 512, 513, 1_024, 1_487, 1_488, 1_489, 2_000])(
    'is small for an insertion at %i of 2,000',
    (at) => {
      const create = () => ({ text: 'ab'.repeat(1_000), bytes: Uint8Array.from(range(2_000)) })
      const state = create()
      const delta = deltaOf(state, (s) => {
        s.text = `${s.text.slice(0, at)}x${s.text.slice(at)}`
        s.bytes = Uint8Array.from([...s.bytes].toSpliced(at, 0, 7))
      })
      expectSameAfter(create(), delta, state)
      expect(delta!.length).toBeLessThan(70)
    },
  )

  it('is null if the reducer only reads, or writes what is already there', () => {
    const reducer = (s: State) => [JSON.stringify(s), set(s, { count: 0, items: s.items, text: s.text })]
    expect(deltaOf(stateOf(3), reducer)).toBeNull()
  })

  it.each([
    ['an array', () => [1, 2, 3], (s: number[]) => s.reverse().fill(0)],
    ['a map', () => new Map([[1, 2]]), (s: Map<number, number>) => s.clear()],
  ])('can replace a state that is %s', (_, create, reducer) => {
    const state = create()
    expectSameAfter(create(), deltaOf(state, reducer as never), state)
  })
})

describe('a watched state', () => {
  /** Runs reducers, checks that a watcher can follow them through the frozen copy, and returns the edit that it gets. */
  function editOf(state: State, reducers: readonly ((s: State) => unknown)[]): string {
    const frozen = new FrozenState(state)
    const before = frozen.evaluate((copy) => copy)
    const shown = cloneValue(state)
    for (const reducer of reducers) {
      const delta = deltaOf(state, reducer)
      if (delta !== null) frozen.onChanged(delta)
    }
    const after = frozen.evaluate((copy) => copy, before)
    const edit = new EditWriter().between(before, after)
    const edited = edit === NO_EDIT ? shown : applyEdit(shown, valueFromJson(JSON.parse(edit)))
    expect(JSON.stringify(valueToJson([before, after, edited]))).toBe(
      JSON.stringify(valueToJson([shown, state, state])),
    )
    return edit
  }

  it('reaches its watcher after any changes, and grows by at most three bytes per character of the edit', async () => {
    const step = fc.tuple(fc.constantFrom(...Object.values(smallChanges), ...otherChanges), fc.nat(5))
    const follows = (size: number, reducers: [Change, number][][]) => {
      const state = stateOf(size)
      const edit = editOf(
        state,
        reducers.map((steps) => (s) => steps.map(([change, n]) => change(s, n))),
      )
      expect(encode(state).length - encode(stateOf(size)).length).toBeLessThanOrEqual(3 * edit.length)
    }
    await fc.assert(fc.property(fc.nat(7), fc.array(fc.array(step), { maxLength: 4 }), follows))
  })

  it('keeps a Buffer that a reducer changes a Buffer', () => {
    const state = { ...stateOf(0), bytes: Buffer.alloc(500) }
    expect(editOf(state, [(s) => s.bytes.fill(1, 7, 8)]).length).toBeLessThan(90)
  })

  it.each(Object.entries(smallChanges))('has a small edit for %s', (_, change) => {
    expect(editOf(stateOf(100), [(s) => change(s, 50)]).length).toBeLessThan(90)
  })
})
