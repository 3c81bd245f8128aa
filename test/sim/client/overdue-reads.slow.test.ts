import { afterEach, describe, expect, it, vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { Entry, Holdfast, Reader } from '../../../src/client/index.js'
import { LogClock } from '../../../src/common/base/hlc.js'
import { Expirer } from '../../../src/store/replicas/requests/ttl/expirer.js'
import { type Fixture, onThreeRanges } from './three-ranges.js'

const KEYS = ['a1', 'a2', 'a3', 'a4', 'a5', 'a6', 'a7', 'q1', 'q2']
const LIVE = ['a2', 'a6', 'q2']
const SPAN = { start: 'a', end: 'z' }
/** Scans take several pages, of which only the first reads the latest version. */
const SMALL_PAGES = { limits: { scanRowsMax: 2 } }

afterEach(() => vi.restoreAllMocks())

/** Writes keys that are overdue when this returns. The sweep is stopped, as if it lagged behind. */
async function writeOverdue({ db, sleep }: Fixture, keys = KEYS): Promise<void> {
  vi.spyOn(Expirer.prototype, 'poll').mockImplementation(() => {})
  await db.batch(keys.map((put) => ({ put, value: 1, ttl: LIVE.includes(put) ? '1h' : 50 })))
  await sleep(300)
  // A follower judges deadlines by the version that it serves, so each range needs a newer one.
  for (const key of ['a0', 'q0']) await db.delete(key)
  await sleep(200)
}

async function keysOf(entries: AsyncIterable<Entry>): Promise<unknown[]> {
  const keys: unknown[] = []
  for await (const { key } of entries) keys.push(key)
  return keys
}

async function byPages(reader: Reader): Promise<unknown[]> {
  const keys: unknown[] = []
  let cursor: string | null = null
  do {
    const page: Awaited<ReturnType<Reader['scanPage']>> = await reader.scanPage({ ...SPAN, limit: 1, cursor })
    keys.push(...page.entries.map(({ key }) => key))
    cursor = page.cursor
  } while (cursor !== null)
  return keys
}

const present = (values: readonly unknown[]) => KEYS.filter((_, at) => values[at] !== undefined)

function weakReader(db: Holdfast, options: { readonly consistency: 'follower' }): Reader {
  return {
    get: (key) => db.get(key, options),
    getEntry: (key) => db.getEntry(key, options),
    getMany: (keys) => db.getMany(keys, options),
    scan: (query) => db.scan({ ...query, ...options }),
    scanPage: (query) => db.scanPage({ ...query, ...options }),
    count: (span) => db.count({ ...span, ...options }),
  }
}

type Read = (reader: Reader) => Promise<unknown>

describe.each<[string, (db: Holdfast, read: Read) => Promise<unknown>]>([
  ['a client', (db, read) => read(db)],
  ['a follower read', (db, read) => read(weakReader(db, { consistency: 'follower' }))],
  ['a stale read', (db, read) => read(weakReader(db, { consistency: 'stale', maxStaleness: '1s' } as never))],
  ['a snapshot', (db, read) => db.snapshot(SPAN, read)],
  ['a transaction', (db, read) => db.transaction(read)],
])('%s sees no overdue key', (_, through) => {
  it.each<[string, Read, unknown]>([
    ['get', (reader) => Promise.all(KEYS.map((key) => reader.get(key))).then(present), LIVE],
    ['getMany', (reader) => reader.getMany(KEYS).then(present), LIVE],
    ['scan', (reader) => keysOf(reader.scan(SPAN)), LIVE],
    [
      'a reverse scan with a limit',
      (reader) => keysOf(reader.scan({ ...SPAN, reverse: true, limit: 2 })),
      ['q2', 'a6'],
    ],
    ['scanPage', byPages, LIVE],
    ['count', (reader) => reader.count(SPAN), LIVE.length],
  ])('in %s', (_, read, expected) =>
    onThreeRanges(async (fixture) => {
      await writeOverdue(fixture)
      expect(await through(fixture.db, read)).toEqual(expected)
    }, SMALL_PAGES)(),
  )
})

describe('an overdue key', () => {
  it.each<[string, (db: Holdfast) => Promise<unknown>, unknown]>([
    ['a condition', (db) => db.batch([{ check: 'a7', ifAbsent: true }]).then(() => 'absent'), 'absent'],
    ['deleteRange', (db) => db.deleteRange(SPAN), { deleted: LIVE.length }],
    ['tx.deleteRange', (db) => db.transaction((tx) => tx.deleteRange(SPAN)), LIVE.length],
    ['the initial rows of a watch', initialKeys, LIVE],
  ])('does not exist for %s', (_, call, expected) =>
    onThreeRanges(async (fixture) => {
      await writeOverdue(fixture)
      expect(await call(fixture.db)).toEqual(expected)
    }, SMALL_PAGES)(),
  )

  it.each([false, true])('is passed in few requests, even behind 3,000 others (reverse: %s)', (reverse) =>
    onThreeRanges(
      async (fixture) => {
        const overdue = Array.from({ length: 3_000 }, (_, n) => `${reverse ? 'b' : 'a1'}/${n}`)
        await writeOverdue(fixture, [...overdue, 'a2', 'a6'])
        const { core } = fixture.cluster.clientCore()
        const scanPage = vi.spyOn(core, 'scanPage')
        const scan = new HoldfastClient(core, 'msgpack').scan({ start: 'a', end: 'c', limit: 1, reverse })
        expect(await keysOf(scan)).toEqual([reverse ? 'a6' : 'a2'])
        expect(scanPage.mock.calls.length).toBeLessThan(6)
      },
      { nodes: 1, limits: { scanReadBytesMax: 2 ** 22 } },
    )(),
  )
})

async function initialKeys(db: Holdfast): Promise<unknown[]> {
  const keys: unknown[] = []
  for await (const { changes, snapshot } of db.watch({ ...SPAN, from: { snapshot: true } })) {
    if (!snapshot) break
    keys.push(...changes.map(({ key }) => key))
  }
  return keys
}

describe('a key that is renewed while a read is paused beyond its old deadline', () => {
  it.each<[string, (db: Holdfast, read: Read) => Promise<unknown>]>([
    ['a scan', (db, read) => read(db)],
    ['a snapshot', (db, read) => db.snapshot(SPAN, read)],
  ])('stays in %s', (_, through) =>
    onThreeRanges(async ({ db, other, sleep }) => {
      await db.batch(KEYS.map((put) => ({ put, value: 1, ...(put === 'a7' && { ttl: 500 }) })))
      const keys: unknown[] = []
      await through(db, async (reader) => {
        for await (const { key } of reader.scan(SPAN)) {
          keys.push(key)
          if (key === 'a1') await other.expire('a7', '1h').then(() => sleep(1_000))
        }
      })
      expect(keys).toEqual(KEYS)
    }, SMALL_PAGES)(),
  )
})

describe('a key that is renewed while a replica is cut off stays in the stale reads of that replica', () => {
  const STALE = { consistency: 'stale', maxStaleness: '1m' } as const

  it.each<[string, (db: Holdfast) => Promise<unknown>, unknown]>([
    ['get', (db) => db.get('a7', STALE), 1],
    ['scan', (db) => keysOf(db.scan({ ...SPAN, ...STALE })), KEYS],
    ['count', (db) => db.count({ ...SPAN, ...STALE }), KEYS.length],
  ])('in %s', (_, read, expected) =>
    onThreeRanges(async ({ cluster, db, sleep }) => {
      await db.batch(KEYS.map((put) => ({ put, value: 1, ttl: put === 'a7' ? '2s' : '1h' })))
      await sleep(300)
      const readers = Array.from({ length: 6 }, () => cluster.client())
      for (const reader of readers) await read(reader)
      const cutOff = (cluster.leaderOf(2)! % 3) + 1
      const others = [1, 2, 3].filter((node) => node !== cutOff)
      for (const node of others) cluster.network.block(`node ${node}`, `node ${cutOff}`)
      await db.expire('a7', '1h')
      await sleep(2_500)
      for (const reader of readers) expect(await read(reader)).toEqual(expected)
    }, SMALL_PAGES)(),
  )
})

describe.each<[string, (db: Holdfast) => Promise<unknown>]>([
  ['expire', (db) => db.expire('a7', '1h')],
  ['a put', (db) => db.put('a7', 1, { ttl: '1h' })],
  ['a batch across ranges', (db) => db.batch(['a7', 'q1'].map((put) => ({ put, value: 1, ttl: '1h' })))],
])('a key whose renewal by %s is in flight at its deadline', (_, renew) => {
  const readTwice: Read = async (view) => [await view.getMany(KEYS).then(present), await keysOf(view.scan(SPAN))]

  describe.each(['before the renewal', 'after the deadline'])('stays in a read that arrives %s', (arrival) => {
    it.each<[string, (db: Holdfast) => Promise<unknown>, unknown]>([
      ['scan', (db) => keysOf(db.scan(SPAN)), KEYS],
      ['count', (db) => db.count(SPAN), KEYS.length],
      ['snapshot', (db) => db.snapshot(SPAN, readTwice), [KEYS, KEYS]],
      ['the initial rows of a watch', initialKeys, KEYS],
    ])('%s', (_, read, expected) =>
      onThreeRanges(async ({ cluster, db, other, sleep }) => {
        await db.batch(KEYS.map((put) => ({ put, value: 1, ttl: '1h' })))
        await read(other)
        await db.expire('a7', 300)
        await sleep(180)
        // When the links open, followers confirm the read at once, but acknowledge the renewal only after a sync.
        const leader = cluster.leaderOf(2)!
        const followers = [1, 2, 3].filter((node) => node !== leader)
        for (const node of followers) cluster.network.clog(`node ${leader}`, `node ${node}`)
        const early = arrival === 'before the renewal' ? read(other) : null
        await sleep(20)
        const renewal = renew(db)
        await sleep(150)
        const result = early ?? read(other)
        await sleep(20)
        for (const node of followers) cluster.network.unclog(`node ${leader}`, `node ${node}`)
        await renewal
        expect([await result, await db.get('a7')]).toEqual([expected, 1])
      }, SMALL_PAGES)(),
    )
  })
})

describe.each<[string, (db: Holdfast) => Promise<unknown>]>([
  ['a scan', (db) => keysOf(db.scan(SPAN))],
  ['a snapshot', (db) => db.snapshot(SPAN, (view) => view.getMany(KEYS).then(present))],
  ['the initial rows of a watch', initialKeys],
])('a key that is left out of %s stays absent under a leader whose clock is behind', (_, hide) => {
  const OTHERS = KEYS.filter((key) => key !== 'a7')

  it.each<[string, (db: Holdfast) => Promise<unknown>, unknown]>([
    ['get', (db) => db.get('a7'), undefined],
    ['scan', (db) => keysOf(db.scan(SPAN)), OTHERS],
    ['expire', (db) => db.expire('a7', '1h').then(({ updated }) => updated), false],
  ])('for %s', (_, call, expected) =>
    onThreeRanges(async ({ cluster, db, other, sleep }) => {
      vi.spyOn(Expirer.prototype, 'poll').mockImplementation(() => {})
      await db.batch(KEYS.map((put) => ({ put, value: 1, ttl: put === 'a7' ? 500 : '1h' })))
      await sleep(600)
      expect(await hide(db)).toEqual(OTHERS)
      const { logTimeMs } = LogClock.prototype
      vi.spyOn(LogClock.prototype, 'logTimeMs').mockImplementation(function (this: LogClock, own) {
        return logTimeMs.call(this, own) - 1_500
      })
      await db.cluster.transferLeader({ range: 2, to: (cluster.leaderOf(2)! % 3) + 1 })
      expect(await call(other)).toEqual(expected)
    }, SMALL_PAGES)(),
  )
})
