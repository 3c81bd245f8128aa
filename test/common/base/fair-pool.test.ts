import { expect, it } from 'vitest'
import { type ClientId, FairPool } from '../../../src/common/base/fair-pool.js'

const client = (user: string, connection = 0): ClientId => ({ user, connection: `${user} ${connection}` })

/** Lets the clients take one unit each in turn, until none may. Returns how much they got together. */
function fill(pool: FairPool, clients: readonly ClientId[], may = (each: ClientId) => pool.fits(each, 1)): number {
  const before = pool.used
  while (clients.some(may)) for (const each of clients) if (may(each)) pool.add(each, 1)
  return pool.used - before
}

it.each([1, 10, 2_000])('a user with %i connections leaves a fifth of a limit to others', (length) => {
  const pool = new FairPool(1_000)
  expect(
    fill(
      pool,
      Array.from({ length }, (_, at) => client('greedy', at)),
    ),
  ).toBe(800)
  expect(fill(pool, [client('other')])).toBe(160)
  expect(pool.fits(client('third'), 41)).toBe(false)
})

it('a greedy connection leaves room for another one of the same user', () => {
  const pool = new FairPool(1_000)
  fill(pool, [client('app', 1)])
  expect(fill(pool, [client('app', 2)])).toBeGreaterThan(100)
})

it('a client may use a whole concurrency target, and others still get their share at once', () => {
  const pool = new FairPool(60)
  const start = (user: string) => fill(pool, [client(user)], (each) => pool.mayStart(each))
  expect(['a', 'b', 'c'].map(start)).toEqual([60, 30, 20])
  pool.remove(client('a'), 50)
  expect(start('a')).toBe(10)
  pool.remove(client('b'), 30)
  pool.remove(client('c'), 20)
  expect(start('a')).toBe(40)
})
