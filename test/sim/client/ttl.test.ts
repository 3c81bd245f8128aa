import { describe, expect, it, onTestFinished } from 'vitest'
import type { Entry, Holdfast, Transaction } from '../../../src/client/index.js'
import { DATA_SPAN } from '../../../src/common/base/keyspace.js'
import { LAST_VERSION, versionMs } from '../../../src/common/base/version.js'
import { SimCluster, type SimClusterOptions } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { BackupWorkload } from '../store/backups.js'
import { startRestoredCluster } from '../store/restore.js'

async function start(options: Partial<SimClusterOptions> = {}) {
  const cluster = new SimCluster({ seed: 'ttl', ...options })
  await cluster.start()
  onTestFinished(() => expect(cluster.violations).toEqual([]))
  const { core } = cluster.clientCore()
  return { cluster, db: cluster.client(), sleep: (ms: number) => core.sleep(ms) }
}

/** Looks at the simulator's model, because a get would itself delete an overdue key. */
const storedKeys = ({ records }: SimCluster) => [...records.visible(DATA_SPAN, LAST_VERSION).keys()].sort()

describe('a transaction reads the deadline that it commits', () => {
  const ttl = '1m'
  const reads: [string, (tx: Transaction, key: string) => Promise<Entry | undefined>][] = [
    ['getEntry', (tx, key) => tx.getEntry(key)],
    ['scan', async (tx, prefix) => (await tx.scanPage({ prefix, keysOnly: true })).entries[0]],
  ]

  it.each<[string, (tx: Transaction, key: string, date: Date) => unknown]>([
    ['a put with a duration', (tx, key) => tx.put(key, 1, { ttl })],
    ['a put with a Date', (tx, key, date) => tx.put(key, 1, { ttl: date })],
    ['a put with the last Date', (tx, key) => tx.put(key, 1, { ttl: new Date(8.64e15) })],
    ['expire with a duration', (tx, key) => tx.expire(key, ttl)],
    ['expire with a Date', (tx, key, date) => tx.expire(key, date)],
    ['an expire that is not awaited', (tx, key) => void tx.expire(key, ttl)],
    ['an increment that creates the key', (tx, key) => tx.increment(`${key}/new`, 1, { ttl })],
    ['an increment after a delete', (tx, key) => [tx.delete(key), tx.increment(key, 1, { ttl })]],
    ['an increment after a put', (tx, key) => [tx.put(key, 1, { ttl }), tx.increment(key)]],
  ])('after %s, also if it puts that deadline back twice', async (name, write) => {
    const { cluster, db, sleep } = await start({ nodes: 1 })
    await cluster.run(async () => {
      for (const [how, read] of reads) {
        const { version } = await db.put(how, 0)
        const key = name.includes('creates') ? `${how}/new` : how
        const seen = await db.transaction(async (tx) => {
          await write(tx, how, new Date(versionMs(version as never) + 60_000))
          const { expiresAt } = (await read(tx, key))!
          for (let round = 0; round < 2; round++) {
            await sleep(100)
            const again = (await read(tx, key))!.expiresAt
            tx.put(key, round, again === undefined ? {} : { ttl: new Date(again) })
          }
          return expiresAt
        })
        expect(seen).toBeDefined()
        expect((await db.getEntry(key))!.expiresAt).toBe(seen)
      }
    })
  })

  it.each<[string, (tx: Transaction) => Promise<unknown>, number]>([
    ['from the read that shows it', (tx) => tx.getEntry('a'), 55_000],
    ['from that read, after an increment too', (tx) => tx.getEntry('a').then(() => tx.increment('a')), 55_000],
    ['from the commit if no read shows it', (tx) => Promise.all([tx.get('a'), tx.count()]), 60_000],
  ])('and counts a TTL %s, however long the client has been idle', async (_, read, remainingMs) => {
    const { cluster, db, sleep } = await start({ nodes: 1 })
    await cluster.run(async () => {
      await db.put('other', 1)
      await sleep(20_000)
      await db.transaction(async (tx) => {
        tx.put('a', 1, { ttl })
        await read(tx)
        await sleep(5_000)
      })
      const { expiresAt, version } = (await db.getEntry('a'))!
      expect(Math.abs(expiresAt! - versionMs(version as never) - remainingMs)).toBeLessThan(100)
    })
  })

  it('and reads none where an increment finds a permanent key', async () => {
    const { cluster, db } = await start({ nodes: 1 })
    await cluster.run(async () => {
      await db.put('a', 1)
      const seen = await db.transaction((tx) => {
        tx.increment('a', 1, { ttl })
        return tx.getEntry('a')
      })
      expect([seen!.expiresAt, (await db.getEntry('a'))!.expiresAt]).toEqual([undefined, undefined])
    })
  })
})

