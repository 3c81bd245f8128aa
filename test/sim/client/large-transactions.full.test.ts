import { describe, expect, it, vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { Holdfast, Transaction } from '../../../src/client/index.js'
import { table } from '../../../src/client/tables/index.js'
import { BackupWorkload } from '../store/backups.js'
import { checkBackups } from '../store/check-backups.js'
import { onThreeRanges } from './three-ranges.js'

const VALUE = 'v'.repeat(30)
const times = <T>(length: number, make: (index: number) => T): T[] => Array.from({ length }, (_, index) => make(index))
/** Each letter selects a range. */
const keysIn = (letters: string, count = 10_000) => times(count, (n) => `${letters[n % letters.length]}/${n}`)
const putsOf = (keys: readonly string[]) => keys.map((put) => ({ put, value: VALUE }))

/** Counts the keys of each version. */
async function keysPerVersion(db: Holdfast): Promise<number[]> {
  const counts = new Map<number, number>()
  for await (const { version } of db.scan({ keysOnly: true })) counts.set(version, (counts.get(version) ?? 0) + 1)
  return [...counts.values()]
}

describe.each([
  ['in one range', 'a'],
  ['across ranges', 'aiq'],
])('10,000 small writes %s', (_, letters) => {
  const keys = keysIn(letters)
  const readModifyWrite = async (tx: Transaction) => {
    const values = await tx.getMany<number>(keys)
    for (const [at, key] of keys.entries()) tx.put(key, (values[at] ?? 0) + 1)
  }

  it.each<[string, (db: Holdfast) => Promise<unknown>]>([
    ['a batch with a condition on each', (db) => db.batch(keys.map((put) => ({ put, value: VALUE, ifAbsent: true })))],
    ['a transaction that reads each', (db) => db.transaction(readModifyWrite)],
  ])('commit at one version in %s', (_, write) =>
    onThreeRanges(
      async ({ db }) => {
        await write(db)
        expect(await keysPerVersion(db)).toEqual([10_000])
      },
      { nodes: 1 },
    )(),
  )

  it(
    'commit in tx.deleteRange',
    onThreeRanges(
      async ({ db }) => {
        await db.batch(putsOf(keys))
        expect(await db.transaction((tx) => tx.deleteRange({ start: 'a', end: 'z' }))).toBe(10_000)
        expect(await keysPerVersion(db)).toEqual([])
      },
      { nodes: 1 },
    ),
  )
})

it(
  'a batch of 10,000 writes is replicated, reaches a watcher in one piece, and is in an incremental backup',
  onThreeRanges(async ({ cluster, db }) => {
    const backups = new BackupWorkload(cluster, cluster.random)
    await backups.backup().snapshot()
    const watch = db.watch({ prefix: 'a' })[Symbol.asyncIterator]()
    await watch.next()
    await db.batch(putsOf(keysIn('a')))
    expect((await watch.next()).value.changes).toHaveLength(10_000)
    await watch.return!()
    await backups.backup().snapshot()
    const report = (violation: string) => cluster.report(violation)
    await checkBackups(backups.store.snapshotRepository(), cluster.records, { random: cluster.random, report })
  }),
)

it(
  'a transaction inserts 3,400 rows with two indexes, and checks their unique values together',
  onThreeRanges(
    async ({ cluster, db }) => {
      const users = table<{ id: number; email: string; city: number }>()('users', {
        key: ['id'],
        indexes: { byEmail: { on: ['email'], unique: true }, byCity: { on: ['city'] } },
      })
      await users.migrate(db)
      const { core } = cluster.clientCore()
      const get = vi.spyOn(core, 'get')
      await new HoldfastClient(core, 'msgpack').transaction((tx) =>
        Promise.all(times(3_400, (id) => users.in(tx).insert({ id, email: `${id}@example.com`, city: id % 7 }))),
      )
      const rounds = get.mock.calls.filter(([keys, call]) => keys.length > 0 && call?.transaction !== undefined)
      expect(rounds.length).toBeLessThan(10)
      expect(await keysPerVersion(db)).toContain(10_200)
    },
    { nodes: 1 },
  ),
)

describe('the error of a call that is too large', () => {
  const many = keysIn('a', 18_000)
  const long = times(600, (n) => `${n}`.padEnd(4_000, '.'))
  const putAll = (tx: Transaction, keys: readonly string[]) => {
    for (const key of keys) tx.put(key, 1)
  }
  const deleteTooMany = async (db: Holdfast) => {
    await db.batch(putsOf(keysIn('a', 10_001)))
    await db.transaction((tx) => tx.deleteRange({ prefix: 'a' }))
  }

  it.each<[string, (db: Holdfast) => Promise<unknown>, RegExp]>([
    ['a batch', (db) => db.batch(putsOf(many)), /^a batch with 18000 writes .* 256 for each key .*; divide it/],
    ['writes', (db) => db.transaction((tx) => putAll(tx, many)), /^a transaction writes \d+ keys .*; divide it/],
    ['reads', (db) => db.transaction((tx) => tx.getMany(many)), /^a transaction reads 18000 keys .*; use snapshot/],
    [
      'reads and writes together',
      (db) => db.transaction((tx) => tx.getMany(long).then(() => putAll(tx, long))),
      /^the 600 reads and 600 writes of a transaction together .*; divide it/,
    ],
    ['tx.deleteRange', deleteTooMany, /^tx.deleteRange exceeds the 10000 rows .* use db.deleteRange/],
  ])('names %s, with advice that fits', (_, call, message) =>
    onThreeRanges(
      async ({ db }) => {
        await expect(call(db)).rejects.toMatchObject({ code: 'TOO_LARGE', message: expect.stringMatching(message) })
      },
      { nodes: 1 },
    )(),
  )

  it(
    'states the size that exceeds the limit, also if most of it is charged for the number of keys',
    onThreeRanges(
      async ({ db }) => {
        const message = await db.transaction((tx) => putAll(tx, many)).catch((error: Error) => error.message)
        const [, size, limit] = /(\d+) bytes, expected at most (\d+)/.exec(String(message))!
        expect(Number(size)).toBeGreaterThan(Number(limit))
      },
      { nodes: 1 },
    ),
  )
})
