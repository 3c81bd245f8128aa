import { expect, it } from 'vitest'
import { table } from '../../../src/client/tables/index.js'
import { simulate } from '../../../src/testing/simulate.js'

/** Calls a method as JavaScript can, with arguments that its type forbids. */
async function call<T>(target: T, method: keyof T, ...args: unknown[]): Promise<unknown> {
  return Reflect.apply(target[method] as () => unknown, target, args)
}

it('rejects a condition or TTL that a call would ignore, and writes nothing', () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  return cluster.run(async () => {
    const { db } = cluster
    await db.put('a', 1)
    await expect(db.transaction((tx) => call(tx, 'delete', 'a', { ifVersion: 5 }))).rejects.toThrow('tx.check')
    expect(await db.get('a')).toBe(1)

    const seats = table<{ id: number }>()('seats', { key: ['id'] })
    await seats.migrate(db)
    const rows = seats.in(db)
    await Promise.all([{ id: 1 }].map(rows.put))
    await expect(call(rows, 'put', { id: 2 }, { ttl: '1s' })).rejects.toThrow('rows have no TTL')
    await expect(call(rows, 'delete', [1], { ifVersion: 5 })).rejects.toThrow('extra argument {"ifVersion":5}')
    await expect(call(rows, 'update', [1], () => undefined)).rejects.toThrow('expected the new row')
    expect((await rows.scanPage()).rows).toEqual([{ id: 1 }])
  })
})

it('shows the expected shape when a key is passed as a span or condition', () => {
  const cluster = simulate({ seed: 1, nodes: 1 })
  return cluster.run(async () => {
    const { db } = cluster
    await expect(call(db, 'deleteRange', ['seat'])).rejects.toThrow('{ prefix } or { start, end }, but got ["seat"]')
    await expect(call(db, 'snapshot', 'seat', () => 1)).rejects.toThrow('expected a span')
    await expect(db.transaction((tx) => call(tx, 'check', 'a'))).rejects.toThrow('{ check: key, ifVersion }')
  })
})
