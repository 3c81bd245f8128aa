/** Every call that reads sees whole transactions, at one moment, however its keys are divided into ranges. */
import { beforeAll, describe, expect, it, vi } from 'vitest'
import { encodeKey } from '../../../src/client/data/keys.js'
import { decodeValue } from '../../../src/client/data/values.js'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { Holdfast } from '../../../src/client/index.js'
import { Dispatcher } from '../../../src/client/routing/dispatcher.js'
import { table } from '../../../src/client/tables/index.js'
import type { Principal } from '../../../src/common/access/principal.js'
import type { Dialer } from '../../../src/common/grpc/dialer.js'
import { UnaryService } from '../../../src/server/unary.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { bytesOf } from './bucket-fixture.js'
import { failure, onThreeRanges, putAll, show } from './three-ranges.js'

const sum = (values: readonly unknown[]) => values.reduce<number>((total, value) => total + Number(value ?? 0), 0)
const valuesOf = async (entries: AsyncIterable<{ value: unknown }>) => Array.fromAsync(entries, ({ value }) => value)

/** The plain gRPC API of a node that forwards its calls through `db`. */
function unaryOn(db: Holdfast) {
  const service = new UnaryService({ endpoint: () => '', status: () => null, dialer: {} as Dialer })
  Object.defineProperty(service, 'client', { value: HoldfastClient.coreOf(db) })
  const principal = { requireKeys() {}, requireSpan() {} } as unknown as Principal
  const call = { principal, timeout: 5_000, signal: new AbortController().signal, hold() {} }
  const span = { keyType: 'raw', start: Buffer.from('a'), end: Buffer.from('z'), weak: null } as const
  return {
    getMany: async (keys: string[]) => {
      const { results } = await service.getMany({ ...span, keys: keys.map((key) => Buffer.from(key)) }, call)
      return results.map(({ entry }) => entry && decodeValue(entry.value, entry.codec))
    },
    scan: (options: { reverse?: boolean; countOnly?: boolean; limit?: number }) =>
      service.scan({ ...span, reverse: false, keysOnly: false, countOnly: false, limit: 0, ...options }, call),
  }
}

describe('while batches move 100 from one range to another', () => {
  const KEYS = ['a', 'i', 'q']
  const SPAN = { start: 'a', end: 'z' }
  const scanned = async (db: Holdfast, options: object) => sum(await valuesOf(db.scan({ ...SPAN, ...options })))
  const unaryScanned = async (db: Holdfast, options: object) =>
    sum((await unaryOn(db).scan(options)).entries.map(({ value, codec }) => decodeValue(value, codec)))

  const READS: [string, (db: Holdfast) => Promise<number>][] = [
    ['getMany', async (db) => sum(await db.getMany(KEYS))],
    ['getMany under a lease', async (db) => sum(await db.getMany(KEYS, { consistency: 'leaderLease' }))],
    ['a scan', (db) => scanned(db, {})],
    ['a reverse scan', (db) => scanned(db, { reverse: true })],
    ['a scan of all keys', async (db) => sum(await valuesOf(db.scan()))],
    ['a scan with a limit of 1', (db) => scanned(db, { limit: 1 })],
    ['a reverse scan with a limit of 1', (db) => scanned(db, { limit: 1, reverse: true })],
    ['a page', async (db) => sum((await db.scanPage(SPAN)).entries.map(({ value }) => value))],
    ['a count', async (db) => 100 * (await db.count(SPAN))],
    ['a count of all keys', async (db) => 100 * (await db.count())],
    ['GetMany of gRPC', async (db) => sum(await unaryOn(db).getMany(KEYS))],
    ['Scan of gRPC', (db) => unaryScanned(db, {})],
    ['Scan of gRPC, in reverse and with a limit', (db) => unaryScanned(db, { reverse: true, limit: 1 })],
    ['a count of gRPC', async (db) => 100 * (await unaryOn(db).scan({ countOnly: true })).count!],
    [
      'the snapshot of a watch',
      async (db) => {
        let total = 0
        for await (const { snapshot, changes } of db.watch({ ...SPAN, from: { snapshot: true } })) {
          if (!snapshot) break
          total += sum(changes.map((change) => (change.deleted ? 0 : change.value)))
        }
        return total
      },
    ],
  ]

  it.each(READS)('%s finds exactly 100, even by a client that has not seen the splits', (_, read) =>
    onThreeRanges(
      async ({ cluster, db, sleep }) => {
        await db.put('a', 100)
        const unaware = Array.from({ length: 10 }, () => cluster.client())
        await Promise.all(unaware.map((client) => client.get('a')))
        for (const key of ['h', 'p']) await db.cluster.split(key)
        let isReading = true
        const move = async () => {
          for (let at = 0; isReading; at++)
            await db.batch([{ delete: KEYS[at % 3]! }, { put: KEYS[(at + 1) % 3]!, value: 100 }])
        }
        const moving = move()
        const totals: number[] = []
        for (const client of [...unaware, ...unaware, ...unaware]) {
          await sleep(totals.length % 7)
          totals.push(await read(client))
        }
        isReading = false
        await moving
        expect(new Set(totals)).toEqual(new Set([100]))
      },
      { splitAt: [] },
    )(),
  )
})

