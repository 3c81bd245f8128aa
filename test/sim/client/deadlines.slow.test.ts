import { afterEach, describe, expect, it, vi } from 'vitest'
import { ConditionFailedError, type Holdfast, type Transaction } from '../../../src/client/index.js'
import type { Request } from '../../../src/common/protocol/requests.js'
import { Expirer } from '../../../src/store/replicas/requests/ttl/expirer.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { onThreeRanges } from './three-ranges.js'

afterEach(() => vi.restoreAllMocks())

/** Holds back the matching requests at all nodes, and returns the function that ends this and delivers them. */
function stall(cluster: SimCluster, matches: (request: Request) => boolean): () => void {
  const stalled: (() => void)[] = []
  let isStalling = true
  for (const { store } of cluster.nodes) {
    const submit = store!.submit.bind(store)
    store!.submit = (requests, sink) => {
      for (const request of requests) {
        if (isStalling && matches(request)) stalled.push(() => submit([request], sink))
        else submit([request], sink)
      }
    }
  }
  return () => {
    isStalling = false
    for (const deliver of stalled) deliver()
  }
}

/** Writes 'a', and returns whether `key` existed for that write. */
type Write = (db: Holdfast, key: string) => Promise<boolean>

function held(write: Promise<unknown>): Promise<boolean> {
  return write.then(
    () => true,
    (error) => (error instanceof ConditionFailedError ? false : Promise.reject(error)),
  )
}

function transactionWith(finds: (tx: Transaction, key: string) => Promise<boolean>): Write {
  return (db, key) =>
    db.transaction(async (tx) => {
      const isFound = await finds(tx, key)
      tx.put('a', isFound)
      return isFound
    })
}

const PUT = { put: 'a', value: true }
const WRITES: [string, Write][] = [
  ['a renewal', (db, put) => held(db.batch([PUT, { put, value: 1, ifValue: 1, ttl: '1h' }]))],
  ['a check', (db, check) => held(db.batch([PUT, { check, ifValue: 1 }]))],
  ['an increment', (db, key) => db.batch([PUT, { increment: key, by: 1 }]).then(async () => (await db.get(key)) !== 1)],
  [
    'a guard',
    (db, check) => held(transactionWith(async (tx) => tx.check({ check, ifValue: 1 }) === undefined)(db, check)),
  ],
  ['a get', transactionWith(async (tx, key) => (await tx.get(key)) !== undefined)],
  ['a scan', transactionWith(async (tx, prefix) => (await tx.count({ prefix })) > 0)],
]

describe.each([
  ['another range', 'q'],
  ['the same range', 'c'],
])('a commit with a key in %s', (_, key) => {
  const isCommit = (request: Request) => request.kind === 'write' && request.writes[0]?.key === rawKey('a')

  it.each(WRITES)('does not find it by %s after a snapshot has hidden it', (_, write) =>
    onThreeRanges(async ({ cluster, db, other, sleep }) => {
      vi.spyOn(Expirer.prototype, 'poll').mockImplementation(() => {})
      for (const client of [db, other]) await client.getMany(['a', 'i', key])
      await db.put(key, 1, { ttl: 300 })
      // The snapshot passes the range of the key before that is locked, and gets its version after the deadline.
      const deliverProbe = stall(cluster, (request) => request.kind === 'scan' && request.range === 3)
      const view = other.snapshot({ start: 'a', end: 'z' }, (snapshot) => snapshot.getMany(['a', key]))
      await sleep(20)
      const deliverCommit = stall(cluster, isCommit)
      const wasFound = write(db, key)
      await sleep(400)
      await other.put('i', 0)
      deliverProbe()
      await sleep(100)
      deliverCommit()
      expect([await view, await wasFound]).toEqual([[undefined, undefined], false])
    })(),
  )

  it.each(WRITES)('finds it by %s before its deadline', (_, write) =>
    onThreeRanges(async ({ db }) => {
      await db.put(key, 1, { ttl: '2s' })
      expect(await write(db, key)).toBe(true)
    })(),
  )
})

describe('a node with a fast clock, and stale reads that advance the ranges', () => {
  const TTL_MS = 3_000

  it.each([
    { clockOffsetsMs: [1_900, 0, 0], earlyMsMax: 0 },
    { clockOffsetsMs: [0, 0, 3_600_000], earlyMsMax: 0 },
    // If only two clocks are known, a stale read must assume that the later one is right.
    { clockOffsetsMs: [0, 1_900], earlyMsMax: 2_000 },
    { clockOffsetsMs: [0, 3_600_000], earlyMsMax: 0 },
  ])(
    'expire a key at most $earlyMsMax ms early if the clocks are off by $clockOffsetsMs',
    ({ clockOffsetsMs, earlyMsMax }) =>
      onThreeRanges(
        async ({ cluster, db, other, sleep }) => {
          await db.cluster.transferLeader({ range: 2, to: 1 })
          const startMs = cluster.scheduler.nowMs
          await db.put('a', 1, { ttl: TTL_MS })
          while ((await db.get('a')) !== undefined) {
            await other.get('a', { consistency: 'stale', maxStaleness: 100, timeout: 100 }).catch(() => {})
            await sleep(20)
          }
          const earlyMs = startMs + TTL_MS - cluster.scheduler.nowMs
          expect(earlyMs).toBeLessThanOrEqual(earlyMsMax)
        },
        { nodes: clockOffsetsMs.length, clockOffsetsMs },
      )(),
  )
})
