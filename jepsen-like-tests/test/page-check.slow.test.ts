import { expect, it } from 'vitest'
import { type Move, PageCheck } from '../workloads/entity-index/page-check.js'

/** Returns a move that has its own rank, and overlaps with no other. */
function move(id: string, n: number, status: Move['status'] = 'ok'): Move {
  return { id, rank: n, value: `v${n}`, invoke: 2 * n, complete: 2 * n + 1, status }
}

const [unknownA, oldA, newA, b] = [move('a', 0, 'info'), move('a', 1), move('a', 2), move('b', 3)]
const check = new PageCheck([unknownA, oldA, newA, b])

it.each([
  ['lists an item twice', [oldA, newA]],
  ['is out of order', [b, newA]],
  ['has a row that was never written', [{ ...b, rank: 9 }]],
  ['has values that never existed together', [oldA, b]],
])('detects a page that %s', (problem, rows) => {
  expect(check.problemOf(rows)).toBe(problem)
})

it.each([
  ['the latest values', [newA, b]],
  ['a value whose call may have run late', [unknownA, b]],
])('accepts a page with %s', (_, rows) => {
  expect(check.problemOf(rows)).toBeNull()
})