it(
  'a getMany that one range answers in several replies sees whole batches',
  onThreeRanges(
    async ({ db, other }) => {
      const keys = ['a', 'b', 'c']
      const write = (round: number) => other.batch(keys.map((put) => ({ put, value: `${round}`.padEnd(100) })))
      await write(0)
      const writing = (async () => {
        for (let round = 1; round < 20; round++) await write(round)
      })()
      for (let read = 0; read < 20; read++) expect(new Set(await db.getMany(keys)).size).toBe(1)
      await writing
    },
    { limits: { getBytesMax: 150 } },
  ),
)

it(
  'a getMany starts again if the history that its second round needs is gone',
  onThreeRanges(
    async ({ db, other, sleep }) => {
      await db.put('a', 1)
      await sleep(100)
      await db.put('q', 1)
      const core = HoldfastClient.coreOf(db)!
      const get = core.get.bind(core)
      vi.spyOn(core, 'get').mockImplementationOnce(async (keys, call) => {
        const rows = await get(keys, call)
        await other.put('a', 2)
        await sleep(4_000)
        return rows
      })
      expect(await db.getMany(['a', 'q'])).toEqual([2, 1])
    },
    { limits: { historyRetentionMs: 2_000, readPinMs: 600 } },
  ),
)

it(
  'a scan sees none of its own writes, even if its client has not seen the split',
  onThreeRanges(async ({ db, other }) => {
    await putAll(db, { a: 1, c: 1 })
    await other.cluster.split('b')
    const found = []
    for await (const { value } of db.scan({ start: 'a', end: 'd' })) {
      found.push(value)
      await db.increment('c')
    }
    expect(found).toEqual([1, 1])
  }),
)

it(
  'a read leaves out a key that has expired in a range whose clock was behind',
  onThreeRanges(async ({ db, sleep }) => {
    await db.put('a', 1, { ttl: '1s' })
    await db.put('b', 2, { ttl: '1h' })
    await sleep(1_000)
    await db.put('q', 3)
    expect(await show(db.scan())).toBe('b=2 q=3')
    expect(await db.getMany(['a', 'b', 'q'])).toEqual([undefined, 2, 3])
  }),
)

it(
  'a read sees the writes that this client has begun before it',
  onThreeRanges(async ({ db }) => {
    const written = Promise.all([db.put('a', 1), db.put('q', 2)])
    const read = await Promise.all([
      db.getMany(['a', 'q']),
      db.count(),
      db.scanPage().then(({ entries }) => show(entries)),
    ])
    expect(read).toEqual([[1, 2], 2, 'a=1 q=2'])
    await written
  }),
)

it.each([false, true])('a scan skips the rows of apps, which have ranges of their own (reverse: %s)', (reverse) =>
  onThreeRanges(async ({ db }) => {
    const internal = [
      [['$app', 'a'], 1],
      [['$app', 'b'], 1],
    ]
    const keys = ['a', 'q', [['$a'], 1], [['$b'], 1]]
    for (const key of [...internal, keys[3]!]) await db.cluster.split(key)
    for (const key of [...internal, ...keys]) await db.put(key, 1)
    for (const limit of [4, 100, Number.POSITIVE_INFINITY]) {
      const found = await Array.fromAsync(db.scan({ reverse, limit }), ({ key }) => key)
      expect(found).toEqual(reverse ? keys.toReversed() : keys)
    }
    expect(await db.count()).toBe(keys.length)
  })(),
)

