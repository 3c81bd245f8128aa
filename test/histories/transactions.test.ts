import { describe, expect, it } from 'vitest'
import { findListAnomaly, type ListTransaction } from './list-append.js'
import { isStrictlySerializable, type RegisterTransaction } from './serial-order.js'

type Values = Record<number, number | null>
const LATER = { invoke: 2, complete: 3 }

describe('isStrictlySerializable', () => {
  const pairs = (values: Values) => Object.entries(values).map(([key, value]) => ({ key: Number(key), value }))
  const tx = (reads: Values, writes: Values, times = {}) => ({
    invoke: 0,
    complete: 1,
    reads: pairs(reads),
    writes: pairs(writes),
    ...times,
  })

  it.each<[string, boolean, RegisterTransaction[]]>([
    ['an old value during a write', true, [tx({}, { 0: 1 }), tx({ 0: null }, {})]],
    ['an old value after a write', false, [tx({}, { 0: 1 }), tx({ 0: null }, {}, LATER)]],
    [
      'a late write of unknown outcome',
      true,
      [tx({}, { 0: 1 }, { complete: Infinity }), tx({ 0: null }, {}, LATER), tx({ 0: 1 }, {}, LATER)],
    ],
    ['half a transaction', false, [tx({}, { 0: 1, 1: 1 }), tx({ 0: 1, 1: null }, {})]],
    ['write skew', false, [tx({ 0: null }, { 1: 1 }), tx({ 1: null }, { 0: 1 })]],
  ])('%s: %s', (_, expected, history) => {
    expect(isStrictlySerializable(history)).toBe(expected)
  })
})

describe('findListAnomaly', () => {
  const final = new Map(Object.entries({ x: [1], y: [2] }))
  const tx = (
    reads: Record<string, number[]>,
    appends: Record<string, number>,
    more: Partial<ListTransaction> = {},
  ): ListTransaction => ({
    ...{ invoke: 0, complete: 1, status: 'ok', ...more },
    reads: Object.entries(reads).map(([key, list]) => ({ key, list })),
    appends: Object.entries(appends).map(([key, element]) => ({ key, element })),
  })
  const both = { x: 1, y: 2 }

  it.each<[string, RegExp, ListTransaction[]]>([
    ['a serial history', /^none$/, [tx({}, both), tx({ x: [] }, {}), tx({ x: [1] }, {}, LATER)]],
    ['a late write of unknown outcome', /^none$/, [tx({}, both, { status: 'info' }), tx({ x: [] }, {}, LATER)]],
    ['a stale read', /real time/, [tx({}, both), tx({ x: [] }, {}, LATER)]],
    ['write skew', /read-write.*read-write/s, [tx({ y: [] }, { x: 1 }), tx({ x: [] }, { y: 2 })]],
    ['a torn read in a failed attempt', /write-read/, [tx({}, both), tx({ x: [1], y: [] }, {}, { status: 'fail' })]],
    ['a lost update', /lost write/, [tx({}, both), tx({}, { x: 3 })]],
    ['a write that should have failed', /failed transaction/, [tx({}, both, { status: 'fail' })]],
    ['half a transaction', /partial/, [tx({}, { ...both, z: 3 }, { status: 'info' })]],
    ['a dirty read', /never existed/, [tx({}, both), tx({ x: [3] }, {})]],
  ])('%s gives %s', (_, expected, history) => {
    expect(findListAnomaly(history, final) ?? 'none').toMatch(expected)
  })
})