describe('a Date as a TTL', () => {
  type Use = (db: Holdfast, ttl: Date) => Promise<unknown>

  it.each<[string, Use]>([
    ['put', (db, ttl) => db.put('a', 2, { ttl })],
    ['increment', (db, ttl) => db.delete('a').then(() => db.increment('a', 1, { ttl }))],
    ['expire', (db, ttl) => db.expire('a', ttl)],
    ['batch', (db, ttl) => db.batch([{ put: 'a', value: 2, ttl }])],
    ['tx.put', (db, ttl) => db.transaction(async (tx) => tx.put('a', await tx.get('a'), { ttl }))],
    ['tx.expire', (db, ttl) => db.transaction((tx) => tx.expire('a', ttl))],
    [
      'a batch across ranges',
      async (db, ttl) => {
        await db.cluster.split('m')
        await db.batch(['a', 'z'].map((key) => ({ put: key, value: 2, ttl })))
      },
    ],
  ])('gives back the very deadline that was read: %s', async (_, use) => {
    const { cluster, db, sleep } = await start()
    await cluster.run(async () => {
      await db.put('a', 1, { ttl: '1m' })
      const { expiresAt } = (await db.getEntry('a'))!
      await db.expire('a', null)
      await sleep(100)
      await use(db, new Date(expiresAt!))
      expect(await db.getEntry('a')).toMatchObject({ expiresAt })
    })
  })

  it("keeps the deadline of a bucket's value", async () => {
    const { cluster, db } = await start()
    await cluster.run(async () => {
      const files = db.bucket(['files'])
      await files.put('a', 1, { ttl: '1m' })
      const { expiresAt } = (await files.getEntry('a'))!
      await files.put('a', 2, { ttl: new Date(expiresAt!) })
      expect(await files.getEntry('a')).toMatchObject({ value: 2, expiresAt })
    })
  })

  it.each([
    [-1, undefined],
    [8.64e15, 1],
  ])('counts as the nearest possible one if it is %d', async (timeMs, value) => {
    const { cluster, db, sleep } = await start()
    await cluster.run(async () => {
      await db.put('a', 1, { ttl: new Date(timeMs) })
      await sleep(2)
      expect(await db.get('a')).toBe(value)
    })
  })
})

