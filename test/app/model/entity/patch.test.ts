import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { applyEdit, reuseEqualParts } from '../../../../src/app/model/entity/patch/apply-edit.js'
import { EditWriter, NO_EDIT } from '../../../../src/app/model/entity/patch/edit-writer.js'
import { findDifference } from '../../../../src/app/model/entity/values/equality.js'
import { valueFromJson, valueToJson } from '../../../../src/client/data/value-json.js'

/** Unlike `toStrictEqual`, this form also shows the order of properties, entries and members. */
const textOf = (value: unknown) => JSON.stringify(valueToJson(value))
const range = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => from + at)

function expectRoundTrip(before: unknown, after: unknown): void {
  const original = textOf(before)
  const edit = new EditWriter().between(before, after)
  expect(textOf(edit === NO_EDIT ? before : applyEdit(before, valueFromJson(JSON.parse(edit))))).toBe(textOf(after))
  expect(textOf(reuseEqualParts(before, after))).toBe(textOf(after))
  expect(textOf(before)).toBe(original)
  // JSON escapes half of a surrogate pair, which the codec would reject.
  expect(edit).not.toMatch(/\\ud[89a-f]/)
}

describe('a patch rebuilds the new value, and leaves the old one alone', () => {
  const name = fc.constantFrom('', 'a', 'b', 'id', '0', '7', '~1', '/', 'length', '__proto__')
  // The long text makes it cheaper to patch a part than to replace it.
  const leaf = fc.oneof(
    fc.constantFrom(null, undefined, 0, -0, 1, 1n, 'x', 'x'.repeat(300), new Date(0), new Date(1)),
    fc.uint8Array({ max: 1, size: 'medium' }),
  )
  const { value } = fc.letrec<{ value: unknown }>((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      leaf,
      fc.array(tie('value'), { maxLength: 5 }),
      fc.array(fc.tuple(name, tie('value')), { maxLength: 5 }).map((entries) => Object.fromEntries(entries)),
      fc.array(fc.tuple(name, tie('value')), { maxLength: 5 }).map((entries) => new Map(entries)),
      fc.array(tie('value'), { maxLength: 3 }).map((members) => new Set(members)),
    ),
  }))
  const picks = fc.array(fc.nat(5), { maxLength: 12 })

  it('for unrelated values', async () => {
    await fc.assert(fc.property(value, value, expectRoundTrip), { numRuns: 500 })
  })

  it.each([
    ['arrays', (entries: [string, unknown][]) => entries.map(([, part]) => part)],
    ['rows with ids', (entries: [string, unknown][]) => entries.map(([id, part]) => ({ id, part }))],
    ['objects', (entries: [string, unknown][]) => Object.fromEntries(entries)],
    ['maps', (entries: [string, unknown][]) => new Map(entries)],
    ['sets', (entries: [string, unknown][]) => new Set(entries.map(([, part]) => part))],
  ])('for %s that share some parts', async (_kind, build) => {
    const parts = fc.array(fc.tuple(name, value), { minLength: 6, maxLength: 6 })
    const property = fc.property(parts, picks, picks, (pool, first, second) => {
      const pick = (chosen: number[]) => build([['large', 'x'.repeat(9_000)], ...chosen.map((at) => pool[at]!)])
      expectRoundTrip(pick(first), structuredClone(pick(second)))
    })
    await fc.assert(property, { numRuns: 200 })
  })

  it('for texts and bytes that are overwritten in scattered places', async () => {
    const writes = fc.array(fc.tuple(fc.nat(1_999), fc.constantFrom('😁', '🨀', 'ab')), { maxLength: 30 })
    const property = fc.property(writes, (cells) => {
      const before = Array(2_000).fill('😀')
      const texts = [before, Object.assign([...before], Object.fromEntries(cells))].map((grid) => grid.join(''))
      expectRoundTrip(texts[0], texts[1])
      expectRoundTrip(new TextEncoder().encode(texts[0]), new TextEncoder().encode(texts[1]))
    })
    await fc.assert(property, { numRuns: 100 })
  })

  it('for windows of a series whose values repeat', async () => {
    const series = fc.array(fc.nat(2), { minLength: 200, maxLength: 200 })
    const window = fc.tuple(fc.nat(40), fc.integer({ min: 100, max: 200 }))
    const property = fc.property(series, window, window, (values, first, second) =>
      expectRoundTrip(values.slice(...first), values.slice(...second)),
    )
    await fc.assert(property, { numRuns: 50 })
  })

  it('for texts with surrogate pairs', async () => {
    const words = [
      '😀',
      '😁',
      '🨀',
      'a',
      ...range(0, 2).map((n) =>
        range(0, 60)
          .map((at) => `${n * at}😀`)
          .join(''),
      ),
    ]
    const text = picks.map((chosen) => chosen.map((at) => words[at]).join(''))
    await fc.assert(fc.property(text, text, expectRoundTrip), { numRuns: 500 })
  })
})

