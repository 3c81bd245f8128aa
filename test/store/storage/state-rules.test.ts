import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import type { Span } from '../../../src/common/base/descriptor.js'
import type { Key, RangeId, StorageId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { LAST_VERSION } from '../../../src/common/base/version.js'
import type { Row } from '../../../src/common/protocol/rows.js'
import type { StoredValue } from '../../../src/store/kv/types.js'
import { openStateDb } from '../../../src/store/storage/leveldb/open.js'
import { changeLogKey, startOfStorage } from '../../../src/store/storage/state/keys.js'
import { openStateStore, type StateStoreOptions } from '../../../src/store/storage/state/state-store.js'
import { WriteBuffer } from '../../../src/store/storage/state/write-buffer.js'
import type {
  DbRow,
  ScrubStatus,
  StateBatch,
  StateCorruption,
  StateDb,
  StateGap,
  StateStore,
} from '../../../src/store/storage/types.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { MemoryStateDb } from '../../../src/testing/simulator/world/state-db.js'
import { previous } from '../../support/change-log.js'
import { RANGE } from './state-model.js'
import { StepScheduler, seededRandom } from './step-scheduler.js'

const storage = 3 as StorageId
const OPEN_OPTIONS = { directoryToken: 'test', marker: 0, verifyAll: false, nextStorage: 100 as StorageId }
const ALL = { start: '' as Key, end: null }
const PAGE = { storage, span: ALL, at: 9 as Version, reverse: false, limit: 10, bytesMax: 1 << 20, keysOnly: false }
const text = (found: StoredValue | null | undefined): string | null | undefined =>
  found?.value ? Buffer.from(found.value).toString() : found && null

function batchOf(key: string, version: number, value: string | null): StateBatch {
  const record = {
    key: key as Key,
    version: version as Version,
    codec: 'utf8' as const,
    value: value === null ? null : Buffer.from(value),
  }
  const changes = [{ key: record.key, version: record.version }]
  return {
    records: [{ storage, record }],
    changeLogs: [{ range: RANGE, record: { previous, timestamp: record.version, outcomes: [], changes } }],
  }
}

/** Wraps a database to count calls, inject failures and corrupt the rows that it returns. */
class SpyDb implements StateDb {
  readonly inner: StateDb
  readonly batches: number[] = []
  rowsRead = 0
  inFlight = 0
  inFlightMax = 0
  corruptRow: ((put: DbRow) => DbRow) | null = null
  failure: Error | null = null

  constructor(inner: StateDb) {
    this.inner = inner
  }

  batch(puts: readonly DbRow[], done: (error: Error | null) => void): void {
    this.batches.push(puts.length)
    this.inFlight++
    this.inFlightMax = Math.max(this.inFlightMax, this.inFlight)
    this.inner.batch(puts, (error) => {
      this.inFlight--
      done(this.failure ?? error)
    })
  }

  readonly size: StateDb['size'] = (bounds, done) => this.inner.size(bounds, done)

  seek(
    seeks: readonly { gte: Uint8Array; lt: Uint8Array }[],
    done: (error: Error | null, found: readonly (DbRow | null)[]) => void,
  ): void {
    this.inner.seek(seeks, (error, found) => {
      this.rowsRead += found.length
      done(
        this.failure ?? error,
        found.map((put) => put && (this.corruptRow?.(put) ?? put)),
      )
    })
  }

  range(
    bounds: { gte: Uint8Array; lt: Uint8Array; reverse: boolean; limit: number; bytesMax: number },
    done: (error: Error | null, rows: readonly DbRow[]) => void,
  ): void {
    this.inner.range(bounds, (error, rows) => {
      this.rowsRead += rows.length
      done(
        this.failure ?? error,
        rows.map((put) => this.corruptRow?.(put) ?? put),
      )
    })
  }

  sync(done: (error: Error | null, marker: number) => void): void {
    this.inner.sync((error, marker) => done(this.failure ?? error, marker))
  }

  remove(keys: readonly Uint8Array[], done: (error: Error | null) => void): void {
    this.inner.remove(keys, (error) => done(this.failure ?? error))
  }

  get marker(): number {
    return this.inner.marker
  }

  readonly compact: StateDb['compact'] = (request, done) => this.inner.compact(request, done)

  get isBusy(): boolean {
    return this.inner.isBusy
  }

  get scrub(): ScrubStatus {
    return this.inner.scrub
  }

  get gaps(): readonly StateGap[] {
    return this.inner.gaps
  }

  set onCorruptTable(action: () => void) {
    this.inner.onCorruptTable = action
  }

  reopen(...args: Parameters<StateDb['reopen']>): void {
    this.inner.reopen(...args)
  }

  findCorruptTable(...args: Parameters<StateDb['findCorruptTable']>): void {
    this.inner.findCorruptTable(...args)
  }

  markCorrupt(corruption: StateCorruption, done: (error: Error | null) => void): void {
    this.inner.markCorrupt(corruption, done)
  }

  markRepaired(repair: { storage: StorageId } | { changeLog: RangeId }): void {
    this.inner.markRepaired(repair)
  }

  close(): Promise<void> {
    return this.inner.close()
  }
}

class Fatal extends Error {}

let steps: StepScheduler
beforeEach(() => {
  steps = new StepScheduler()
})

function openWith(
  db: StateDb,
  {
    cacheBytes = 0,
    onCorruption = () => {},
  }: Partial<Pick<StateStoreOptions, 'onCorruption'>> & { cacheBytes?: number } = {},
): StateStore {
  return openStateStore({
    clock: steps.clock,
    onCorruption,
    db,
    // The scans of a test are the first to meet its tombstones.
    limits: { ...limits, latestCacheBytes: cacheBytes, latestCacheValueBytesMax: 100, deletesPerEmptySpanScan: 1e9 },
    logger: silentLogger,
    fatal: (reason) => {
      throw new Fatal(reason)
    },
  })
}

describe('the state store', () => {
  let db: SpyDb
  let store: StateStore
  beforeEach(() => {
    db = new SpyDb(new MemoryStateDb({ schedule: steps.schedule, random: seededRandom(1) }))
    store = openWith(db)
  })

  function fetched(key: string, upTo = Number.MAX_SAFE_INTEGER): StoredValue | null | undefined {
    let answer: StoredValue | null | undefined
    store.fetch([{ storage, key, upTo: upTo as Version }], (found) => {
      answer = found?.[0]
    })
    steps.runAll()
    return answer
  }

  function scanned(page: { at: number; reverse?: boolean; limit?: number; span?: Span }): {
    rows: readonly Row[]
    next: Key | null
  } {
    let answer: { rows: readonly Row[]; next: Key | null } | null = null
    const at = page.at as Version
    const { reverse = false, limit = 10, span = ALL } = page
    store.scan({ storage, span, at, reverse, limit, bytesMax: 1 << 20, keysOnly: false }, (rows, next) => {
      answer = { rows: rows!, next }
    })
    steps.runAll()
    return answer!
  }

  test.each([
    { what: 'a large value', values: ['x'.repeat(200)], isExact: true },
    { what: 'a large value that replaced another', values: ['x'.repeat(200), 'y'.repeat(200)], isExact: true },
    { what: 'a small value', values: ['x'], isExact: false },
    { what: 'a tombstone that replaced a large value', values: ['x'.repeat(200), null], isExact: false },
  ])('fetches $what, by a point lookup if its version is cached', ({ values, isExact }) => {
    store = openWith(db, { cacheBytes: 4_096 })
    for (const [index, value] of values.entries()) store.write(batchOf('a', 1 + index, value), 0)
    steps.runAll()
    const seek = vi.spyOn(db as StateDb, 'seek')
    expect(text(fetched('a'))).toBe(values.at(-1))
    expect(seek.mock.lastCall![0]).toMatchObject([{ isExact }])
  })

  test('does not keep the cached version of a key that is overwritten with a small value', () => {
    store = openWith(db, { cacheBytes: 4_096 })
    store.write(batchOf('a', 1, 'x'.repeat(200)), 0)
    store.write(batchOf('a', 2, 'y'), 0)
    steps.runAll()
    expect(text(fetched('a'))).toBe('y')
  })

  test('does not use a cached version for an older read, or after a snapshot has replaced the state', () => {
    store = openWith(db, { cacheBytes: 4_096 })
    const [first, second, third] = ['1', '2', '3'].map((digit) => digit.repeat(200)) as [string, string, string]
    store.write(batchOf('a', 1, first), 0)
    store.write(batchOf('a', 2, second), 0)
    steps.runAll()
    let older: StoredValue | null | undefined
    store.fetch([{ storage, key: 'a', upTo: 1 as Version, isHistorical: true }], (found) => {
      older = found?.[0]
    })
    store.ingest(batchOf('a', 3, third), () => {})
    steps.runAll()
    expect(text(older)).toBe(first)
    expect(store.tryActivateIngested([{ storage, span: ALL }])).toBe(true)
    expect(text(fetched('a'))).toBe(third)
  })

  test('flushes records in order, once their WAL batch is durable', () => {
    store.write(batchOf('a', 1, 'x'), 2)
    store.write(batchOf('b', 2, 'y'), 1)
    store.onWalDurable(1)
    steps.runAll()
    expect(db.batches).toEqual([])
    expect(store.writeBufferBytes).toBeGreaterThan(0)
    expect(text(store.peek({ storage, key: 'a' }))).toBe('x')
    store.onWalDurable(2)
    steps.runAll()
    expect(db.batches).toEqual([4])
    expect(store.writeBufferBytes).toBe(0)
  })

  test('writes one database batch at a time, combining queued ones up to about 1 MiB', () => {
    for (let i = 1; i <= 20; i++) store.write(batchOf(`key ${i}`, i, 'v'.repeat(100_000)), 0)
    steps.runAll()
    expect(db.inFlightMax).toBe(1)
    expect(db.batches).toEqual([20, 20])
  })

  test('delays small batches to combine them, unless something is waiting for them', () => {
    const write = (at: number): void => store.write(batchOf(`key ${at}`, at, 'x'), 0)
    for (let at = 1; at <= 3; at++) write(at)
    expect(db.batches).toEqual([])
    steps.runAll()
    expect(db.batches).toEqual([6])
    write(4)
    store.sync(() => {})
    expect(db.batches).toEqual([6, 2])
  })

  test('drops the buffered writes of a storage id too, even when queued behind another drop', () => {
    store.dropStorage(8 as StorageId)
    store.write(batchOf('a', 1, 'x'), 0)
    store.dropStorage(storage)
    steps.runAll()
    expect(scanned({ at: 9 }).rows).toEqual([])
  })

  test('deletes the buffered records of an unneeded change log too', () => {
    store.write(batchOf('a', 1, 'x'), 0)
    store.gcChangeLog({ range: RANGE, upTo: LAST_VERSION, canDelete: () => true }, () => {})
    steps.runAll()
    const left: Version[] = []
    const all = { range: RANGE, from: 0 as Version, to: LAST_VERSION }
    store.forEachChangeLogRecord(
      all,
      ({ timestamp }) => left.push(timestamp),
      () => {},
    )
    steps.runAll()
    expect(left).toEqual([])
  })

  test('completes a sync only after all earlier writes are flushed', () => {
    let synced = false
    store.write(batchOf('a', 1, 'x'), 1)
    store.sync(() => {
      synced = true
    })
    steps.runAll()
    expect(synced).toBe(false)
    store.onWalDurable(1)
    steps.runAll()
    expect(synced).toBe(true)
  })

  test('a read that began before a write does not put the older value into the cache', () => {
    // The share of the records has room for the index and one record.
    store = openWith(db, { cacheBytes: 154 })
    store.write(batchOf('a', 1, 'old'), 0)
    steps.runAll()
    store.write(batchOf('other', 2, 'evicts a'), 0)
    steps.runAll()
    const answers: (string | null | undefined)[] = []
    store.fetch([{ storage, key: 'a', upTo: 2 as Version }], (found) => answers.push(text(found![0])))
    store.write(batchOf('a', 3, 'new'), 0)
    store.write(batchOf('other', 4, 'evicts a again'), 0)
    steps.runAll()
    expect(answers).toEqual(['old'])
    expect(store.peek({ storage, key: 'a' })).toBeUndefined()
    expect(text(fetched('a'))).toBe('new')
    expect(text(store.peek({ storage, key: 'a' }))).toBe('new')
  })

  test('reads a value too large for the cache from the write buffer, then from the database', () => {
    store = openWith(db, { cacheBytes: 10_000 })
    store.write(batchOf('a', 1, 'small'), 0)
    store.write(batchOf('a', 2, 'x'.repeat(101)), 1)
    expect(text(store.peek({ storage, key: 'a' }))).toHaveLength(101)
    store.onWalDurable(1)
    steps.runAll()
    expect(store.peek({ storage, key: 'a' })).toBeUndefined()
    expect(text(fetched('a'))).toHaveLength(101)
  })

  test('a key that was looked up and is absent is cached as absent until it is written', () => {
    store = openWith(db, { cacheBytes: 10_000 })
    expect(store.peek({ storage, key: 'a' })).toBeUndefined()
    expect(fetched('a')).toBeNull()
    expect(store.peek({ storage, key: 'a' })).toBeNull()
    store.write(batchOf('a', 1, 'x'), 0)
    expect(text(store.peek({ storage, key: 'a' }))).toBe('x')
  })

  test('activates ingested records only after earlier writes to their span are flushed', () => {
    store = openWith(db, { cacheBytes: 10_000 })
    store.write(batchOf('a', 1, 'old'), 0)
    steps.runAll()
    store.write(batchOf('b', 2, 'old'), 1)
    const { records } = batchOf('a', 5, 'new')
    store.ingest({ records, changeLogs: [] }, () => {})
    steps.runAll()
    expect([fetched('a', 4), store.peek({ storage, key: 'a' })].map(text)).toEqual(['old', 'old'])
    expect(store.tryActivateIngested([{ storage, span: ALL }])).toBe(false)
    expect(text(store.peek({ storage, key: 'a' }))).toBe('old')
    // Writes to the other side of a split, which shares the storage id, must not block activation.
    expect(store.tryActivateIngested([{ storage, span: { start: 'a' as Key, end: 'b' as Key } }])).toBe(true)
    expect(store.peek({ storage, key: 'a' })).toBeUndefined()
    expect(text(fetched('a', 5))).toBe('new')
    expect(text(store.peek({ storage, key: 'b' }))).toBe('old')
  })

  test.each([false, true])('scans many often-written keys without reading their history (reverse: %s)', (reverse) => {
    for (let i = 1; i <= 6_000; i++) store.write(batchOf(`hot ${i % 20}`, i, `${i}`), 0)
    steps.runAll()
    db.rowsRead = 0
    expect(scanned({ at: 6_000, limit: 20, reverse }).rows).toHaveLength(20)
    expect(db.rowsRead).toBeLessThan(500)
  })

  test('scans past a key with thousands of versions without reading them all', () => {
    for (let i = 1; i <= 5000; i++) store.write(batchOf('hot', i, `${i}`), 0)
    store.write(batchOf('z', 5001, 'last'), 0)
    store.write(batchOf('zz', 5002, null), 0)
    steps.runAll()
    for (const [at, hot] of [
      [5001, '5000'],
      [40, '40'],
      [2500, '2500'],
    ] as const) {
      for (const reverse of [false, true]) {
        db.rowsRead = 0
        const { rows, next } = scanned({ at, reverse })
        const expected = at === 5001 ? [hot, 'last'] : [hot]
        expect(rows.map(text)).toEqual(reverse ? expected.reverse() : expected)
        expect(next).toBeNull()
        expect(db.rowsRead).toBeLessThan(200)
      }
    }
  })

  test.each([false, true])(
    'bounds the tombstones read for one page, and returns where to continue (reverse: %s)',
    (reverse) => {
      const name = (i: number) => `${i}`.padStart(5, '0')
      const count = 20_000
      for (let i = 1; i <= count; i++) store.write(batchOf(name(i), i, i === 1 || i === count ? 'there' : null), 0)
      steps.runAll()
      const found: string[] = []
      let span: Span = ALL
      let pages = 0
      for (let next: Key | null = '' as Key; next !== null; pages++) {
        db.rowsRead = 0
        const page = scanned({ at: count, reverse, span })
        expect(db.rowsRead).toBeLessThan(limits.scanReadBytesMax / 512 + 512)
        found.push(...page.rows.map(({ key }) => key))
        next = page.next
        if (next !== null) span = reverse ? { ...span, end: next } : { ...span, start: next }
      }
      expect(found).toEqual(reverse ? [name(count), name(1)] : [name(1), name(count)])
      expect(pages).toBeGreaterThan(2)
    },
  )

  test('reading a queue from its first key is as fast as if nothing had ever been removed', () => {
    const name = (i: number) => `${i}`.padStart(5, '0')
    const count = 10_000
    for (let i = 1; i <= count; i++) store.write(batchOf(name(i), i, i < count ? null : 'first'), 0)
    steps.runAll()
    const first = (at: number): (string | null | undefined)[] => {
      for (let span: Span = ALL; ;) {
        const { rows, next } = scanned({ at, limit: 1, span })
        if (rows.length > 0 || next === null) return rows.map(text)
        span = { ...span, start: next }
      }
    }
    expect(first(count)).toEqual(['first'])
    db.rowsRead = 0
    expect(first(count)).toEqual(['first'])
    store.write(batchOf(name(count), count + 1, null), 0)
    store.write(batchOf(name(count + 1), count + 2, 'second'), 0)
    expect(first(count + 2)).toEqual(['second'])
    // A new key is added before all others, and removed again.
    store.write(batchOf(name(7), count + 3, 'late'), 0)
    expect(first(count + 3)).toEqual(['late'])
    store.write(batchOf(name(7), count + 4, null), 0)
    expect(first(count + 4)).toEqual(['second'])
    expect(db.rowsRead).toBeLessThan(1_000)
  })

  test('fills each page despite tombstones and old versions, and omits no row across pages', () => {
    const name = (i: number): string => `k${String(i).padStart(4, '0')}`
    for (let i = 0; i < 700; i++) {
      store.write(batchOf(name(i), 3 * i + 1, 'old'), 0)
      if (i % 3 !== 0) store.write(batchOf(name(i), 3 * i + 2, i % 3 === 1 ? null : `${i}`), 0)
    }
    steps.runAll()
    const expected = Array.from({ length: 700 }, (_, i) => name(i)).filter((_, i) => i % 3 !== 1)
    for (const limit of [1, 7, 100, 300]) {
      const found: string[] = []
      for (let start: Key | null = '' as Key; start !== null;) {
        store.scan(
          {
            storage,
            span: { start, end: null },
            at: 9999 as Version,
            reverse: false,
            limit,
            bytesMax: 1 << 20,
            keysOnly: false,
          },
          (page, next) => {
            const rows = page!
            expect(rows.length).toBe(Math.min(limit, expected.length - found.length))
            found.push(...rows.map((row) => row.key))
            start = next
          },
        )
        steps.runAll()
      }
      expect(found).toEqual(expected)
    }
  })

  test.each([true, false])(
    'reports a missing record as corruption only if it should have been retained (%s)',
    (isRetained) => {
      const reported: StateCorruption[] = []
      const answered: unknown[] = []
      store = openWith(db, { onCorruption: (found) => reported.push(found) })
      const name = { storage, key: 'a' as Key, version: 1 as Version }
      store.readRecordsById([name], { bytesMax: 999, isRetained: () => isRetained }, (found) => answered.push(found))
      steps.runAll()
      expect([answered, reported.length]).toEqual(isRetained ? [[null], 1] : [[[]], 0])
    },
  )

  test.each([
    ['the value', (put: DbRow): DbRow => ({ ...put, value: flipped(put.value, put.value.length - 5) })],
    ['the checksum', (put: DbRow): DbRow => ({ ...put, value: flipped(put.value, put.value.length - 1) })],
    ['the version in the key', (put: DbRow): DbRow => ({ ...put, key: flipped(put.key, put.key.length - 1) })],
  ])(
    'never serves a flipped byte in %s: every kind of read fails and the corruption is reported',
    (_where, corruptRow) => {
      const reported: StateCorruption[] = []
      store = openWith(db, { onCorruption: (found) => reported.push(found) })
      store.write(batchOf('a', 1, 'x'), 0)
      steps.runAll()
      db.corruptRow = corruptRow
      const answered: unknown[] = []
      const answer = (found: unknown): void => void answered.push(found)
      store.fetch([{ storage, key: 'a', upTo: 9 as Version }], answer)
      for (const reverse of [false, true]) {
        store.scan({ ...PAGE, at: 9 as Version, reverse }, answer)
      }
      store.readSnapshot({ storage, span: ALL, after: null, upTo: 9 as Version, bytesMax: 999 }, answer)
      store.digest({ storage, span: ALL, at: 9 as Version }, answer)
      store.forEachChangeLogRecord({ range: RANGE, from: 0 as Version, to: 9 as Version }, answer, answer)
      store.readChangeLog({ range: RANGE, from: 0 as Version, to: 9 as Version, bytesMax: 999 }, answer)
      steps.runAll()
      expect(answered.filter((found) => found !== null && found !== false)).toEqual([])
      expect(answered).toHaveLength(7)
      // Each gap is reported once, and persisted for the next open.
      expect(reported.map(({ storages, changeLogs }) => ({ storages, changeLogs }))).toEqual([
        { storages: [storage], changeLogs: [] },
        { storages: [], changeLogs: [RANGE] },
      ])
      expect(
        (db.inner as MemoryStateDb).open({
          disk: 'd',
          marker: 0,
          written: { newestVersion: 9 as Version, changeLogs: [RANGE] },
        }),
      ).toMatchObject({
        kind: 'corrupt',
        corruption: { storages: [storage], changeLogs: [RANGE] },
      })
      store.markChangeLogRepaired(RANGE)
      db.corruptRow = null
      store.dropStorage(storage)
      steps.runAll()
      expect(
        (db.inner as MemoryStateDb).open({
          disk: 'd',
          marker: 0,
          written: { newestVersion: 9 as Version, changeLogs: [RANGE] },
        }),
      ).toEqual({ kind: 'intact' })
    },
  )

  test('tells a fetch which keys are lost, and reports each unrepairable corruption once', () => {
    const reported: StateCorruption[] = []
    store = openWith(db, { onCorruption: (found) => reported.push(found) })
    for (const [at, key] of ['a', 'b', 'c'].entries()) store.write(batchOf(key, at + 1, key), 0)
    steps.runAll()
    const bad = new Set<string>()
    db.corruptRow = (put) =>
      bad.has(String.fromCharCode(put.key[4]!)) ? { ...put, value: flipped(put.value, 5) } : put
    const lookups = ['a', 'b', 'c'].map((key) => ({ storage, key, upTo: 9 as Version }))
    const fetched = (): string => {
      let summary = ''
      store.fetch(lookups, (found, lost = []) => {
        summary = found === null ? `lost ${lost.map(({ key }) => key).join()}` : found.map(text).join()
      })
      steps.runAll()
      return summary
    }
    expect(fetched()).toBe('a,b,c')
    for (const [key, all] of [
      ['b', 'b'],
      ['a', 'a,b'],
    ] as const) {
      bad.add(key)
      for (let times = 0; times < 3; times++) expect(fetched()).toBe(`lost ${all}`)
    }
    expect(reported).toHaveLength(2)
    expect(db.gaps).toHaveLength(2)
  })

  test('serves change log records that were written after a gap was found', () => {
    const gap = { from: changeLogKey(RANGE, 2), to: startOfStorage(storage + 1), upTo: 3 as Version }
    db.markCorrupt({ reason: '', storages: [storage], changeLogs: [RANGE], gaps: [gap] }, () => {})
    for (let version = 1; version <= 6; version++) store.write(batchOf('a', version, 'x'), 0)
    const sent = new Map<number, number[] | null>()
    for (const from of [0, 2, 3, 5]) {
      const page = { range: RANGE, from: from as Version, to: 6 as Version, bytesMax: 999 }
      store.readChangeLog(page, (records) => sent.set(from, records?.map(({ timestamp }) => timestamp) ?? null))
    }
    steps.runAll()
    expect([...sent].sort()).toEqual([
      [0, null],
      [2, null],
      [3, [4, 5, 6]],
      [5, [6]],
    ])
  })

  test('repairs all corruption that one read hits', () => {
    const answers = new Set<string>()
    for (let seed = 1; seed <= 60; seed++) {
      const inner = new MemoryStateDb({ schedule: steps.schedule, random: seededRandom(seed) })
      store = openWith(inner)
      for (const [at, key] of ['a', 'b'].entries()) store.write(batchOf(key, at + 1, key), 0)
      steps.runAll()
      const random = new SeededRandom(seed)
      for (const key of ['a', 'b']) inner.corrupt(only(key, random), storage)
      const lookups = ['a', 'b'].map((key) => ({ storage, key, upTo: 9 as Version }))
      store.fetch(lookups, (found) => answers.add(found === null ? 'corrupt' : found.map(text).join()))
      steps.runAll()
    }
    expect([...answers].sort()).toEqual(['a,b', 'corrupt'])
  })

  test('does not expose an older version after a repair drops a corrupt tombstone', () => {
    const shown = new Set<string>()
    for (let seed = 1; seed <= 12; seed++) {
      const inner = new MemoryStateDb({ schedule: steps.schedule, random: seededRandom(seed) })
      store = openWith(inner)
      store.write(batchOf('a', 1, 'old'), 0)
      store.write(batchOf('a', 2, null), 0)
      steps.runAll()
      expect(inner.corrupt(new SeededRandom(seed), storage)).toBe(true)
      store.scan(PAGE, (rows) => shown.add(rows === null ? 'corrupt' : rows.map(text).join()))
      store.readSnapshot({ storage, span: ALL, after: null, upTo: 9 as Version, bytesMax: 999 }, (records) =>
        shown.add(records === null ? 'corrupt' : `${records.length} records`),
      )
      steps.runAll()
    }
    // A single flipped bit is corrected.
    expect([...shown].sort()).toEqual(['', '2 records', 'corrupt'])
  })

  test('calls fatal on a record of an unknown format, naming the flag', () => {
    const unknown = Buffer.from('01040000cafe', 'hex')
    store.write(batchOf('a', 1, 'x'), 0)
    steps.runAll()
    db.corruptRow = ({ key }) => withChecksum(key, unknown)
    store.fetch([{ storage, key: 'a', upTo: 9 as Version }], () => {})
    expect(() => steps.runAll()).toThrow(/UnknownFormatError: a state record has required flags 0x4/)
  })

  test('calls fatal if the database cannot write, read or sync', () => {
    db.failure = new Error('disk full')
    store.write(batchOf('a', 1, 'x'), 0)
    expect(() => steps.runAll()).toThrow(/writing .*disk full/)
    store = openWith(db)
    store.fetch([{ storage, key: 'a', upTo: 1 as Version }], () => {})
    expect(() => steps.runAll()).toThrow(/read of .*disk full/)
    store.sync(() => {})
    expect(() => steps.runAll()).toThrow(/writing .*disk full/)
    store = openWith(db)
    expect(() => scanned({ at: 1 })).toThrow(/scan .*disk full/)
  })

  test("copies written values out of the caller's buffer", () => {
    store = openWith(db, { cacheBytes: 10_000 })
    const batch = batchOf('a', 1, 'x'.repeat(50))
    store.write(batch, 1)
    batch.records[0]!.record.value!.fill(0)
    expect(text(store.peek({ storage, key: 'a' }))).toBe('x'.repeat(50))
    store.onWalDurable(1)
    steps.runAll()
    expect(text(fetched('a'))).toBe('x'.repeat(50))
  })

  test('makes no callbacks and no writes after close', async () => {
    store.write(batchOf('a', 1, 'x'), 0)
    steps.runAll()
    store.write(batchOf('b', 2, 'y'), 1)
    let answered = 0
    store.fetch([{ storage, key: 'c', upTo: 1 as Version }], () => answered++)
    const closed = store.close()
    store.onWalDurable(1)
    steps.runAll()
    await closed
    expect(answered).toBe(0)
    expect(db.batches).toEqual([2])
  })
})

test('the write buffer unlinks a removed record from newer ones of its key', () => {
  const buffer = new WriteBuffer()
  const records = [1, 2, 3].map((version) => {
    const { record } = batchOf('a', version, 'x').records[0]!
    return buffer.add(storage, record, record.value)
  })
  buffer.remove(records[0]!)
  buffer.remove(records[1]!)
  expect(records[2]!.older).toBeNull()
  expect(buffer.upTo({ storage, key: 'a', upTo: 2 as Version })).toBeUndefined()
  expect(buffer.latest({ storage, key: 'a' })?.version).toBe(3)
  buffer.remove(records[2]!)
  expect(buffer.latest({ storage, key: 'a' })).toBeUndefined()
})

describe('the state store over LevelDB', () => {
  let directory: string
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-state-'))
  })
  afterEach(() => rm(directory, { recursive: true, force: true }))

  test('serves fetches, scans and change log reads after a sync and a restart', async () => {
    let store = openWith((await openStateDb(directory, OPEN_OPTIONS)).db, { cacheBytes: 10_000 })
    store.write(batchOf('a', 1, 'first'), 0)
    store.write(batchOf('a', 2, 'second'), 0)
    store.write(batchOf('b', 3, null), 0)
    await new Promise<void>((resolve) => store.sync(resolve))
    await store.close()
    store = openWith((await openStateDb(directory, OPEN_OPTIONS)).db, { cacheBytes: 10_000 })
    const lookups = [
      ['a', 1],
      ['a', 9],
      ['b', 9],
      ['c', 9],
    ] as const
    const found = await new Promise<readonly (StoredValue | null)[] | null>((resolve) =>
      store.fetch(
        lookups.map(([key, upTo]) => ({ storage, key, upTo: upTo as Version })),
        resolve,
      ),
    )
    expect(found!.map(text)).toEqual(['first', 'second', null, null])
    expect(found![2]?.version).toBe(3)
    const page = { storage, span: ALL, at: 1 as Version, reverse: false, limit: 9, bytesMax: 999, keysOnly: false }
    const rows = await new Promise<readonly Row[] | null>((resolve) => store.scan(page, resolve))
    expect(rows!.map(text)).toEqual(['first'])
    const timestamps: number[] = []
    await new Promise<void>((resolve) =>
      store.forEachChangeLogRecord(
        { range: RANGE, from: 1 as Version, to: 3 as Version },
        ({ timestamp }) => timestamps.push(timestamp),
        () => resolve(),
      ),
    )
    expect(timestamps).toEqual([2, 3])
    await store.close()
  })
})

function flipped(bytes: Uint8Array, at: number): Uint8Array {
  const copy = new Uint8Array(bytes)
  copy[at]! ^= 0x10
  return copy
}

function withChecksum(key: Uint8Array, body: Uint8Array): DbRow {
  const value = Buffer.alloc(body.length + 4)
  value.set(body)
  value.writeUInt32BE(crc32(body, crc32(key)), body.length)
  return { key, value }
}

/** Makes the random choice select the record of this key. */
function only(key: string, random: SeededRandom): SeededRandom {
  return {
    pick: (puts: readonly DbRow[]) => puts.find((put) => put.key[4] === key.charCodeAt(0)),
    below: (limit: number) => random.below(limit),
    chance: (part: number) => random.chance(part),
  } as unknown as SeededRandom
}
