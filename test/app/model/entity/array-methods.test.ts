import * as fc from 'fast-check'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { applyDelta } from '../../../../src/app/model/entity/delta/format.js'
import { reduce } from '../../../../src/app/model/entity/isolation/draft.js'
import { ReadOnlyAccess } from '../../../../src/app/model/entity/isolation/read-only.js'
import { StateNode } from '../../../../src/app/model/entity/isolation/state-proxy.js'
import { decode, encode } from '../../../../src/app/model/entity/values/values.js'

const row = (id: number) => ({ id, tags: [id] })
const stateOf = (length: number) => ({ rows: Array.from({ length }, (_, id) => row(id)) })
type Row = ReturnType<typeof row>
type State = ReturnType<typeof stateOf>

function run<S extends object>(state: S, reducer: (s: S) => unknown) {
  const cost = { addedBytes: 0, operations: 0 }
  const delta = reduce(state, cost, (draft) => void reducer(draft as S))
  return { delta, ...cost }
}

describe('the array methods in a reducer', () => {
  interface Lists {
    list: unknown[]
    other: unknown[]
  }
  type Step = (s: Lists, n: number, m: number) => unknown

  const isRow = (item: unknown): item is Row => typeof item === 'object' && item !== null && 'id' in item
  const rank = (item: unknown) => (isRow(item) ? item.id : Number(item ?? 0))
  const above = (n: number) => (item: unknown) => rank(item) > n
  const itemOf = (n: number) => [row(n), new Date(n), row(n), n, row(n), `${n}`, undefined].at(n % 7)
  const edit = (item: unknown) => {
    if (isRow(item)) return item.id % 2 === 0 ? item.id++ : item.tags.unshift(0)
    return item instanceof Date ? item.setTime(+item + 1) : item
  }
  const steps: Step[] = [
    (s, n) => s.list.push(itemOf(n)),
    (s) => s.list.pop(),
    (s) => s.list.shift(),
    (s, n, m) => s.list.unshift(itemOf(n), itemOf(m)),
    (s, n, m) => s.list.splice(n, m),
    (s, n, m) => s.list.splice(n, m, itemOf(m)),
    (s, n) => s.list.splice(n),
    (s, n, m) => s.list.splice(m, 0, ...s.list.splice(n, 1)),
    (s) => s.other.unshift(s.list.shift()),
    (s) => s.list.reverse() === s.list,
    (s) => s.list.sort() === s.list,
    (s, n) => s.list.sort((a, b) => n * (rank(a) - rank(b))) === s.list,
    (s, n) => edit(s.list.at(n)),
    (s, n) => edit(s.list.find(above(n))),
    (s, n) => edit(s.list.findLast(above(n))),
    (s, n) => s.list.indexOf(s.list.at(n)),
    (s, n) => [s.list.some(above(n)), s.list.every(above(n)), s.list.findIndex(above(n))],
    (s, n, m) => s.list.slice(n, m).map(edit),
    (s) => s.list.map(edit),
    (s, n) => [s.list.includes(s.list.at(n)), s.list.includes(n), s.list.includes(undefined), s.list.includes(n, n)],
    (s, n) => s.list.reduce((sum: number, item, at) => sum + rank(at === n ? edit(item) : item), 0),
    (s) => s.list.length > 0 && s.list.includes(s.list.reduce((first) => first, s.list[0])),
    (s, n) => Array.from(s.list.entries(), ([at, item]) => (at === n ? [edit(item), s.list.shift()] : at)),
    (s, n) => s.list.values().drop(Math.abs(n)).take(1).map(edit).toArray(),
    (s) => s.list.filter((item) => isRow(item) && item.tags.includes(3)),
    (s, n) => s.list.find((_, at, all) => at === n && all.shift()),
    (s, n) => void Object.assign(s, { list: s.list.filter(above(n)) }),
    (s, n) => void Object.assign(s, { list: [...s.list, itemOf(n)] }),
    (s) => void Object.assign(s, { list: s.other, other: s.list }),
    // These may leave an alias or a hole.
    (s) => s.other.push(s.list.find(isRow)),
    (s, n) => s.other.push(s.list.at(n)),
    (s) => s.list.unshift(s.list.findLast(isRow)),
    (s, n) => Reflect.set(s.list, Math.abs(n), itemOf(n)),
    (s, n) => Reflect.set(s.list, 'length', Math.abs(n)),
    (s, n) => delete s.list[n],
  ]

  function isStorable({ list, other }: Lists): boolean {
    const rows = [...list, ...other].filter(isRow)
    return new Set(rows).size === rows.length && [list, other].every((all) => Object.keys(all).length === all.length)
  }

  it('agree with plain JavaScript on their results, the state and the loaded state', async () => {
    const agrees = (items: number[], calls: [Step, number, number][]) => {
      const create = (): Lists => ({ list: items.map(itemOf), other: [row(9)] })
      const resultsOn = (s: Lists) => calls.map(([step, n, m]) => JSON.stringify(step(s, n, m)))
      const [plain, state] = [create(), create()]
      const results = resultsOn(plain)
      if (!isStorable(plain)) return void expect(() => run(state, resultsOn)).toThrow(/another place|hole|sparse/)
      const { delta, addedBytes } = run(state, (s) => expect(resultsOn(s)).toEqual(results))
      // `structuredClone` throws if a proxy was left in the state.
      expect(structuredClone(state)).toEqual(plain)
      expect(delta === null ? create() : applyDelta(create(), decode(delta), { operations: 0 })).toEqual(plain)
      expect(encode(state).length).toBeLessThanOrEqual(encode(create()).length + addedBytes)
    }
    const small = fc.integer({ min: -3, max: 7 })
    const calls = fc.array(fc.tuple(fc.constantFrom(...steps), small, small))
    await fc.assert(fc.property(fc.array(small), calls, agrees), { numRuns: 1_000 })
  })

  it('agree with plain JavaScript if a comparator changes the array', () => {
    const reducer = ({ rows }: State) => rows.sort((a, b) => (rows.shift() ? b.id - a.id : 0))
    const state = stateOf(4)
    run(state, reducer)
    expect(state.rows).toEqual(reducer(stateOf(4)))
  })

  it('copy a date that is stored elsewhere while its array moves', () => {
    const state = { copies: [] as Date[], dates: [new Date(1)] }
    run(state, (s) => [s.copies.push(s.dates[0]!), s.dates.unshift(new Date(2))])
    expect(state.copies[0]).not.toBe(state.dates[1])
  })
})

