import { describe, expect, it } from 'vitest'
import { entity } from '../../../../src/app/index.js'
import { EntryCache } from '../../../../src/app/model/entity/indexes/entries.js'
import { testEntity } from '../../../../src/testing/test-entity.js'

const entriesOf = (state: object, on: string[], include: string[] = []) =>
  new EntryCache({ value: state }).entriesOf([{ name: 'x', on, include }])[0]

describe('the entries of a state', () => {
  const ann = { user: 'ann', amount: 1 }
  const bob = { user: 'bob', amount: 2 }

  it.each<[string, object, string[], string[]]>([
    ['a nested field', { a: ann }, ['a.user'], ['ann']],
    ['falsy values', { a: 0, b: '', c: false }, ['a', 'b', 'c'], ['0,,false']],
    ['a null parent', { a: null, b: 1 }, ['b', 'a.user'], []],
    ['an inherited property', {}, ['constructor'], []],
    ['the distinct items of an array', { a: ['y', 'x', 'y', null] }, ['a'], ['x', 'y']],
    ['a set beside a plain field', { a: new Set([2, 1]), b: 't' }, ['b', 'a'], ['t,1', 't,2']],
    ['the keys and values of a map', { a: new Map([['k', ann]]) }, ['a', 'a.user'], ['k,ann']],
    ['two fields of each item', { a: [bob, ann, {}] }, ['a.user', 'a.amount'], ['ann,1', 'bob,2']],
  ])('cover %s', (_, state, on, expected) => {
    const entries = entriesOf(state, on)!
    expect('values' in entries && entries.values.map(String)).toEqual(expected)
  })

  it.each<[string, object, string[], string[], RegExp]>([
    ['NaN', { a: Number.NaN }, ['a'], [], /field a is NaN; expected a string/],
    ['two collections', { a: [1], b: [2] }, ['a', 'b'], [], /\["a","b"\]; expected at most one array/],
    ['nested collections', { a: [{ b: [ann] }] }, ['a.b.user'], [], /"a.b.user"; expected at most one array/],
    ['a long key', { a: 'x'.repeat(1_100) }, ['a'], [], /the values of a take 1102 bytes.*a prefix or a hash/],
    ['a large included field', { a: 1, b: 'x'.repeat(17_000) }, ['a'], ['b'], /fields b take.*with a view/],
  ])('are refused for %s', (_, state, on, include, message) => {
    expect(entriesOf(state, on, include)).toMatchObject({ message: expect.stringMatching(message) })
  })
})

describe('a declaration', () => {
  const initialState = (id: string) => ({ name: id, seller: { country: '' }, bids: [] as { user: string }[] })

  it.each<[object, RegExp]>([
    [{ on: ['nam'] }, /"nam"; expected one that initialState has \(name, seller, bids\)/],
    [{ on: ['name'], include: ['seller.city'] }, /"seller.city".*\(country\)/],
    [{ on: ['name.length'] }, /only objects have fields/],
    [{ on: ['name'], include: ['bids.user'] }, /crosses no array/],
    [{ on: [] }, /one or more/],
    [{ on: ['id'] }, /its entity's id/],
    [{ on: ['name'], unique: true }, /unique/],
  ])('%j is refused', (index, message) => {
    const model = { initialState, events: {}, indexes: { x: index as never } }
    expect(() => entity('lot', model, { createdBy: 'any', commands: {} })).toThrow(message)
  })

  it('with an unknown field does not compile', () => {
    const behavior = { createdBy: 'any', commands: {} } as const
    // @ts-expect-error The state has no such field.
    const define = () => entity('lot', { initialState, events: {}, indexes: { x: { on: ['nam'] } } }, behavior)
    expect(define).toThrow('nam')
  })

  it('fails a command in testEntity as it would on a host', () => {
    const Lot = entity(
      'lot',
      {
        initialState: (id) => ({ name: id }),
        events: { named: (state, name: string) => (state.name = name) },
        indexes: { byName: { on: ['name'] } },
      },
      { createdBy: 'any', commands: { rename: (ctx, name: string) => ctx.emit('named', name) } },
    )
    const lot = testEntity(Lot)
    expect(() => lot.call.rename('x'.repeat(2_000))).toThrow('does not fit the index byName')
    expect(lot.state.name).toBe('test')
  })
})