it.each([false, true])(
  'a scan does not read ahead into the ranges of apps, which may be behind (reverse: %s)',
  (reverse) =>
    onThreeRanges(async ({ db, sleep }) => {
      const keys = ['a', [['$f'], 1]]
      for (const key of ['t', 'x']) await db.cluster.split(key)
      for (const name of ['$b', '$c', '$d', '$e', '$f']) await db.cluster.split([[name], 1])
      for (const name of ['a', 'b', 'c']) await db.cluster.split([['$app', name], 1])
      for (const limit of [2, 100, Number.POSITIVE_INFINITY]) {
        await sleep(100)
        for (const key of keys) await db.put(key, 1)
        const found = await Array.fromAsync(db.scan({ reverse, limit }))
        expect(found).toHaveLength(keys.length)
      }
    })(),
)

describe('a scan whose loop changes what lies ahead', () => {
  const accounts = table<{ id: number; balance: number }>()('accounts', {
    key: ['id'],
    indexes: { byBalance: { on: ['balance'] } },
  })
  const IDS = Array.from({ length: 250 }, (_, id) => id)

  it.each(['key', 'index'])('returns the rows of a table by %s as they were', (by) =>
    onThreeRanges(async ({ db }) => {
      await accounts.migrate(db)
      await db.transaction(async (tx) => {
        for (const id of IDS) await accounts.in(tx).put({ id, balance: id })
      })
      const rows = []
      for await (const row of by === 'key' ? accounts.in(db).scan() : accounts.in(db).index.byBalance.scan()) {
        rows.push(row)
        if (rows.length > 1) continue
        await accounts.in(db).put({ id: 0, balance: 1_000 })
        await accounts.in(db).put({ id: 249, balance: -1 })
      }
      expect(rows).toEqual(IDS.map((id) => ({ id, balance: id })))
    })(),
  )

  it.each([
    { what: 'many keys', count: 150, size: 1, options: { keysOnly: true } },
    { what: 'many small values', count: 150, size: 1, options: {} },
    { what: 'large values', count: 3, size: 300_000, options: {} },
    { what: 'large values, up to a limit', count: 3, size: 300_000, options: { limit: 2 } },
    { what: 'large values, in reverse', count: 3, size: 300_000, options: { limit: 2, reverse: true } },
  ])('returns $what of a bucket as they were', ({ count, size, options }) =>
    onThreeRanges(async ({ db }) => {
      const bucket = db.bucket(['files'])
      const names = Array.from({ length: count }, (_, at) => `${1_000 + at}`)
      await Promise.all(names.map((name) => bucket.put(name, bytesOf(size))))
      const found = []
      for await (const { key } of bucket.scan(options)) {
        found.push(key)
        if (found.length > 1) continue
        await Promise.all(names.map((name) => bucket.delete(name)))
        await bucket.sweep()
      }
      expect(found).toEqual((options.reverse ? names.toReversed() : names).slice(0, options.limit))
    })(),
  )
})

