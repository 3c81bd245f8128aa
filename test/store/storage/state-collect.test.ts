import fc from 'fast-check'
import { describe, expect, test, vi } from 'vitest'
import type { Key, RangeId, StorageId, Version } from '../../../src/common/base/ids.js'
import { type LimitValues, limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import type { StateRecord, Stored } from '../../../src/store/kv/types.js'
import type { Row } from '../../../src/common/protocol/rows.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { MemoryStateDb } from '../../../src/testing/simulator/world/state-db.js'
import { decodeChunk, encodeChunk } from '../../../src/store/storage/codec/chunk.js'
import { GcThrottle } from '../../../src/store/storage/state/gc-throttle.js'
import { timestampOfChangeLogKey } from '../../../src/store/storage/state/keys.js'
import { openStateStore } from '../../../src/store/storage/state/state-store.js'
import { UnsyncedDeletes } from '../../../src/store/storage/state/unsynced-deletes.js'
import type { SnapshotPosition, StateBatch, StateChunk, StateStore } from '../../../src/store/storage/types.js'
import { PROPERTY_MS_MAX, times } from '../../support/property.js'
import { RANGE } from './state-model.js'
import { Steps, seededRandom } from './steps.js'

const storage = 3 as StorageId
const ALL = { start: '' as Key, end: null }
const v = (version: number): Version => version as Version
const may = () => true

/** A store with a database in memory, and short methods for tests. */
class Bench {
  readonly steps = new Steps()
  readonly db: MemoryStateDb
  readonly failures: string[] = []
  readonly #limits: Partial<LimitValues>
  store: StateStore

  constructor(random = seededRandom(1), small: Partial<LimitValues> = {}) {
    this.#limits = small
    this.db = new MemoryStateDb({ schedule: this.steps.schedule, random })
    this.store = this.#open()
  }

  #open(): StateStore {
    return openStateStore({
      db: this.db,
      limits: { ...limits, latestCacheBytes: 0, ...this.#limits },
      clock: this.steps.clock,
      onCorruption: ({ reason }) => this.failures.push(reason),
      logger: silentLogger,
      fatal: (reason) => {
        throw new Error(reason)
      },
    })
  }

  put(key: string, version: number, value: string | null, into = storage): void {
    const record = recordOf(key, version, value)
    const changeLogs = [{ range: RANGE, record: { timestamp: v(version), outcomes: [], changes: [] } }]
    this.store.write({ records: [{ storage: into, record }], changeLogs }, 0)
  }

  asked<T>(ask: (done: (answer: T) => void) => void): T {
    const answers: T[] = []
    ask((answer) => answers.push(answer))
    this.steps.runAll()
    expect(answers).toHaveLength(1)
    return answers[0]!
  }

  collect(floor: number, durable = floor, span: { start: Key; end: Key | null } = ALL): number {
    let deleted = 0
    for (let start: Key | null = span.start; start !== null; ) {
      const work = { storage, span: { start, end: span.end }, gcThreshold: v(floor), checkpointVersion: v(durable) }
      start = this.asked<Key | null>((done) =>
        this.store.gc(work, (collected) => {
          deleted += collected.deleted
          done(collected.next)
        }),
      )
    }
    return deleted
  }

  sync(): void {
    this.asked<null>((done) => this.store.sync(() => done(null)))
  }

  scan(at: number): string[] {
    const page = { storage, span: ALL, at: v(at), reverse: false, limit: 99_999, bytesMax: 1 << 30, keysOnly: false }
    const rows = this.asked<readonly Row[] | null>((done) => this.store.scan(page, done))
    return rows!.map(({ key, value }) => `${key}=${Buffer.from(value)}`)
  }

  latest(key: string, upTo: number): string | null {
    const found = this.asked<readonly (Stored | null)[] | null>((done) =>
      this.store.fetch([{ storage, key, upTo: v(upTo) }], done),
    )
    const value = found?.[0]?.value ?? null
    return value && Buffer.from(value).toString()
  }

  /** All records as version:key. */
  records(into = storage): string[] {
    const page = { storage: into, span: ALL, after: null, upTo: v(1e15), bytesMax: 1 << 30 }
    const records = this.asked<readonly StateRecord[] | null>((done) => this.store.readSnapshot(page, done))
    return records!.map(({ key, version, value }) => `${key}${version}${value === null ? '-' : ''}`)
  }

  crash(): void {
    this.steps.crash()
    this.db.crash()
    this.store = this.#open()
  }
}

function recordOf(key: string, version: number, value: string | null): StateRecord {
  return { key: key as Key, version: v(version), codec: 'utf8', value: value === null ? null : Buffer.from(value) }
}

describe('collection', () => {
  test('keeps for each key the newest version at or below the floor, and all above it', () => {
    const bench = new Bench()
    for (const version of [1, 3, 5, 7, 9]) bench.put('a', version, `${version}`)
    bench.put('b', 2, 'b')
    expect(bench.collect(6)).toBe(2)
    expect(bench.records()).toEqual(['a9', 'a7', 'a5', 'b2'])
    expect(bench.scan(6)).toEqual(['a=5', 'b=b'])
    expect(bench.collect(6)).toBe(0)
  })

  test('never exceeds D, whatever the floor', () => {
    const bench = new Bench()
    for (const version of [1, 3, 5]) bench.put('a', version, `${version}`)
    bench.collect(5, 3)
    expect(bench.records()).toEqual(['a5', 'a3'])
  })

  test('deletes a tombstone together with everything that it hides, in one batch', () => {
    const bench = new Bench()
    bench.put('a', 1, 'x')
    bench.put('a', 2, null)
    bench.put('b', 1, 'y')
    expect(bench.collect(5)).toBe(2)
    expect(bench.records()).toEqual(['b1'])
  })

  test('keeps a tombstone whose deleted older versions may come back, until a sync covers that', () => {
    const bench = new Bench()
    bench.put('a', 1, 'x')
    bench.put('a', 3, 'y')
    bench.put('a', 5, null)
    expect(bench.collect(3)).toBe(1)
    bench.collect(5)
    expect(bench.records()).toEqual(['a5-'])
    bench.sync()
    bench.collect(5)
    expect(bench.records()).toEqual([])
  })

  test('keeps a tombstone that hides more than one batch of deletes, until a sync covers those', () => {
    const bench = new Bench()
    for (let version = 1; version <= 1500; version++) bench.put('hot', version, 'x')
    bench.put('hot', 1501, null)
    expect(bench.collect(1501)).toBe(1500)
    expect(bench.records()).toEqual(['hot1501-'])
    bench.sync()
    expect(bench.collect(1501)).toBe(1)
  })

  test(
    'a power cut at any time restores nothing that a read above the floor could see',
    () => {
      const only = fc.record({ keys: fc.subarray([...'abc'] as Key[]) }, { requiredKeys: [] })
      const anyStep = fc.oneof(
        { weight: 6, arbitrary: fc.record({ kind: fc.constant('put' as const), key: fc.nat(2), gone: fc.boolean() }) },
        { weight: 3, arbitrary: fc.record({ kind: fc.constant('collect' as const), back: fc.nat(6), only }) },
        { weight: 1, arbitrary: fc.record({ kind: fc.constant('sync' as const) }) },
        { weight: 2, arbitrary: fc.record({ kind: fc.constant('run' as const), steps: fc.nat(6) }) },
        { weight: 1, arbitrary: fc.record({ kind: fc.constant('crash' as const) }) },
      )
      // Small enough for the versions of one key to be read, and deleted, in several pieces.
      const small = fc.record({
        stateReadRowsMax: fc.constantFrom(1, 2, 3, 512),
        gcPassRowsMax: fc.constantFrom(1, 4, 2_048),
      })
      fc.assert(
        fc.property(fc.nat(), small, fc.array(anyStep, { minLength: 10, maxLength: 60 }), (seed, own, steps) => {
          const bench = new Bench(seededRandom(seed), own)
          const written: { key: string; version: number; value: string | null }[] = []
          let [clock, durable, floor] = [0, 0, 0]
          for (const step of steps) {
            if (step.kind === 'put') {
              const each = { key: 'abc'[step.key]!, version: ++clock, value: step.gone ? null : `${clock}` }
              written.push(each)
              bench.put(each.key, each.version, each.value)
            } else if (step.kind === 'collect') {
              floor = Math.max(floor, durable - step.back)
              const work = { storage, span: ALL, gcThreshold: v(floor), checkpointVersion: v(durable) }
              bench.store.gc({ ...work, ...step.only }, () => {})
            } else if (step.kind === 'sync') {
              const covered = clock
              bench.store.sync(() => {
                durable = Math.max(durable, covered)
              })
            } else if (step.kind === 'run') for (let i = 0; i < step.steps; i++) bench.steps.step()
            else {
              bench.crash()
              // Replay from D.
              for (const { key, version, value } of written) if (version > durable) bench.put(key, version, value)
            }
          }
          bench.steps.runAll()
          for (let at = Math.max(1, floor); at <= clock; at++) {
            for (const key of 'abc') {
              const expected = written.findLast((each) => each.key === key && each.version <= at)?.value ?? null
              expect(bench.latest(key, at), `${key} at ${at}`).toBe(expected)
            }
          }
        }),
        { ...times(400, 7), endOnFailure: true },
      )
    },
    PROPERTY_MS_MAX,
  )

  test('processes keys with thousands of versions, and thousands of keys, in passes of limited size', () => {
    const bench = new Bench()
    for (let version = 1; version <= 3000; version++) bench.put('hot', version, `${version}`)
    for (let i = 0; i < 3000; i++) bench.put(`k${i}`, 3001 + i, i % 2 === 0 ? null : 'x')
    bench.steps.runAll()
    bench.sync()
    const before = bench.scan(9000)
    expect(bench.collect(9000)).toBe(2999 + 1500)
    expect(bench.scan(9000)).toEqual(before)
    expect(bench.records()).toHaveLength(1501)
  })

  test('keeps a tombstone after which records may be missing, as only the tombstone shows that the key is deleted', () => {
    const bench = new Bench()
    for (const [version, value] of ['old', 'new', null].entries()) {
      bench.put('k', version + 1, value)
      if (value === 'old') bench.store.markLost([{ storage, key: 'k', upTo: v(1) }])
    }
    bench.put('other', 4, 'x')
    bench.put('other', 5, null)
    expect(bench.collect(9)).toBe(4)
    const answers: unknown[] = []
    bench.store.fetch([{ storage, key: 'k', upTo: v(9) }], (...answer) => answers.push(answer))
    bench.steps.runAll()
    expect(answers).toMatchObject([[[{ version: 3, value: null }], []]])
  })

  test('has a single flipped bit corrected, like every read, and reports other damage', () => {
    const outcomes = new Set<string>()
    for (let seed = 1; seed <= 12; seed++) {
      const bench = new Bench()
      bench.put('k', 1, 'x')
      bench.steps.runAll()
      bench.db.rot(new SeededRandom(seed), storage)
      bench.collect(9)
      outcomes.add(`${bench.latest('k', 9)}, ${bench.failures.length} told`)
    }
    expect([...outcomes].sort()).toEqual(['null, 1 told', 'x, 0 told'])
  })

  test('does not leave its span', () => {
    const bench = new Bench()
    for (const key of ['a', 'b', 'c']) for (const version of [1, 2]) bench.put(key, version, 'x')
    expect(bench.collect(9, 9, { start: 'b' as Key, end: 'c' as Key })).toBe(1)
    expect(bench.records()).toEqual(['a2', 'a1', 'b2', 'c2', 'c1'])
  })

  test('of a journal ends at a version, and does not affect other ranges', () => {
    const bench = new Bench()
    for (let version = 1; version <= 700; version++) bench.put('a', version, 'x')
    bench.steps.runAll()
    const pass = () =>
      bench.asked<boolean>((done) =>
        bench.store.gcChangeLog({ range: RANGE, upTo: v(600), canDelete: may }, (_deleted, more) => done(more)),
      )
    expect([pass(), pass()]).toEqual([true, false])
    const left: number[] = []
    const piece = { range: RANGE, from: v(0), to: v(999) }
    expect(bench.asked<boolean>((done) => bench.store.forEachChangeLogRecord(piece, (r) => left.push(r.timestamp), done))).toBe(true)
    expect(left).toEqual(Array.from({ length: 100 }, (_, i) => 601 + i))
  })

  test('a dropped storage id is deleted with pending writes, others are not; it can be used again', () => {
    const bench = new Bench()
    for (let i = 1; i <= 1500; i++) bench.put(`k${i}`, i, 'x', (i % 2 === 0 ? 3 : 4) as StorageId)
    bench.store.dropStorage(3 as StorageId)
    bench.steps.runAll()
    expect(bench.records(3 as StorageId)).toEqual([])
    expect(bench.records(4 as StorageId)).toHaveLength(750)
    bench.store.dropStorage(3 as StorageId)
    bench.steps.runAll()
  })

  test('dropped storage ids are deleted one after the other, without going over deleted keys again and again', () => {
    const bench = new Bench(seededRandom(1), { stateReadRowsMax: 2 })
    const storages = [3, 4] as StorageId[]
    for (const into of storages) for (let i = 1; i <= 7; i++) bench.put(`k${i}`, 10 * into + i, 'x', into)
    const range = vi.spyOn(bench.db, 'range')
    for (const each of storages) bench.store.dropStorage(each)
    bench.steps.runAll()
    const starts = range.mock.calls.map(([{ gte }]) => gte.join())
    expect(starts.map((start) => starts.indexOf(start))).toEqual([0, 1, 2, 3, 0, 5, 6, 7, 8, 5])
  })

  test('waits while LevelDB is busy with compactions', () => {
    const bench = new Bench()
    bench.put('a', 1, 'x')
    bench.put('a', 2, 'y')
    bench.db.isMadeBusy = true
    bench.store.gc({ storage, span: ALL, gcThreshold: v(9), checkpointVersion: v(9) }, () => {})
    for (let i = 0; i < 30; i++) bench.steps.step()
    let found: readonly StateRecord[] | null = []
    const page = { storage, span: ALL, after: null, upTo: v(9), bytesMax: 999 }
    bench.store.readSnapshot(page, (records) => {
      found = records
    })
    for (let i = 0; i < 9; i++) bench.steps.step()
    expect(found).toHaveLength(2)
    bench.db.isMadeBusy = false
    bench.steps.runAll()
    expect(bench.records()).toEqual(['a2'])
  })

  test('waits for a busy database only half of the time', () => {
    const bench = new Bench()
    const storages = Array.from({ length: 200 }, (_, at) => (1 + at) as StorageId)
    for (const into of storages) {
      bench.put('a', 1, 'x', into)
      bench.put('a', 2, 'y', into)
    }
    bench.steps.runAll()
    bench.db.isMadeBusy = true
    let left = storages.length
    for (const storage of storages) {
      bench.store.gc({ storage, span: ALL, gcThreshold: v(9), checkpointVersion: v(9) }, () => left--)
    }
    const startedMs = bench.steps.clock.monotonicMs()
    bench.steps.runAll()
    expect(left).toBe(0)
    expect(bench.steps.clock.monotonicMs() - startedMs).toBeLessThan(10_000)
  })

  test('does not wait any longer once a read needs the writes behind it', () => {
    const bench = new Bench()
    bench.put('a', 1, 'x')
    bench.put('a', 2, 'y')
    bench.steps.runAll()
    bench.db.isMadeBusy = true
    bench.store.gc({ storage, span: ALL, gcThreshold: v(9), checkpointVersion: v(9) }, () => {})
    for (let i = 0; i < 9; i++) bench.steps.step()
    bench.put('b', 3, 'z')
    let found: readonly StateRecord[] | null = null
    bench.store.readSnapshot({ storage, span: ALL, after: null, upTo: v(9), bytesMax: 999 }, (records) => {
      found = records
    })
    let isLate = false
    bench.steps.schedule(100, () => {
      isLate = found === null
    })
    bench.steps.runAll()
    expect(isLate).toBe(false)
    expect(found).toHaveLength(2)
  })

  test('takes place even if LevelDB is always busy because of constant writes', () => {
    const bench = new Bench()
    const { db, steps } = bench
    let batches = 0
    db.onBatch = () => {
      const batch = ++batches
      db.isMadeBusy = true
      steps.schedule(500, () => {
        if (batches === batch) db.isMadeBusy = false
      })
    }
    for (let version = 1; version <= 100; version++) {
      steps.schedule(100 * version, () => bench.put('a', version, 'x'))
    }
    let deleted = 0
    steps.schedule(1_000, () => {
      bench.store.gc({ storage, span: ALL, gcThreshold: v(9), checkpointVersion: v(9) }, (collected) => {
        deleted = collected.deleted
        expect(batches).toBeLessThan(80)
      })
    })
    steps.runAll()
    expect(deleted).toBeGreaterThan(5)
    expect(bench.records()).toHaveLength(100 - deleted)
  })
})

describe('the pace of collection', () => {
  const ROWS = 20_000
  const jobs: Record<string, (bench: Bench, done: () => void) => void> = {
    'old versions': ({ store }, done) => {
      const pass = (start: Key | null): void => {
        if (start === null) return done()
        store.gc({ storage, span: { start, end: null }, gcThreshold: v(ROWS), checkpointVersion: v(ROWS) }, ({ next }) =>
          pass(next),
        )
      }
      pass(ALL.start)
    },
    'a journal': ({ store }, done) => {
      const page = (): void =>
        store.gcChangeLog({ range: RANGE, upTo: v(ROWS), canDelete: may }, (_, more) => (more ? page() : done()))
      page()
    },
    'a range that has left': ({ store, db }, done) => {
      db.markRepaired = done
      store.dropStorage(storage)
    },
  }

  const other = 4 as StorageId
  const writes = {
    record: (bench: Bench, version: number) => bench.put('other', version, 'x', other),
    outcome: ({ store }: Bench, version: number) => {
      const record = { timestamp: v(version), outcomes: [], changes: [] }
      store.write({ records: [], changeLogs: [{ range: RANGE, record }] }, 0)
    },
    chunk: ({ store }: Bench, version: number) => {
      const records = Array.from({ length: 500 }, (_, n) => ({
        storage: other,
        record: recordOf(`${n}`, version, 'x'),
      }))
      store.ingest({ records, changeLogs: [] }, () => {})
    },
  }

  function rowsPerSecond(job: string, perSecond: Partial<Record<keyof typeof writes, number>>): number {
    const bench = new Bench()
    const { steps } = bench
    for (let row = 1; row <= ROWS; row++) bench.put(`key ${row >> 1}`, row, 'x')
    steps.runAll()
    let version = ROWS
    let endedMs: number | null = null
    const write = (): void => {
      for (const [kind, count] of Object.entries(perSecond))
        for (let n = 0; n < count / 10; n++) writes[kind as keyof typeof writes](bench, ++version)
      if (endedMs === null && steps.clock.monotonicMs() < beginsMs + 10_000) steps.schedule(100, write)
    }
    const beginsMs = steps.clock.monotonicMs() + 4_000
    steps.schedule(2_000, write)
    steps.schedule(4_000, () => jobs[job]!(bench, () => (endedMs ??= steps.clock.monotonicMs())))
    steps.runAll()
    return (1_000 * ROWS) / (endedMs! - beginsMs)
  }

  test.each(Object.keys(jobs))('of %s is low beside writes, and rises with them', (job) => {
    expect(rowsPerSecond(job, { record: 10 })).toBeGreaterThan(15_000)
    expect(rowsPerSecond(job, { record: 100 })).toBeLessThan(5_500)
    expect(rowsPerSecond(job, { record: 2_000 })).toBeGreaterThan(4 * 2_000)
  })

  test('keeps up with commands that write only their outcome, and with snapshots', () => {
    expect(rowsPerSecond('a journal', { record: 50, outcome: 6_000 })).toBeGreaterThan(6_000)
    expect(rowsPerSecond('a range that has left', { record: 50, chunk: 10 })).toBeGreaterThan(5_000)
  })

  test('allows a seek for each write, and any number of empty reads', () => {
    const pausesMs: number[] = []
    const setTimer = (ms: number) => {
      pausesMs.push(ms)
      return () => {}
    }
    const pace = new GcThrottle({ monotonicMs: () => 0, setTimer })
    pace.onWrite(5_000)
    for (let n = 0; n < 100_000; n++) pace.onRead(0)
    for (let n = 0; n < 5_000; n++) pace.onRead(2)
    pace.whenReady(() => {})
    expect(pausesMs).toHaveLength(1)
    expect(pausesMs[0]).toBeLessThan(1_000)
  })

  test('allows one read per pause on an overloaded node, once it has kept up with snapshots', () => {
    const setTimer = vi.fn()
    const pace = new GcThrottle({ monotonicMs: () => 0, setTimer }, { pauseMs: 700 })
    pace.onWrite(5_000)
    pace.onIngest(50)
    pace.onRead(100)
    pace.whenReady(() => {})
    expect(setTimer).not.toHaveBeenCalled()
    pace.onRead(1)
    pace.whenReady(() => {})
    expect(setTimer).toHaveBeenCalledWith(700, expect.anything())
  })
})

describe('a delete', () => {
  test('is only started while no read is open, and no read begins meanwhile', () => {
    // The database in memory refuses deletes while reads are open. With all kinds of reads open all the time, none may
    // be refused.
    const bench = new Bench()
    for (let i = 1; i <= 900; i++) bench.put(`k${i % 90}`, i, i % 7 === 0 ? null : 'x')
    let answered = 0
    let asked = 0
    const answer = (): void => void answered++
    const ask = (): void => {
      const { store } = bench
      asked += 4
      store.fetch([{ storage, key: 'k7', upTo: v(999) }], answer)
      store.scan({ storage, span: ALL, at: v(999), reverse: false, limit: 20, bytesMax: 999, keysOnly: false }, answer)
      store.readSnapshot({ storage, span: ALL, after: null, upTo: v(999), bytesMax: 999 }, answer)
      store.readChangeLog({ range: RANGE, from: v(0), to: v(999), bytesMax: 999 }, answer)
    }
    bench.store.gc({ storage, span: ALL, gcThreshold: v(900), checkpointVersion: v(900) }, () => {})
    bench.store.gcChangeLog({ range: RANGE, upTo: v(800), canDelete: may }, () => {})
    bench.store.dropStorage(9 as StorageId)
    for (let i = 0; i < 300; i++) {
      ask()
      bench.steps.step()
    }
    bench.steps.runAll()
    expect(answered).toBe(asked)
    expect(bench.records()).toHaveLength(new Set(bench.scan(999)).size)
  })
})

/** The batch as a snapshot under this storage id. */
function under(id: StorageId, { records, changeLogs }: StateChunk): StateBatch {
  return { records: records.map((record) => ({ storage: id, record })), changeLogs }
}

describe('a snapshot', () => {
  function read(bench: Bench, upTo: number, bytesMax: number): StateRecord[] {
    const all: StateRecord[] = []
    for (let after: SnapshotPosition | null = null, more = true; more; ) {
      const page = { storage, span: ALL, after, upTo: v(upTo), bytesMax }
      const [records, goesOn] = bench.asked<readonly [readonly StateRecord[] | null, boolean]>((done) =>
        bench.store.readSnapshot(page, (found, cut) => done([found, cut])),
      )
      all.push(...records!)
      after = records!.at(-1) ?? after
      more = goesOn
    }
    return all
  }

  test('has every version up to its own, in order, whatever the size of its chunks; installed, it is the same state', () => {
    const bench = new Bench()
    for (let i = 1; i <= 1300; i++) bench.put(`k${i % 40}`, i, i % 11 === 0 ? null : 'x'.repeat(i % 30))
    bench.steps.runAll()
    const whole = read(bench, 1200, 1 << 30)
    expect(whole).toHaveLength(1200)
    for (const bytesMax of [1, 700, 40_000]) expect(read(bench, 1200, bytesMax)).toEqual(whole)
    const other = new Bench()
    for (let from = 0; from < whole.length; from += 100) {
      const chunk = decodeChunk(encodeChunk({ records: whole.slice(from, from + 100), changeLogs: [] }))
      other.asked<null>((done) => other.store.ingest(under(storage, chunk), () => done(null)))
    }
    expect(read(other, 1e9, 1 << 20)).toEqual(whole)
    expect(other.scan(1200)).toEqual(bench.scan(1200))
    const slice = { storage, span: ALL, at: v(1200) }
    const digest = (each: Bench) => each.asked<number | null>((done) => each.store.digest(slice, done))
    const before = digest(bench)
    expect(digest(other)).toBe(before)
    bench.collect(1200)
    expect(digest(bench)).toBe(before)
  })

  test('contains journal records, including ones that were here before and collected', () => {
    const bench = new Bench()
    for (let i = 1; i <= 9; i++) bench.put('a', i, 'x')
    bench.steps.runAll()
    const piece = { range: RANGE, from: v(2), to: v(6), bytesMax: 1 << 20 }
    const records = bench.asked((done) => bench.store.readChangeLog(piece, done))
    expect((records as { timestamp: number }[]).map(({ timestamp }) => timestamp)).toEqual([3, 4, 5, 6])
    bench.asked((done) => bench.store.gcChangeLog({ range: RANGE, upTo: v(9), canDelete: may }, done))
    const changeLogs = (records as StateChunk['changeLogs'][number]['record'][]).map((record) => ({ range: RANGE, record }))
    const chunk = decodeChunk(encodeChunk({ records: [], changeLogs }))
    expect(chunk.changeLogs).toEqual(changeLogs)
    bench.asked<null>((done) => bench.store.ingest(under(storage, chunk), () => done(null)))
    expect(bench.asked((done) => bench.store.readChangeLog(piece, done))).toEqual(records)
  })

  test('keeps its journal records even if their collection had started before', () => {
    // A snapshot begins at each step of the pass: before it reads, before it deletes, while it waits.
    for (let at = 0; at < 6; at++) {
      const bench = new Bench()
      for (let i = 1; i <= 9; i++) bench.put('a', i, 'x')
      bench.steps.runAll()
      const piece = { range: RANGE, from: v(0), to: v(9), bytesMax: 1 << 20 }
      type Records = readonly StateChunk['changeLogs'][number]['record'][]
      const records = bench.asked<Records | null>((done) => bench.store.readChangeLog(piece, done))!
      let answers = 0
      let isNeeded = false
      bench.store.gcChangeLog({ range: RANGE, upTo: v(9), canDelete: () => !isNeeded }, () => answers++)
      for (let steps = 0; steps < at; steps++) bench.steps.step()
      isNeeded = true
      const changeLogs = records.map((record) => ({ range: RANGE, record }))
      bench.asked<null>((done) => bench.store.ingest({ records: [], changeLogs }, () => done(null)))
      expect([at, answers, bench.asked((done) => bench.store.readChangeLog(piece, done))]).toEqual([at, 1, records])
      expect(bench.asked((done) => bench.store.gcChangeLog({ range: RANGE, upTo: v(9), canDelete: may }, done))).toBe(9)
    }
  })

  test('replaces its part of a journal, and never reads past its last record, where deleted ones may lie', () => {
    const bench = new Bench()
    for (const version of [1, 3, 4, 9]) bench.put('a', version, 'x')
    bench.steps.runAll()
    const range = vi.spyOn(bench.db, 'range')
    const changeLogs = [2, 4, 6].map((at) => ({ range: RANGE, record: { timestamp: v(at), outcomes: [], changes: [] } }))
    const replaces = { range: RANGE, from: v(1), to: v(6) }
    bench.asked<null>((done) => bench.store.ingest({ records: [], changeLogs, replaces }, () => done(null)))
    expect(range.mock.calls.map(([{ lt }]) => timestampOfChangeLogKey(lt))).toEqual([6])
    const found: number[] = []
    const all = { range: RANGE, from: v(0), to: v(9) }
    bench.asked((done) => bench.store.forEachChangeLogRecord(all, ({ timestamp }) => found.push(timestamp), done))
    expect(found).toEqual([1, 2, 4, 6, 9])
  })

  test('of several chunks written at the same time has each of them unchanged', () => {
    const bench = new Bench()
    const pieces = Array.from({ length: 5 }, (_, at) => [
      recordOf(`k${at}`, 1, 'v'.repeat(10 + at)),
      recordOf(`l${at}`, 2, `${at}`),
    ])
    let written = 0
    for (const records of pieces) bench.store.ingest(under(storage, { records, changeLogs: [] }), () => written++)
    bench.steps.runAll()
    const byKey = (a: StateRecord, b: StateRecord) => (a.key < b.key ? -1 : 1)
    expect([written, read(bench, 9, 1 << 20)]).toEqual([5, pieces.flat().sort(byKey)])
  })

  test('a chunk with any changed byte is refused', () => {
    const records = [recordOf('a', 1, 'x'), recordOf('b', 2, null)]
    const changeLogs = [{ range: 9 as RangeId, record: { timestamp: v(2), outcomes: [], changes: [] } }]
    const bytes = encodeChunk({ records, changeLogs })
    for (let at = 0; at < bytes.length; at++) {
      const wrong = new Uint8Array(bytes)
      wrong[at]! ^= 0x40
      expect(() => decodeChunk(wrong)).toThrow()
      expect(() => decodeChunk(bytes.subarray(0, at))).toThrow()
    }
  })
})

describe('a full disk', () => {
  test('stops writes but not reads; with room again all waiting writes are done, and no key gets two contents', () => {
    const bench = new Bench()
    bench.put('a', 1, 'x')
    bench.steps.runAll()
    bench.db.isFull = true
    bench.put('a', 2, 'y')
    let synced = false
    let hadSpace = false
    bench.store.sync(() => {
      synced = true
    })
    for (let i = 0; i < 30; i++) bench.steps.step()
    expect(bench.store.isFull).toBe(true)
    bench.store.whenSpaceAvailable(() => {
      hadSpace = true
    })
    const found: (string | null)[] = []
    bench.store.fetch([{ storage, key: 'a', upTo: v(1) }], (answer) =>
      found.push(Buffer.from(answer![0]!.value!).toString()),
    )
    for (let i = 0; i < 30; i++) bench.steps.step()
    expect(found).toEqual(['x'])
    expect([synced, hadSpace, bench.store.writeBufferBytes > 0]).toEqual([false, false, true])
    bench.db.isFull = false
    bench.steps.runAll()
    expect([synced, hadSpace, bench.store.writeBufferBytes]).toEqual([true, true, 0])
    expect(bench.store.isFull).toBe(false)
    expect(bench.records()).toEqual(['a2', 'a1'])
  })

  test('does not prevent the store from closing', async () => {
    const bench = new Bench()
    bench.db.isFull = true
    bench.put('a', 1, 'x')
    for (let i = 0; i < 5; i++) bench.steps.step()
    const closed = bench.store.close()
    bench.steps.runAll()
    await closed
  })
})

test('deletes are unsynced until a sync that began later is done', () => {
  const unsynced = new UnsyncedDeletes(limits)
  unsynced.add(storage, { start: 'b' as Key, end: 'd' as Key })
  const done = unsynced.beginSync()
  unsynced.add(storage, { start: 'x' as Key, end: 'y' as Key })
  const before = unsynced.snapshot(storage)
  expect(['a', 'b', 'c', 'd', 'x'].filter((key) => before(key as Key))).toEqual(['b', 'c', 'x'])
  done()
  const after = unsynced.snapshot(storage)
  expect(['b', 'c', 'x'].filter((key) => after(key as Key))).toEqual(['x'])
  expect(unsynced.snapshot(4 as StorageId)('x' as Key)).toBe(false)
})
