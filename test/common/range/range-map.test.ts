import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { Span } from '../../../src/common/base/descriptor.js'
import type { Generation, Key, RangeId } from '../../../src/common/base/ids.js'
import { compareEnds, contains, intersection, isValid, mergeSpans, overlaps } from '../../../src/common/base/span.js'
import { isNewer, type RangeExtent, RangeMap } from '../../../src/common/range/range-map.js'
import { times } from '../../support/property.js'

const key = (n: number) => String.fromCharCode(n) as Key
const KEYS = 12

/** Keys are single characters 0..11, so that a span is also a set of numbers. */
const spans: fc.Arbitrary<Span> = fc
  .tuple(fc.integer({ min: 0, max: KEYS - 1 }), fc.integer({ min: 1, max: KEYS }), fc.boolean())
  .map(([from, length, open]) => ({ start: key(from), end: open || from + length >= KEYS ? null : key(from + length) }))

const extents: fc.Arbitrary<RangeExtent> = fc.record({
  range: fc.integer({ min: 1, max: 3 }) as fc.Arbitrary<RangeId>,
  span: spans,
  generation: fc.integer({ min: 1, max: 4 }) as fc.Arbitrary<Generation>,
  epoch: fc.integer({ min: 0, max: 2 }),
})

const keysOf = (span: Span) => Array.from({ length: KEYS }, (_, n) => n).filter((n) => covers(span, n))
const covers = (span: Span, n: number) =>
  n >= span.start.charCodeAt(0) && (span.end === null || n < span.end.charCodeAt(0))

describe('spans', () => {
  test('contain, overlap and intersect like sets of keys', async () => {
    await fc.assert(
      fc.property(spans, spans, (a, b) => {
        const common = keysOf(a).filter((n) => covers(b, n))
        expect(keysOf(a)).toEqual(Array.from({ length: KEYS }, (_, n) => n).filter((n) => contains(a, key(n))))
        expect(overlaps(a, b)).toBe(common.length > 0)
        const both = intersection(a, b)
        expect(both === null ? [] : keysOf(both)).toEqual(common)
      }),
      times(200, 1, 2_000),
    )
  })

  test('an empty or reversed span is invalid; an open one is valid', () => {
    expect(isValid({ start: key(3), end: key(3) })).toBe(false)
    expect(isValid({ start: key(3), end: key(2) })).toBe(false)
    expect(isValid({ start: key(3), end: key(4) })).toBe(true)
    expect(isValid({ start: key(3), end: null })).toBe(true)
  })

  test('an open end is higher than every other one', () => {
    const ends = [null, key(1), key(200), null, key(0)]
    expect([...ends].sort(compareEnds)).toEqual([key(0), key(1), key(200), null, null])
  })
})

describe('range map', () => {
  test('behaves like a plain list of ranges', async () => {
    await fc.assert(
      fc.property(fc.array(extents, { maxLength: 25 }), spans, fc.nat(), (items, span, victim) => {
        const map = new RangeMap<RangeExtent>((item) => item)
        let model: RangeExtent[] = []
        for (const item of items) {
          const hit = model.filter((existing) => overlaps(existing.span, item.span))
          const rejected = hit.some((existing) => isNewer(existing, item))
          expect(map.insert(item)).toBe(!rejected)
          if (!rejected) model = [...model.filter((existing) => !hit.includes(existing)), item]
        }
        if (model.length > 0) {
          const removed = model[victim % model.length]!
          expect(map.remove({ ...removed })).toBe(false)
          expect(map.remove(removed)).toBe(true)
          model = model.filter((existing) => existing !== removed)
        }
        model.sort((a, b) => (a.span.start < b.span.start ? -1 : 1))
        expect([...map]).toEqual(model)
        expect(map.size).toBe(model.length)
        for (let n = 0; n < KEYS; n += 1) {
          expect(map.find(key(n))).toBe(model.find((existing) => covers(existing.span, n)) ?? null)
        }
        expect(map.overlapping(span)).toEqual(model.filter((existing) => overlaps(existing.span, span)))
        const free = keysOf(span).filter((n) => !model.some((existing) => covers(existing.span, n)))
        expect(map.gaps(span).flatMap(keysOf)).toEqual(free)
        expect(map.gaps(span).every(isValid)).toBe(true)
      }),
      times(300, 2, 3_000),
    )
  })

  test('rejects the pre-split descriptor once the split is known', () => {
    const map = new RangeMap<RangeExtent>((item) => item)
    const range = (id: number, start: number, end: number | null, generation: number): RangeExtent => ({
      range: id as RangeId,
      span: { start: key(start), end: end === null ? null : key(end) },
      generation: generation as Generation,
      epoch: 0,
    })
    const before = range(2, 0, null, 1)
    const child = range(3, 5, null, 2)
    expect(map.insert(before)).toBe(true)
    expect(map.insert(child)).toBe(true)
    expect(map.find(key(2))).toBeNull()
    expect(map.insert(before)).toBe(false)
    expect(map.insert(range(2, 0, 5, 2))).toBe(true)
    expect(map.find(key(2))?.range).toBe(2)
    expect(map.find(key(5))).toBe(child)
    map.clear()
    expect(map.size).toBe(0)
  })

  test('a newer epoch matters only within the same range', () => {
    const one = { range: 1 as RangeId, span: { start: key(0), end: null }, generation: 1 as Generation, epoch: 4 }
    expect(isNewer({ ...one, epoch: 5 }, one)).toBe(true)
    expect(isNewer({ ...one, range: 2 as RangeId, epoch: 5 }, one)).toBe(false)
    expect(isNewer({ ...one, generation: 2 as Generation, epoch: 0 }, one)).toBe(true)
  })
})

test('merged spans have the same keys, in order, and do not touch each other', async () => {
  await fc.assert(
    fc.property(fc.array(spans, { maxLength: 5 }), (all) => {
      const result = mergeSpans(all)
      expect(result.flatMap(keysOf)).toEqual([...new Set(all.flatMap(keysOf))].sort((a, b) => a - b))
      for (const [at, { start }] of result.slice(1).entries()) expect(compareEnds(result[at]!.end, start)).toBe(-1)
    }),
  )
})