describe('a key with a TTL', () => {
  it('shows its deadline to gets, scans and watchers, which then see its delete', async () => {
    const { cluster, db } = await start()
    await cluster.run(async () => {
      const watch = db.watch({ prefix: 'a' })[Symbol.asyncIterator]()
      await watch.next()
      const { version } = await db.put('a', 1, { ttl: '2s' })
      const expiresAt = versionMs(version as never) + 2_000
      expect(await db.getEntry('a')).toMatchObject({ value: 1, expiresAt })
      expect((await db.scanPage({ keysOnly: true })).entries).toMatchObject([{ expiresAt }])
      expect((await watch.next()).value.changes).toMatchObject([{ expiresAt }])
      const [deletion] = (await watch.next()).value.changes
      expect(deletion).toMatchObject({ key: 'a', deleted: true })
      expect(versionMs(deletion.version) - expiresAt).toSatisfy((lateMs: number) => lateMs >= 0 && lateMs <= 120)
    })
  })

  it('gets a new expiry from each put, but not from an increment', async () => {
    const { cluster, db, sleep } = await start()
    await cluster.run(async () => {
      await db.batch([
        { put: 'kept', value: 1, ttl: '1s' },
        { put: 'renewed', value: 1, ttl: '1s' },
        { increment: 'count', by: 1, ttl: '1s' },
        { increment: 'total', by: 1 },
      ])
      await db.put('kept', 2)
      await db.put('renewed', 2, { ttl: '1h' })
      await db.increment('count', 1, { ttl: '1h' })
      await db.increment('total', 1, { ttl: 1 })
      await sleep(1_500)
    })
    expect(storedKeys(cluster)).toEqual(['kept', 'renewed', 'total'].map(rawKey))
  })

  it('is gone for gets, conditions, increments and deletes from its deadline on', async () => {
    const { cluster, db, sleep } = await start()
    const afterDeadline = async <T>(call: () => Promise<T>): Promise<T> => {
      await db.put('a', 5, { ttl: 3 })
      await sleep(4)
      return call()
    }
    await cluster.run(async () => {
      for (let round = 0; round < 3; round++) {
        expect(await afterDeadline(() => db.get('a'))).toBeUndefined()
        expect(await afterDeadline(() => db.increment('a'))).toBe(1)
        expect(await afterDeadline(() => db.delete('a'))).toMatchObject({ deleted: false })
        await expect(afterDeadline(() => db.put('a', 6, { ifValue: 5 }))).rejects.toThrow('is absent')
      }
    })
  })

  it('expires after a split and a restart, even if the deadlines do not fit in memory', async () => {
    const { cluster, db } = await start({ limits: { deadlineBytesMax: 1_000, scanRowsMax: 20 } })
    await cluster.run(async () => {
      await db.batch(Array.from({ length: 100 }, (_, n) => ({ put: `k${n}`, value: n, ttl: 5_000 + (n % 7) * 300 })))
      await db.put('k55-kept', 1)
      await db.cluster.split('k5')
    })
    for (const { id } of cluster.nodes) cluster.crash(id)
    for (const { id } of cluster.nodes) cluster.restart(id)
    await cluster.runFor(4_000)
    expect(storedKeys(cluster)).toHaveLength(101)
    await cluster.runFor(4_000)
    expect(storedKeys(cluster)).toEqual([rawKey('k55-kept')])
    expect(cluster.limitsHit.deadlineBytesMax).toBeGreaterThan(0)
  })

  it('shares the Raft entry of its delete with a thousand others', async () => {
    const { cluster, db } = await start({ nodes: 1, limits: { scanReadBytesMax: 2 ** 22 } })
    await cluster.run(() => db.batch(Array.from({ length: 1_000 }, (_, n) => ({ put: `k${n}`, value: n, ttl: 3_000 }))))
    await cluster.runFor(2_500)
    const before = cluster.entriesApplied
    await cluster.runFor(1_000)
    expect(storedKeys(cluster)).toEqual([])
    expect(cluster.entriesApplied - before).toBe(1)
  })

  it('keeps its deadline in full and incremental backups, and expires in the restored cluster', async () => {
    const { cluster, db } = await start()
    const backups = new BackupWorkload(cluster, cluster.random)
    for (const key of ['a', 'b'])
      await cluster.run(() => db.put(key, 1, { ttl: '8s' }).then(() => backups.backup().snapshot()))
    const entries = await cluster.run(() => db.scanPage())
    const restored = await startRestoredCluster(cluster, backups, { version: null, seed: 2 })
    expect(await restored.run(() => restored.client().scanPage())).toEqual(entries)
    await restored.runFor(9_000)
    expect(storedKeys(restored)).toEqual([])
  })

  it('expires after a recovery from a lost majority', async () => {
    const { cluster, db } = await start()
    await cluster.run(() => Promise.all([db.put('a', 1, { ttl: '12s' }), db.put('b', 1), db.put('c', 1, { ttl: 500 })]))
    const lost = [1, 2, 3].filter((id) => id !== cluster.busiestNode())
    for (const id of lost) cluster.crash(id)
    await cluster.runFor(3_000)
    await cluster.run(() => db.cluster.recover({ lost }))
    const scan = async () => (await cluster.run(() => db.scanPage())).entries.map(({ key }) => key)
    await cluster.runFor(1_000)
    expect(await scan()).toEqual(['a', 'b'])
    await cluster.runFor(9_000)
    expect(await scan()).toEqual(['b'])
  })

  it('expires in an idle range whose disks are full', async () => {
    const { cluster, db } = await start()
    await cluster.run(() => db.put('a', 1, { ttl: '20s' }))
    for (const { disk } of cluster.nodes) disk.usage.freeBytes = 0.9 * disk.usage.reserveBytes
    await expect(cluster.run(() => db.put('b', 1))).rejects.toMatchObject({ code: 'DISK_FULL' })
    await cluster.runFor(20_200)
    expect(storedKeys(cluster)).toEqual([])
  })

  it('expires while transactions keep its span under shared locks', async () => {
    const { cluster, db, sleep } = await start()
    await cluster.run(async () => {
      await db.cluster.split('m')
      await db.put('worker/1', 1, { ttl: 100 })
      const untilMs = cluster.nowMs + 600
      const assign = async (_: unknown, job: number): Promise<number> => {
        await sleep(job)
        const { entries } = await db.transaction((tx) => {
          tx.put(`job/${job}`, 1)
          return tx.scanPage({ prefix: 'worker/' })
        })
        return entries.length > 0 && cluster.nowMs < untilMs ? assign(_, job) : entries.length
      }
      expect(await Promise.all(Array.from({ length: 6 }, assign))).not.toContain(1)
    })
  })

  it('is written by a transaction across ranges, which cannot commit on a get that has expired', async () => {
    const { cluster, db, sleep } = await start({ nodes: 1 })
    await cluster.run(async () => {
      await db.cluster.split('m')
      await db.put('token', 1, { ttl: 50 })
      await db.increment('count', 1, { ttl: '1s' })
      const { expiresAt } = (await db.getEntry('count'))!
      const seen: unknown[] = []
      await db.transaction(async (tx) => {
        seen.push(await tx.get('token'))
        tx.increment('count')
        tx.put('x', 1, { ttl: '1s' })
        tx.increment('x')
        expect(await tx.getEntry('count')).toMatchObject({ value: 2, expiresAt })
        await sleep(50)
      })
      expect([seen, await db.get('x')]).toEqual([[1, undefined], 2])
      await sleep(1_200)
    })
    expect(storedKeys(cluster)).toEqual([])
  })

  it('does not reorder pipelined writes that meet it overdue', async () => {
    const { cluster, db, sleep } = await start()
    await cluster.run(async () => {
      await db.put('a', 5, { ttl: 3 })
      await sleep(4)
      const results = await Promise.all([db.increment('a'), db.increment('a'), db.put('a', 10), db.increment('a')])
      expect(results).toMatchObject([1, 2, {}, 11])
    })
  })

  it('is refused if the TTL is not a positive duration, and nothing of its batch is written', async () => {
    const { cluster, db } = await start({ nodes: 1 })
    for (const ttl of [
      0,
      -1,
      '0s',
      'soon',
      Date.UTC(2027, 0),
      new Date(Number.NaN),
      Number.NaN,
      Number.POSITIVE_INFINITY,
      null,
      undefined,
    ] as number[]) {
      await expect(db.put('a', 1, { ttl })).rejects.toThrow(/^ttl is /)
      await expect(db.increment('a', 1, { ttl })).rejects.toThrow(/^ttl is /)
      await expect(
        db.batch([
          { put: 'b', value: 1 },
          { put: 'a', value: 1, ttl },
        ]),
      ).rejects.toThrow(/^ttl is /)
    }
    // The unary gRPC service forwards its writes like this.
    const writes = [{ kind: 'increment', key: rawKey('a'), by: 1, codec: 'json', ttlMs: 0 }] as const
    await expect(cluster.clientCore().core.write({ conditions: [], writes, returnCurrent: false })).rejects.toThrow(
      'the TTL in milliseconds is 0',
    )
    await cluster.runFor(100)
    expect(storedKeys(cluster)).toEqual([])
  })
})