describe('a patch costs about the size of the change', () => {
  const prose = (from: number, to: number) => range(from, to).join(' word ')
  const row = (n: number) => ({ id: `player-${n}`, x: n, y: 0, name: `Player number ${n}` })
  const rows = (from: number, to: number) => range(from, to).map(row)
  const lines = (from: number, to: number) => range(from, to).map((n) => ({ text: `line ${n}`, at: n }))
  const byId = (list: { id: string }[]) => list.map((it) => [it.id, it] as const)
  const flags = (from: number, to: number) => range(from, to).map((n) => Math.sin(n * n) > 0)

  it.each([
    ['appending to a text', prose(0, 1_000), `${prose(0, 1_000)} token`, 6],
    ['appending to the last message', [{ text: prose(0, 999) }], [{ text: `${prose(0, 999)}!` }], 1],
    ['sliding a text', prose(0, 1_000), prose(2, 1_002), 100],
    ['editing both ends of a text', `a${prose(0, 1_000)}a`, `b${prose(0, 1_000)}b`, 70],
    ['appending to bytes', new Uint8Array(9_000), new Uint8Array(9_003), 20],
    ['sliding a list', lines(0, 1_000), lines(1, 1_001), 30],
    ['sliding a list of few distinct values', flags(0, 1_000), flags(3, 1_003), 100],
    ['sliding such a list backwards', flags(3, 1_003), flags(0, 1_000), 100],
    ['dropping half of a list', lines(0, 1_000), lines(500, 1_000), 0],
    ['prepending to a list', lines(1, 1_000), lines(0, 1_000), 30],
    ['moving the last row to the top', rows(0, 1_000), [row(999), ...rows(0, 999)], 70],
    ['removing a row and changing the next', rows(0, 900), [{ ...row(1), x: 5 }, ...rows(2, 900)], 0],
    ['sliding a map', new Map(byId(rows(0, 1_000))), new Map(byId(rows(1, 1_001))), 90],
    ['sliding an object', Object.fromEntries(byId(rows(0, 999))), Object.fromEntries(byId(rows(1, 1_000))), 80],
    ['adding to a set', new Set(range(0, 1_000)), new Set(range(0, 1_001)), 4],
  ])('for %s', (_change, before, after, changeBytes) => {
    expectRoundTrip(before, after)
    expect(new EditWriter().between(before, after).length).toBeLessThanOrEqual(changeBytes + 100)
  })

  it.each<[string, (cells: number[]) => unknown]>([
    ['bytes', (cells) => Uint8Array.from(cells)],
    ['text', (cells) => cells.join('')],
    ['numbers', (cells) => cells],
  ])('for ten scattered cells of a grid of %s', (_kind, gridOf) => {
    const [before, after] = [0, 1].map((paint) => gridOf(range(0, 10_000).map((at) => (at % 1_000 === 7 ? paint : 0))))
    expectRoundTrip(before, after)
    expect(new EditWriter().between(before, after).length).toBeLessThan(1_000)
  })

  it('but has a bounded number of edits to one byte array, each of which copies it', () => {
    const before = new Uint8Array(300_000)
    const after = before.map((_, at) => Number(at < 100_000 ? at % 200 === 0 : at === 299_999))
    expectRoundTrip(before, after)
    const [, ...splices] = JSON.parse(new EditWriter().between(before, after))
    expect(splices.length / 3).toBe(2)
  })

  it('and replaces the whole value if that is smaller', () => {
    const [before, after] = [0, 1].map((item) => ({ ['x'.repeat(10_000)]: Array(1_000).fill(item) }))
    expect(new EditWriter().between(before, after).length).toBeLessThan(JSON.stringify(after).length + 100)
  })
})

describe('applying an edit', () => {
  it('keeps the identity of unchanged parts, also in a list that has shifted', () => {
    const state = (from: number) => ({ board: { size: 8 }, log: range(from, from + 50).map((n) => ({ n })) })
    const before = state(0)
    const after = applyEdit(before, JSON.parse(new EditWriter().between(before, state(1)))) as typeof before
    expect(after.board).toBe(before.board)
    expect(after.log[0]).toBe(before.log[1])
  })

  it('inserts very many items', () => {
    const value = range(0, 300_000)
    expect(applyEdit([-1], ['r', [value, 0, 1]])).toHaveLength(300_001)
  })
})

describe('findDifference', () => {
  it.each([
    [{ a: 1, b: [new Date(0)] }, { b: [new Date(0)], a: 1 }, null],
    [{ a: [1, 2] }, { a: [1, 3] }, '/a/1'],
    [[1], [1, 2], '/1'],
    [{ 'a/b': undefined }, {}, '/a~1b'],
    [{}, { a: undefined }, '/a'],
    [new Set([1, 2]), new Set([2, 1]), ''],
  ])('of %o and %o is %j', (a, b, path) => {
    expect(findDifference(a, b)).toBe(path)
  })
})
