import * as fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import type { Span } from '../../../src/common/base/descriptor.js'
import type { Key, StorageId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { contains, isValid } from '../../../src/common/base/span.js'
import type { StateRecord } from '../../../src/store/kv/types.js'
import type { ScanPageRequest } from '../../../src/store/storage/state/page-scan.js'
import { openStateStore } from '../../../src/store/storage/state/state-store.js'
import { MemoryStateDb } from '../../../src/testing/simulator/world/state-db.js'
import { times } from '../../support/property.js'
import { StepScheduler, seededRandom } from './step-scheduler.js'

const storage = 1 as StorageId
const ALL: Span = { start: '' as Key, end: null }

type Scan = Pick<ScanPageRequest, 'span' | 'at' | 'reverse' | 'limit' | 'keysOnly'>

/** A key is written at each version from `from` to `to`. The last write may be a delete. */
interface History {
  readonly key: string
  readonly from: number
  readonly to: number
  readonly isDeleted: boolean
}

function recordsOf({ key, from, to, isDeleted }: History): StateRecord[] {
  return Array.from({ length: to - from + 1 }, (_, n) => {
    const value = isDeleted && from + n === to ? null : Buffer.from(`v${from + n}`)
    return { key: key as Key, version: (from + n) as Version, codec: 'utf8', value }
  })
}

function expectedRows(histories: readonly History[], { span, at, reverse, keysOnly }: Scan): string[] {
  const rows = histories
    .filter(({ key, from, to, isDeleted }) => contains(span, key as Key) && from <= at && !(isDeleted && to <= at))
    .toSorted((a, b) => (a.key < b.key ? -1 : 1))
    .map(({ key, to }) => `${key}@${Math.min(to, at)}=${keysOnly ? '' : `v${Math.min(to, at)}`}`)
  return reverse ? rows.reverse() : rows
}

/** Returns a function that scans the histories page by page, and counts what the database does for it. */
function scannerOf(histories: readonly History[], scanReadBytesMax = limits.scanReadBytesMax) {
  const steps = new StepScheduler()
  const db = new MemoryStateDb({ schedule: steps.schedule, random: seededRandom(1) })
  const store = openStateStore({
    db,
    limits: { ...limits, scanReadBytesMax, latestCacheBytes: 0, deletesPerEmptySpanScan: 1e9 },
    clock: steps.clock,
    logger: silentLogger,
    onCorruption: () => expect.unreachable(),
    fatal: (reason) => expect.unreachable(reason),
  })
  for (const history of histories)
    store.write({ records: recordsOf(history).map((record) => ({ storage, record })), changeLogs: [] }, 0)
  steps.runAll()
  const cost = { records: 0, trips: 0 }
  const [range, seek] = [db.range.bind(db), db.seek.bind(db)]
  const count = (records: number): void => {
    cost.records += records
    cost.trips++
  }
  vi.spyOn(db, 'range').mockImplementation((bounds, done) =>
    range(bounds, (error, rows) => {
      count(rows.length)
      done(error, rows)
    }),
  )
  vi.spyOn(db, 'seek').mockImplementation((seeks, done) => {
    count(seeks.length)
    seek(seeks, done)
  })
  return (scan: Scan) => {
    Object.assign(cost, { records: 0, trips: 0 })
    const rows: string[] = []
    const read = (span: Span): void =>
      store.scan({ ...scan, span, storage, bytesMax: limits.scanBytesMax }, (page, next) => {
        expect(page!.length).toBeLessThanOrEqual(scan.limit)
        for (const { key, version, value } of page!) rows.push(`${key}@${version}=${Buffer.from(value)}`)
        if (next !== null) read(scan.reverse ? { ...span, end: next } : { ...span, start: next })
      })
    read(scan.span)
    steps.runAll()
    return { rows, ...cost }
  }
}

const KEYS = 500
const VERSIONS = 60
const PLAIN: Scan = { span: ALL, at: VERSIONS as Version, reverse: false, limit: 1_000, keysOnly: false }
const numbered = (n: number): string => `user/${`${n}`.padStart(4, '0')}`
const scattered = (n: number): string => `user/${(Math.imul(n + 1, 0x9e3779b1) >>> 0).toString(16)}`

function rewritten(keyOf: (n: number) => string, isDeleted = false): History[] {
  return Array.from({ length: KEYS }, (_, n) => ({ key: keyOf(n), from: 1, to: VERSIONS, isDeleted }))
}

test.each<[string, History[], Partial<Scan>]>([
  ['numbered keys', rewritten(numbered), {}],
  ['scattered keys', rewritten(scattered), {}],
  ['keys only, as in a count', rewritten(numbered), { keysOnly: true, limit: 100_000 }],
  ['small pages', rewritten(numbered), { limit: 100 }],
  ['an older version', rewritten(numbered), { at: (VERSIONS / 2) as Version }],
  ['a version before all writes', rewritten(numbered), { at: 0 as Version }],
  ['deleted keys', rewritten(numbered, true), {}],
])('a scan reads a few records for each key, however often it was written: %s', (_, histories, options) => {
  for (const reverse of [false, true]) {
    const scan = { ...PLAIN, ...options, reverse }
    const { rows, records, trips } = scannerOf(histories)(scan)
    expect(rows).toEqual(expectedRows(histories, scan))
    // In reverse and at an older version, a key needs three seeks. Each page also reads a chunk.
    expect(records / KEYS, `records, reverse: ${reverse}`).toBeLessThan(4.5)
    expect(trips / KEYS, `trips to the thread pool, reverse: ${reverse}`).toBeLessThan(0.5)
  }
})

test.each([false, true])('a scan returns to chunks behind the rewritten keys (reverse: %s)', (reverse) => {
  const isRewritten = (n: number): boolean => n < 30 || n >= 4_970
  const histories = Array.from({ length: 5_000 }, (_, n) => ({
    key: numbered(n),
    from: isRewritten(n) ? 1 : VERSIONS,
    to: VERSIONS,
    isDeleted: false,
  }))
  const { rows, trips } = scannerOf(histories)({ ...PLAIN, reverse })
  expect(rows).toHaveLength(histories.length)
  expect(trips).toBeLessThan(100)
})

test('a scan returns what the histories of its keys say, whatever the keys and their numbers of versions', async () => {
  const anyKey = fc.string({ unit: fc.constantFrom('\0', 'a', 'b', '\xff'), minLength: 1, maxLength: 4 })
  const anyHistory = fc
    .record({ key: anyKey, from: fc.nat(20), more: fc.constantFrom(0, 1, 20, 30), isDeleted: fc.boolean() })
    .map(({ key, from, more, isDeleted }): History => ({ key, from: from + 1, to: from + 1 + more, isDeleted }))
  const anyBound = anyKey.map((key) => key as Key)
  const anyScan = fc.record({
    span: fc.oneof(fc.constant(ALL), fc.record({ start: anyBound, end: anyBound }).filter(isValid)),
    at: fc.nat(55).map((at) => at as Version),
    reverse: fc.boolean(),
    limit: fc.constantFrom(1, 5, 30, 1_000),
    keysOnly: fc.boolean(),
  })
  const anyHistories = fc.uniqueArray(anyHistory, { selector: ({ key }) => key, maxLength: 100, size: 'max' })
  const anyScans = fc.array(anyScan, { minLength: 8 })
  const check = (histories: History[], scans: Scan[], readBytesMax: number): void => {
    const scanner = scannerOf(histories, readBytesMax)
    for (const scan of scans) expect(scanner(scan).rows).toEqual(expectedRows(histories, scan))
  }
  await fc.assert(fc.property(anyHistories, anyScans, fc.constantFrom(1, 50_000, 2 ** 22), check), times(60, 17))
})
