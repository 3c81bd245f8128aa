import { beforeAll, describe, expect, it } from 'vitest'
import type { Holdfast } from '../../../src/client/types.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { keyAt, startEmptyRanges } from './empty-ranges.js'

const RANGES = 400
const ROW = keyAt(RANGES / 2)
const prefix = 'job/'

async function keysOf(entries: AsyncIterable<{ readonly key: unknown }>): Promise<unknown[]> {
  const keys: unknown[] = []
  for await (const { key } of entries) keys.push(key)
  return keys
}

async function firstBatchOf(batches: ReturnType<Holdfast['watch']>): Promise<unknown[]> {
  for await (const { changes } of batches) return changes.map(({ key }) => key)
  throw new Error('the watch has ended')
}

describe('with 200 empty ranges on either side of a row', () => {
  let cluster: SimCluster
  /** The time of one request for a page. */
  let pageMs: number

  beforeAll(async () => {
    cluster = await startEmptyRanges(RANGES)
    const db = cluster.client()
    await cluster.run(() => db.put(ROW, 1))
    const beforeMs = cluster.nowMs
    for (let i = 0; i < 10; i++) await cluster.run(() => db.scanPage({ prefix: ROW }))
    pageMs = (cluster.nowMs - beforeMs) / 10
  })

  it.each<[string, (db: Holdfast) => Promise<unknown>, unknown]>([
    ['a scan', (db) => keysOf(db.scan({ prefix, limit: 1 })), [ROW]],
    ['a reverse scan', (db) => keysOf(db.scan({ prefix, limit: 1, reverse: true })), [ROW]],
    ['a scan to the end', (db) => keysOf(db.scan({ prefix })), [ROW]],
    ['a snapshot', (db) => db.snapshot({ prefix }, (view) => keysOf(view.scan({ prefix, limit: 1 }))), [ROW]],
    ['a transaction', (db) => db.transaction((tx) => keysOf(tx.scan({ prefix, limit: 1 }))), [ROW]],
    ['a transaction in reverse', (db) => db.transaction((tx) => keysOf(tx.scan({ prefix, reverse: true }))), [ROW]],
    ['deleteRange', (db) => db.deleteRange({ start: prefix, end: ROW }), { deleted: 0 }],
    ['opening a watch', (db) => firstBatchOf(db.watch({ prefix })), []],
    ['the snapshot of a watch', (db) => firstBatchOf(db.watch({ prefix, from: { snapshot: true } })), [ROW]],
  ])('%s by a new client takes few round trips', async (_, call, expected) => {
    const db = cluster.client()
    const beforeMs = cluster.nowMs
    expect(await cluster.run(() => call(db))).toEqual(expected)
    expect((cluster.nowMs - beforeMs) / pageMs).toBeLessThan(70)
  })

  it('a transaction sees its own writes in the empty ranges', async () => {
    const db = cluster.client()
    const scanned = cluster.run(() =>
      db.transaction(async (tx) => {
        tx.put(keyAt(50), 1)
        const keys = await keysOf(tx.scan({ prefix }))
        tx.delete(keyAt(50))
        return keys
      }),
    )
    expect(await scanned).toEqual([keyAt(50), ROW])
  })

  it.each([
    { where: 'before', index: 150, attempts: 2 },
    { where: 'behind', index: RANGES / 2 + 5, attempts: 1 },
  ])('an insert $where the row that a transaction found makes it run $attempts times', async ({ index, attempts }) => {
    const [db, other] = [cluster.client(), cluster.client()]
    let onScanned = (): void => {}
    const scanned = new Promise<void>((resolve) => {
      onScanned = resolve
    })
    const inserted = scanned.then(() => other.put(keyAt(index), 1))
    const attempt = await cluster.run(() =>
      db.transaction(async (tx) => {
        await keysOf(tx.scan({ prefix, limit: 1 }))
        onScanned()
        await inserted
        tx.put('done', 1)
        return tx.attempt
      }),
    )
    await cluster.run(() => db.delete(keyAt(index)))
    expect(attempt).toBe(attempts)
  })
})