describe('a scan that is read slowly', () => {
  const LIMITS = { historyRetentionMs: 2_000, readPinMs: 3_000, scanPauseMsMax: 4_000 }
  const valuesAll = (value: string) => Object.fromEntries([...'abcdefgiq'].map((key) => [key, value]))

  it(
    'keeps its version in the ranges ahead, and releases those that it has left',
    onThreeRanges(
      async ({ cluster, db, other, sleep }) => {
        const thresholdOf = (range: number) =>
          cluster.node(1).store!.replica(range as never)!.machine.bookkeeping.gcThreshold
        await putAll(db, valuesAll('old'))
        const { version } = await putAll(db, valuesAll('old'))
        const found = []
        for await (const { key, value } of db.scan()) {
          found.push(value)
          await putAll(other, valuesAll('new'))
          await sleep(2_000)
          // The first range is one page, and its rows take longer than a scan may pause.
          if (key !== 'g') continue
          expect(thresholdOf(2)).toBeGreaterThan(version + 1_000 * 2_048)
          expect(thresholdOf(4)).toBeLessThan(version + 1_000 * 2_048)
        }
        expect(found).toEqual(Object.values(valuesAll('old')))
      },
      { limits: LIMITS },
    ),
  )

  it(
    'fails clearly once it has paused for so long that its version is gone',
    onThreeRanges(
      async ({ db, other, sleep }) => {
        await putAll(db, valuesAll('old'))
        const read = async () => {
          for await (const { key } of db.scan()) {
            if (key !== 'a') continue
            await putAll(other, valuesAll('new'))
            await sleep(20_000)
          }
        }
        await expect(read()).rejects.toMatchObject(failure('COMPACTED', 'start it again, or use scanPage'))
      },
      { limits: LIMITS },
    ),
  )

  it(
    'pins nothing through the cursor of a page',
    onThreeRanges(
      async ({ db, sleep }) => {
        await putAll(db, valuesAll('old'))
        const { cursor } = await db.scanPage({ limit: 8 })
        await putAll(db, valuesAll('new'))
        const requests = vi.spyOn(Dispatcher.prototype, 'requestFor')
        await sleep(20_000)
        expect(requests.mock.calls.filter(([{ body }]) => body.kind === 'scan')).toEqual([])
        requests.mockRestore()
        expect(await show((await db.scanPage({ cursor })).entries)).toBe('q=new')
      },
      { limits: LIMITS },
    ),
  )
})

describe('the requests of a read', () => {
  const cluster = new SimCluster({ seed: 1, splitAt: ['h', 'p'].map(encodeKey), limits: { scanRowsMax: 4 } })
  let db: Holdfast

  beforeAll(async () => {
    await cluster.start()
    db = cluster.client()
    await cluster.run(async () => {
      for (const key of 'abcdefgijq') await db.put(key, 1)
    })
  })

  async function requestsOf(read: (db: Holdfast) => Promise<unknown>) {
    const spy = vi.spyOn(Dispatcher.prototype, 'requestFor')
    await cluster.run(() => read(db))
    const requests = spy.mock.results.map(({ value }) => value).filter(({ kind }) => kind !== 'routes')
    spy.mockRestore()
    return requests
  }

  it.each<[string, (db: Holdfast) => Promise<unknown>, number[]]>([
    ['getMany in one range', (db) => db.getMany(['a', 'b']), [2]],
    ['a scan in one range', (db) => show(db.scan({ start: 'a', end: 'h' })), [2, 2]],
    ['a count in one range', (db) => db.count({ start: 'i', end: 'k' }), [3]],
    ['a scan whose first page fills its limit', (db) => show(db.scan({ limit: 2 })), [2]],
    ['a scan whose first range fills its limit', (db) => show(db.scan({ limit: 6 })), [2, 2]],
    ['a follower read', (db) => show(db.scan({ start: 'g', consistency: 'follower' })), [2, 3, 4]],
  ])('%s are only those for its rows', async (_, read, ranges) => {
    expect((await requestsOf(read)).map(({ range }) => range)).toEqual(ranges)
  })

  it('are one for each range, if no key of a getMany has changed since the last one', async () => {
    const read = (client: Holdfast) => client.getMany(['a', 'i', 'q'])
    await requestsOf(read)
    expect(await requestsOf(read)).toHaveLength(3)
  })

  it('do not go to a range behind the limit, which may be down', async () => {
    const requests = await requestsOf((client) => client.scanPage({ start: 'g', limit: 2 }))
    expect(new Set(requests.map(({ range }) => range))).toEqual(new Set([2, 3]))
  })

  it('stay within its bounds, which may be all that the user may read', async () => {
    const span = { start: 'f', end: 'r' }
    await cluster.run(() => db.put('z', 1))
    const requests = await requestsOf((client) =>
      Promise.all([show(client.scan(span)), client.scanPage(span), client.count(span)]),
    )
    expect(requests.filter(({ start, end }) => start < encodeKey('f') || end > encodeKey('r'))).toEqual([])
  })
})