describe.each<[string, (rows: Row[]) => unknown]>([
  ['shift', (rows) => rows.shift()],
  ['unshift', (rows) => rows.unshift(row(1))],
  ['splice', (rows) => rows.splice(1, 1)],
  ['reverse', (rows) => rows.reverse()],
  ['sort', (rows) => rows.sort((a, b) => b.id - a.id)],
  ['the result of find', (rows) => rows.find(() => true)!.id++],
  ['the result of filter', (rows) => rows.filter(() => true)[0]!.id++],
  ['the result of slice', (rows) => rows.slice()[0]!.id++],
  ['the item of reduce', (rows) => rows.reduce((_, each) => each.id++, 0)],
  ['the first item of reduce', (rows) => rows.reduce((first) => first).id++],
  ['an entry', (rows) => rows.entries().next().value![1].id++],
  ['a spread', (rows) => [...rows][0]!.id++],
  ['the item of a callback', (rows) => rows.some((each) => each.id++)],
  ['the array of a callback', (rows) => rows.map((_, __, all) => all.pop())],
])('a change through %s', (_, change) => {
  it('fails after the reducer has returned', () => {
    const state = stateOf(3)
    const kept: Row[][] = []
    run(state, (s) => kept.push(s.rows))
    expect(() => change(kept[0]!)).toThrow('after its reducer returned')
    expect(state).toEqual(stateOf(3))
  })

  it('fails outside of a reducer', () => {
    const { rows } = new ReadOnlyAccess().wrap(stateOf(3)) as State
    expect(() => change(rows)).toThrow('only reducers may change it')
  })
})

describe('the number of proxy traps', () => {
  afterEach(() => vi.restoreAllMocks())

  /** The second column is the number of fields that the reducer's own callback reads for each item. */
  it.each<[string, number, (s: State) => unknown]>([
    ['one edit', 0, (s) => s.rows[5]!.id++],
    ['push and shift', 0, (s) => [s.rows.push(row(-1)), s.rows.shift()]],
    ['unshift and pop', 0, (s) => [s.rows.unshift(row(-1)), s.rows.pop()]],
    ['splice', 0, (s) => s.rows.splice(5, 2, row(-1))],
    ['reverse', 0, (s) => s.rows.reverse()],
    ['find', 1, (s) => s.rows.find(({ id }) => id < 0)],
    ['filter', 1, (s) => s.rows.filter(({ id }) => id !== 5)],
    ['reduce', 1, (s) => s.rows.reduce((sum, { id }) => sum + id, 0)],
    ['entries', 1, (s) => s.rows.entries().every(([, { id }]) => id >= 0)],
    ['includes', 0, (s) => s.rows.includes(row(-1))],
    ['sort', 2, (s) => s.rows.sort((a, b) => b.id - a.id)],
  ])('of %s grows by %i per item', (_, perItem, reducer) => {
    const traps = [vi.spyOn(StateNode.prototype, 'get'), vi.spyOn(StateNode.prototype, 'set')]
    const countFor = (length: number) => {
      for (const trap of traps) trap.mockClear()
      run(stateOf(length), reducer)
      return traps.reduce((sum, { mock }) => sum + mock.calls.length, 0)
    }
    expect(countFor(5_010) - countFor(10)).toBe(5_000 * perItem)
  })
})

it('a sort that moves nothing has no delta', () => {
  expect(run(stateOf(9), (s) => s.rows.sort((a, b) => a.id - b.id)).delta).toBeNull()
})

it('a move is read from its stored form', () => {
  const stored = Buffer.from('9301a4726f7773960200039301029182a2696403a4746167739103019301a2696407', 'hex')
  const loaded = applyDelta(stateOf(3), decode(stored), { operations: 0 })
  expect(loaded).toEqual({ rows: [{ id: 7, tags: [1] }, row(2), row(3)] })
})

describe.each(['list', 'map', 'set'] as const)('an iterator of a %s in a reducer', (field) => {
  const collections = () => ({
    list: [1, 2],
    map: new Map([
      ['a', 1],
      ['b', 2],
    ]),
    set: new Set([1, 2]),
  })

  it.each(['keys', 'values', 'entries', Symbol.iterator] as const)('goes on after an early exit: %s', (method) => {
    const restOf = (state: ReturnType<typeof collections>) => {
      const iterator: IteratorObject<unknown> = state[field][method]()
      iterator.find(() => true)
      return iterator.toArray()
    }
    let rest: unknown
    run(collections(), (state) => {
      rest = restOf(state)
    })
    expect(rest).toEqual(restOf(collections()))
  })
})
