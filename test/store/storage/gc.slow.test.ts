import * as fc from 'fast-check'
import { describe, expect, test, vi } from 'vitest'
import type { Key, RangeId, StorageId, Version } from '../../../src/common/base/ids.js'
import { type LimitValues, limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import type { Row } from '../../../src/common/protocol/rows.js'
import type { StateRecord, StoredValue } from '../../../src/store/kv/types.js'
import { decodeChunk, encodeChunk } from '../../../src/store/storage/codec/chunk.js'
import { GcThrottle } from '../../../src/store/storage/state/gc-throttle.js'
import { timestampOfChangeLogKey } from '../../../src/store/storage/state/keys.js'
import { openStateStore } from '../../../src/store/storage/state/state-store.js'
import { UnsyncedDeletes } from '../../../src/store/storage/state/unsynced-deletes.js'
import type { SnapshotPosition, StateBatch, StateChunk, StateStore } from '../../../src/store/storage/types.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { MemoryStateDb } from '../../../src/testing/simulator/world/state-db.js'
import { previous } from '../../support/change-log.js'
import { PROPERTY_MS_MAX, times } from '../../support/property.js'
import { RANGE } from './state-model.js'
import { StepScheduler, seededRandom } from './step-scheduler.js'

const storage = 3 as StorageId
const ALL = { start: '' as Key, end: null }
const v = (version: number): Version => version as Version
const canDelete = () => true

/** A state store on an in-memory database, with synchronous helpers. */
class Fixture {
  readonly steps = new StepScheduler()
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
    const changeLogs = [{ range: RANGE, record: { timestamp: v(version), outcomes: [], previous, changes: [] } }]
    this.store.write({ records: [{ storage: into, record }], changeLogs }, 0)
  }

  run<T>(start: (done: (answer: T) => void) => void): T {
    const answers: T[] = []
    start((answer) => answers.push(answer))
    this.steps.runAll()
    expect(answers).toHaveLength(1)
    return answers[0]!
  }

  collect(gcThreshold: number, checkpointVersion = gcThreshold, span: { start: Key; end: Key | null } = ALL): number {
    let deleted = 0
    for (let start: Key | null = span.start; start !== null;) {
      const work = {
        storage,
        span: { start, end: span.end },
        gcThreshold: v(gcThreshold),
        checkpointVersion: v(checkpointVersion),
      }
      start = this.run<Key | null>((done) =>
        this.store.gc(work, (collected) => {
          deleted += collected.deleted
          done(collected.next)
        }),
      )
    }
    return deleted
  }

  sync(): void {
    this.run<null>((done) => this.store.sync(() => done(null)))
  }

  scan(at: number): string[] {
    const page = { storage, span: ALL, at: v(at), reverse: false, limit: 99_999, bytesMax: 1 << 30, keysOnly: false }
    const rows = this.run<readonly Row[] | null>((done) => this.store.scan(page, done))
    return rows!.map(({ key, value }) => `${key}=${Buffer.from(value)}`)
  }

  latest(key: string, upTo: number): string | null {
    const found = this.run<readonly (StoredValue | null)[] | null>((done) =>
      this.store.fetch([{ storage, key, upTo: v(upTo) }], done),
    )
    const value = found?.[0]?.value ?? null
    return value && Buffer.from(value).toString()
  }

  /** Lists all records as key and version, with a trailing '-' for a tombstone. */
  records(into = storage): string[] {
    const page = { storage: into, span: ALL, after: null, upTo: v(1e15), bytesMax: 1 << 30 }
    const records = this.run<readonly StateRecord[] | null>((done) => this.store.readSnapshot(page, done))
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

describe('MVCC garbage collection', () => {
  test("keeps each key's newest version at or below the GC threshold, and all above it", () => {
    const fixture = new Fixture()
    for (const version of [1, 3, 5, 7, 9]) fixture.put('a', version, `${version}`)
    fixture.put('b', 2, 'b')
    expect(fixture.collect(6)).toBe(2)
    expect(fixture.records()).toEqual(['a9', 'a7', 'a5', 'b2'])
    expect(fixture.scan(6)).toEqual(['a=5', 'b=b'])
    expect(fixture.collect(6)).toBe(0)
  })

  test("never goes past the checkpoint's version, whatever the GC threshold", () => {
    const fixture = new Fixture()
    for (const version of [1, 3, 5]) fixture.put('a', version, `${version}`)
    fixture.collect(5, 3)
    expect(fixture.records()).toEqual(['a5', 'a3'])
  })

  test('deletes a tombstone and all older versions in one batch', () => {
    const fixture = new Fixture()
    fixture.put('a', 1, 'x')
    fixture.put('a', 2, null)
    fixture.put('b', 1, 'y')
    expect(fixture.collect(5)).toBe(2)
    expect(fixture.records()).toEqual(['b1'])
  })

  test('keeps a tombstone until earlier deletes of its key are synced', () => {
    const fixture = new Fixture()
    fixture.put('a', 1, 'x')
    fixture.put('a', 3, 'y')
    fixture.put('a', 5, null)
    expect(fixture.collect(3)).toBe(1)
    fixture.collect(5)
    expect(fixture.records()).toEqual(['a5-'])
    fixture.sync()
    fixture.collect(5)
    expect(fixture.records()).toEqual([])
  })

  test('keeps a tombstone until the next sync if its older versions need several delete batches', () => {
    const fixture = new Fixture()
    for (let version = 1; version <= 1500; version++) fixture.put('hot', version, 'x')
    fixture.put('hot', 1501, null)
    expect(fixture.collect(1501)).toBe(1500)
    expect(fixture.records()).toEqual(['hot1501-'])
    fixture.sync()
    expect(fixture.collect(1501)).toBe(1)
  })

  test(
    'never lets a power cut change what reads at or above the GC threshold see',
    async () => {
      const only = fc.record({ keys: fc.subarray([...'abc'] as Key[]) }, { requiredKeys: [] })
      const anyStep = fc.oneof(
        { weight: 6, arbitrary: fc.record({ kind: fc.constant('put' as const), key: fc.nat(2), gone: fc.boolean() }) },
        { weight: 3, arbitrary: fc.record({ kind: fc.constant('collect' as const), back: fc.nat(6), only }) },
        { weight: 1, arbitrary: fc.record({ kind: fc.constant('sync' as const) }) },
        { weight: 2, arbitrary: fc.record({ kind: fc.constant('run' as const), steps: fc.nat(6) }) },
        { weight: 1, arbitrary: fc.record({ kind: fc.constant('crash' as const) }) },
      )
      // Small enough that the versions of one key are read and deleted in several chunks.
      const small = fc.record({
        stateReadRowsMax: fc.constantFrom(1, 2, 3, 512),
        gcPassRowsMax: fc.constantFrom(1, 4, 2_048),
      })
      await fc.assert(
        fc.property(fc.nat(), small, fc.array(anyStep, { minLength: 10, maxLength: 60 }), (seed, own, steps) => {
          const fixture = new Fixture(seededRandom(seed), own)
          const written: { key: string; version: number; value: string | null }[] = []
          let [clock, checkpointVersion, gcThreshold] = [0, 0, 0]
          for (const step of steps) {
            if (step.kind === 'put') {
              const each = { key: 'abc'[step.key]!, version: ++clock, value: step.gone ? null : `${clock}` }
              written.push(each)
              fixture.put(each.key, each.version, each.value)
            } else if (step.kind === 'collect') {
              gcThreshold = Math.max(gcThreshold, checkpointVersion - step.back)
              const work = { storage, span: ALL, gcThreshold: v(gcThreshold), checkpointVersion: v(checkpointVersion) }
              fixture.store.gc({ ...work, ...step.only }, () => {})
            } else if (step.kind === 'sync') {
              const covered = clock
              fixture.store.sync(() => {
                checkpointVersion = Math.max(checkpointVersion, covered)
              })
            } else if (step.kind === 'run') for (let i = 0; i < step.steps; i++) fixture.steps.step()
            else {
              fixture.crash()
              // Replay from the last checkpoint.
              for (const { key, version, value } of written)
                if (version > checkpointVersion) fixture.put(key, version, value)
            }
          }
          fixture.steps.runAll()
          for (let at = Math.max(1, gcThreshold); at <= clock; at++) {
            for (const key of 'abc') {
              const expected = written.findLast((each) => each.key === key && each.version <= at)?.value ?? null
              expect(fixture.latest(key, at), `${key} at ${at}`).toBe(expected)
            }
          }
        }),
        { ...times(400, 7), endOnFailure: true },
      )
    },
    PROPERTY_MS_MAX,
  )

  test('processes keys with thousands of versions, and thousands of keys, in passes of limited size', () => {
    const fixture = new Fixture()
    for (let version = 1; version <= 3000; version++) fixture.put('hot', version, `${version}`)
    for (let i = 0; i < 3000; i++) fixture.put(`k${i}`, 3001 + i, i % 2 === 0 ? null : 'x')
    fixture.steps.runAll()
    fixture.sync()
    const before = fixture.scan(9000)
    expect(fixture.collect(9000)).toBe(2999 + 1500)
    expect(fixture.scan(9000)).toEqual(before)
    expect(fixture.records()).toHaveLength(1501)
  })

  test('keeps a tombstone whose older versions lie in a gap', () => {
    const fixture = new Fixture()
    for (const [version, value] of ['old', 'new', null].entries()) {
      fixture.put('k', version + 1, value)
      if (value === 'old') fixture.store.markLost([{ storage, key: 'k', upTo: v(1) }])
    }
    fixture.put('other', 4, 'x')
    fixture.put('other', 5, null)
    expect(fixture.collect(9)).toBe(4)
    const answers: unknown[] = []
    fixture.store.fetch([{ storage, key: 'k', upTo: v(9) }], (...answer) => answers.push(answer))
    fixture.steps.runAll()
    expect(answers).toMatchObject([[[{ version: 3, value: null }], []]])
  })

  test('corrects a single flipped bit, and reports other corruption', () => {
    const outcomes = new Set<string>()
    for (let seed = 1; seed <= 12; seed++) {
      const fixture = new Fixture()
      fixture.put('k', 1, 'x')
      fixture.steps.runAll()
      fixture.db.corrupt(new SeededRandom(seed), storage)
      fixture.collect(9)
      outcomes.add(`${fixture.latest('k', 9)}, ${fixture.failures.length} reported`)
    }
    expect([...outcomes].sort()).toEqual(['null, 1 reported', 'x, 0 reported'])
  })

  test('stays within its span', () => {
    const fixture = new Fixture()
    for (const key of ['a', 'b', 'c']) for (const version of [1, 2]) fixture.put(key, version, 'x')
    expect(fixture.collect(9, 9, { start: 'b' as Key, end: 'c' as Key })).toBe(1)
    expect(fixture.records()).toEqual(['a2', 'a1', 'b2', 'c2', 'c1'])
  })

  test('deletes a change log only up to the given version', () => {
    const fixture = new Fixture()
    for (let version = 1; version <= 700; version++) fixture.put('a', version, 'x')
    fixture.steps.runAll()
    const pass = () =>
      fixture.run<boolean>((done) =>
        fixture.store.gcChangeLog({ range: RANGE, upTo: v(600), canDelete }, (_deleted, more) => done(more)),
      )
    expect([pass(), pass()]).toEqual([true, false])
    const left: number[] = []
    const slice = { range: RANGE, from: v(0), to: v(999) }
    expect(
      fixture.run<boolean>((done) => fixture.store.forEachChangeLogRecord(slice, (r) => left.push(r.timestamp), done)),
    ).toBe(true)
    expect(left).toEqual(Array.from({ length: 100 }, (_, i) => 601 + i))
  })

  test('drops one storage id including its buffered writes, leaves others alone, and can drop it again', () => {
    const fixture = new Fixture()
    for (let i = 1; i <= 1500; i++) fixture.put(`k${i}`, i, 'x', (i % 2 === 0 ? 3 : 4) as StorageId)
    fixture.store.dropStorage(3 as StorageId)
    fixture.steps.runAll()
    expect(fixture.records(3 as StorageId)).toEqual([])
    expect(fixture.records(4 as StorageId)).toHaveLength(750)
    fixture.store.dropStorage(3 as StorageId)
    fixture.steps.runAll()
  })

  test('drops storage ids one at a time, resuming after the last deleted key', () => {
    const fixture = new Fixture(seededRandom(1), { stateReadRowsMax: 2 })
    const storages = [3, 4] as StorageId[]
    for (const into of storages) for (let i = 1; i <= 7; i++) fixture.put(`k${i}`, 10 * into + i, 'x', into)
    const range = vi.spyOn(fixture.db, 'range')
    for (const each of storages) fixture.store.dropStorage(each)
    fixture.steps.runAll()
    const starts = range.mock.calls.map(([{ gte }]) => gte.join())
    expect(starts.map((start) => starts.indexOf(start))).toEqual([0, 1, 2, 3, 0, 5, 6, 7, 8, 5])
  })

  test('waits while LevelDB is busy with compactions', () => {
    const fixture = new Fixture()
    fixture.put('a', 1, 'x')
    fixture.put('a', 2, 'y')
    fixture.db.forceBusy = true
    fixture.store.gc({ storage, span: ALL, gcThreshold: v(9), checkpointVersion: v(9) }, () => {})
    for (let i = 0; i < 30; i++) fixture.steps.step()
    let found: readonly StateRecord[] | null = []
    const page = { storage, span: ALL, after: null, upTo: v(9), bytesMax: 999 }
    fixture.store.readSnapshot(page, (records) => {
      found = records
    })
    for (let i = 0; i < 9; i++) fixture.steps.step()
    expect(found).toHaveLength(2)
    fixture.db.forceBusy = false
    fixture.steps.runAll()
    expect(fixture.records()).toEqual(['a2'])
  })

  test('waits for a busy database only half of the time', () => {
    const fixture = new Fixture()
    const storages = Array.from({ length: 200 }, (_, at) => (1 + at) as StorageId)
    for (const into of storages) {
      fixture.put('a', 1, 'x', into)
      fixture.put('a', 2, 'y', into)
    }
    fixture.steps.runAll()
    fixture.db.forceBusy = true
    let left = storages.length
    for (const storage of storages) {
      fixture.store.gc({ storage, span: ALL, gcThreshold: v(9), checkpointVersion: v(9) }, () => left--)
    }
    const startedMs = fixture.steps.clock.monotonicMs()
    fixture.steps.runAll()
    expect(left).toBe(0)
    expect(fixture.steps.clock.monotonicMs() - startedMs).toBeLessThan(10_000)
  })

  test('stops waiting once a read needs the writes queued behind it', () => {
    const fixture = new Fixture()
    fixture.put('a', 1, 'x')
    fixture.put('a', 2, 'y')
    fixture.steps.runAll()
    fixture.db.forceBusy = true
    fixture.store.gc({ storage, span: ALL, gcThreshold: v(9), checkpointVersion: v(9) }, () => {})
    for (let i = 0; i < 9; i++) fixture.steps.step()
    fixture.put('b', 3, 'z')
    let found: readonly StateRecord[] | null = null
    fixture.store.readSnapshot({ storage, span: ALL, after: null, upTo: v(9), bytesMax: 999 }, (records) => {
      found = records
    })
    let isLate = false
    fixture.steps.schedule(100, () => {
      isLate = found === null
    })
    fixture.steps.runAll()
    expect(isLate).toBe(false)
    expect(found).toHaveLength(2)
  })

  test('makes progress even if constant writes keep LevelDB busy', () => {
    const fixture = new Fixture()
    const { db, steps } = fixture
    let batches = 0
    db.onBatch = () => {
      const batch = ++batches
      db.forceBusy = true
      steps.schedule(500, () => {
        if (batches === batch) db.forceBusy = false
      })
    }
    for (let version = 1; version <= 100; version++) {
      steps.schedule(100 * version, () => fixture.put('a', version, 'x'))
    }
    let deleted = 0
    steps.schedule(1_000, () => {
      fixture.store.gc({ storage, span: ALL, gcThreshold: v(9), checkpointVersion: v(9) }, (collected) => {
        deleted = collected.deleted
        expect(batches).toBeLessThan(80)
      })
    })
    steps.runAll()
    expect(deleted).toBeGreaterThan(5)
    expect(fixture.records()).toHaveLength(100 - deleted)
  })
})

describe('the GC throttle', () => {
  const ROWS = 20_000
  const jobs: Record<string, (fixture: Fixture, done: () => void) => void> = {
    'old versions': ({ store }, done) => {
      const pass = (start: Key | null): void => {
        if (start === null) return done()
        store.gc(
          { storage, span: { start, end: null }, gcThreshold: v(ROWS), checkpointVersion: v(ROWS) },
          ({ next }) => pass(next),
        )
      }
      pass(ALL.start)
    },
    'a change log': ({ store }, done) => {
      const page = (): void =>
        store.gcChangeLog({ range: RANGE, upTo: v(ROWS), canDelete }, (_, more) => (more ? page() : done()))
      page()
    },
    'a removed replica': ({ store, db }, done) => {
      db.markRepaired = done
      store.dropStorage(storage)
    },
  }

  const other = 4 as StorageId
  const writes = {
    record: (fixture: Fixture, version: number) => fixture.put('other', version, 'x', other),
    outcome: ({ store }: Fixture, version: number) => {
      const record = { timestamp: v(version), outcomes: [], previous, changes: [] }
      store.write({ records: [], changeLogs: [{ range: RANGE, record }] }, 0)
    },
    chunk: ({ store }: Fixture, version: number) => {
      const records = Array.from({ length: 500 }, (_, n) => ({
        storage: other,
        record: recordOf(`${n}`, version, 'x'),
      }))
      store.ingest({ records, changeLogs: [] }, () => {})
    },
  }

  function rowsPerSecond(job: string, perSecond: Partial<Record<keyof typeof writes, number>>): number {
    const fixture = new Fixture()
    const { steps } = fixture
    for (let row = 1; row <= ROWS; row++) fixture.put(`key ${row >> 1}`, row, 'x')
    steps.runAll()
    let version = ROWS
    let endedMs: number | null = null
    const write = (): void => {
      for (const [kind, count] of Object.entries(perSecond))
        for (let n = 0; n < count / 10; n++) writes[kind as keyof typeof writes](fixture, ++version)
      if (endedMs === null && steps.clock.monotonicMs() < beginsMs + 10_000) steps.schedule(100, write)
    }
    const beginsMs = steps.clock.monotonicMs() + 4_000
    steps.schedule(2_000, write)
    steps.schedule(4_000, () => jobs[job]!(fixture, () => (endedMs ??= steps.clock.monotonicMs())))
    steps.runAll()
    return (1_000 * ROWS) / (endedMs! - beginsMs)
  }

  test.each(Object.keys(jobs))(
    'slows the deletion of %s under light writes, and speeds it up under heavy ones',
    (job) => {
      expect(rowsPerSecond(job, { record: 10 })).toBeGreaterThan(15_000)
      expect(rowsPerSecond(job, { record: 100 })).toBeLessThan(5_500)
      expect(rowsPerSecond(job, { record: 2_000 })).toBeGreaterThan(4 * 2_000)
    },
  )

  test('keeps up with commands that write only their outcome, and with snapshots', () => {
    expect(rowsPerSecond('a change log', { record: 50, outcome: 6_000 })).toBeGreaterThan(6_000)
    expect(rowsPerSecond('a removed replica', { record: 50, chunk: 10 })).toBeGreaterThan(5_000)
  })

  test('allows a seek for each write, and any number of empty reads', () => {
    const pausesMs: number[] = []
    const setTimer = (ms: number) => {
      pausesMs.push(ms)
      return () => {}
    }
    const throttle = new GcThrottle({ monotonicMs: () => 0, setTimer })
    throttle.onWrite(5_000)
    for (let n = 0; n < 100_000; n++) throttle.onRead(0)
    for (let n = 0; n < 5_000; n++) throttle.onRead(2)
    throttle.whenReady(() => {})
    expect(pausesMs).toHaveLength(1)
    expect(pausesMs[0]).toBeLessThan(1_000)
  })

  test('allows one read per pause on an overloaded node, once it has kept up with snapshots', () => {
    const setTimer = vi.fn()
    const throttle = new GcThrottle({ monotonicMs: () => 0, setTimer }, { pauseMs: 700 })
    throttle.onWrite(5_000)
    throttle.onIngest(50)
    throttle.onRead(100)
    throttle.whenReady(() => {})
    expect(setTimer).not.toHaveBeenCalled()
    throttle.onRead(1)
    throttle.whenReady(() => {})
    expect(setTimer).toHaveBeenCalledWith(700, expect.anything())
  })
})

describe('a delete', () => {
  test('never overlaps a read', () => {
    // The in-memory database asserts that no read is open during a delete. Keep every kind of read open to provoke
    // that.
    const fixture = new Fixture()
    for (let i = 1; i <= 900; i++) fixture.put(`k${i % 90}`, i, i % 7 === 0 ? null : 'x')
    let answered = 0
    let started = 0
    const answer = (): void => void answered++
    const start = (): void => {
      const { store } = fixture
      started += 4
      store.fetch([{ storage, key: 'k7', upTo: v(999) }], answer)
      store.scan({ storage, span: ALL, at: v(999), reverse: false, limit: 20, bytesMax: 999, keysOnly: false }, answer)
      store.readSnapshot({ storage, span: ALL, after: null, upTo: v(999), bytesMax: 999 }, answer)
      store.readChangeLog({ range: RANGE, from: v(0), to: v(999), bytesMax: 999 }, answer)
    }
    fixture.store.gc({ storage, span: ALL, gcThreshold: v(900), checkpointVersion: v(900) }, () => {})
    fixture.store.gcChangeLog({ range: RANGE, upTo: v(800), canDelete }, () => {})
    fixture.store.dropStorage(9 as StorageId)
    for (let i = 0; i < 300; i++) {
      start()
      fixture.steps.step()
    }
    fixture.steps.runAll()
    expect(answered).toBe(started)
    expect(fixture.records()).toHaveLength(new Set(fixture.scan(999)).size)
  })
})

/** Converts a snapshot chunk into a batch for the given storage id. */
function batchFor(id: StorageId, { records, changeLogs }: StateChunk): StateBatch {
  return { records: records.map((record) => ({ storage: id, record })), changeLogs }
}

describe('a snapshot', () => {
  function read(fixture: Fixture, upTo: number, bytesMax: number): StateRecord[] {
    const all: StateRecord[] = []
    for (let after: SnapshotPosition | null = null, more = true; more;) {
      const page = { storage, span: ALL, after, upTo: v(upTo), bytesMax }
      const [records, hasMore] = fixture.run<readonly [readonly StateRecord[] | null, boolean]>((done) =>
        fixture.store.readSnapshot(page, (found, cut) => done([found, cut])),
      )
      all.push(...records!)
      after = records!.at(-1) ?? after
      more = hasMore
    }
    return all
  }

  test('contains every version up to its own for any chunk size, and reproduces the state when ingested', () => {
    const fixture = new Fixture()
    for (let i = 1; i <= 1300; i++) fixture.put(`k${i % 40}`, i, i % 11 === 0 ? null : 'x'.repeat(i % 30))
    fixture.steps.runAll()
    const whole = read(fixture, 1200, 1 << 30)
    expect(whole).toHaveLength(1200)
    for (const bytesMax of [1, 700, 40_000]) expect(read(fixture, 1200, bytesMax)).toEqual(whole)
    const other = new Fixture()
    for (let from = 0; from < whole.length; from += 100) {
      const chunk = decodeChunk(encodeChunk({ records: whole.slice(from, from + 100), changeLogs: [] }))
      other.run<null>((done) => other.store.ingest(batchFor(storage, chunk), () => done(null)))
    }
    expect(read(other, 1e9, 1 << 20)).toEqual(whole)
    expect(other.scan(1200)).toEqual(fixture.scan(1200))
    const slice = { storage, span: ALL, at: v(1200) }
    const digest = (each: Fixture) => each.run<number | null>((done) => each.store.digest(slice, done))
    const before = digest(fixture)
    expect(digest(other)).toBe(before)
    fixture.collect(1200)
    expect(digest(fixture)).toBe(before)
  })

  test('restores change log records that were garbage-collected here earlier', () => {
    const fixture = new Fixture()
    for (let i = 1; i <= 9; i++) fixture.put('a', i, 'x')
    fixture.steps.runAll()
    const slice = { range: RANGE, from: v(2), to: v(6), bytesMax: 1 << 20 }
    const records = fixture.run((done) => fixture.store.readChangeLog(slice, done))
    expect((records as { timestamp: number }[]).map(({ timestamp }) => timestamp)).toEqual([3, 4, 5, 6])
    fixture.run((done) => fixture.store.gcChangeLog({ range: RANGE, upTo: v(9), canDelete }, done))
    const changeLogs = (records as StateChunk['changeLogs'][number]['record'][]).map((record) => ({
      range: RANGE,
      record,
    }))
    const chunk = decodeChunk(encodeChunk({ records: [], changeLogs }))
    expect(chunk.changeLogs).toEqual(changeLogs)
    fixture.run<null>((done) => fixture.store.ingest(batchFor(storage, chunk), () => done(null)))
    expect(fixture.run((done) => fixture.store.readChangeLog(slice, done))).toEqual(records)
  })

  test('keeps its change log records even if their garbage collection had already started', () => {
    // A snapshot begins at each step of the pass: before it reads, before it deletes, while it waits.
    for (let at = 0; at < 6; at++) {
      const fixture = new Fixture()
      for (let i = 1; i <= 9; i++) fixture.put('a', i, 'x')
      fixture.steps.runAll()
      const slice = { range: RANGE, from: v(0), to: v(9), bytesMax: 1 << 20 }
      type Records = readonly StateChunk['changeLogs'][number]['record'][]
      const records = fixture.run<Records | null>((done) => fixture.store.readChangeLog(slice, done))!
      let answers = 0
      let isNeeded = false
      fixture.store.gcChangeLog({ range: RANGE, upTo: v(9), canDelete: () => !isNeeded }, () => answers++)
      for (let steps = 0; steps < at; steps++) fixture.steps.step()
      isNeeded = true
      const changeLogs = records.map((record) => ({ range: RANGE, record }))
      fixture.run<null>((done) => fixture.store.ingest({ records: [], changeLogs }, () => done(null)))
      expect([at, answers, fixture.run((done) => fixture.store.readChangeLog(slice, done))]).toEqual([at, 1, records])
      expect(fixture.run((done) => fixture.store.gcChangeLog({ range: RANGE, upTo: v(9), canDelete }, done))).toBe(9)
    }
  })

  test('replaces its interval of a change log without reading past its last record', () => {
    const fixture = new Fixture()
    for (const version of [1, 3, 4, 9]) fixture.put('a', version, 'x')
    fixture.steps.runAll()
    const range = vi.spyOn(fixture.db, 'range')
    const changeLogs = [2, 4, 6].map((at) => ({
      range: RANGE,
      record: { timestamp: v(at), outcomes: [], previous, changes: [] },
    }))
    const replaces = { range: RANGE, from: v(1), to: v(6) }
    fixture.run<null>((done) => fixture.store.ingest({ records: [], changeLogs, replaces }, () => done(null)))
    expect(range.mock.calls.map(([{ lt }]) => timestampOfChangeLogKey(lt))).toEqual([6])
    const found: number[] = []
    const all = { range: RANGE, from: v(0), to: v(9) }
    fixture.run((done) => fixture.store.forEachChangeLogRecord(all, ({ timestamp }) => found.push(timestamp), done))
    expect(found).toEqual([1, 2, 4, 6, 9])
  })

  test('ingests concurrently submitted chunks without mixing them up', () => {
    const fixture = new Fixture()
    const chunks = Array.from({ length: 5 }, (_, at) => [
      recordOf(`k${at}`, 1, 'v'.repeat(10 + at)),
      recordOf(`l${at}`, 2, `${at}`),
    ])
    let written = 0
    for (const records of chunks) fixture.store.ingest(batchFor(storage, { records, changeLogs: [] }), () => written++)
    fixture.steps.runAll()
    const byKey = (a: StateRecord, b: StateRecord) => (a.key < b.key ? -1 : 1)
    expect([written, read(fixture, 9, 1 << 20)]).toEqual([5, chunks.flat().sort(byKey)])
  })

  test('rejects a chunk with any changed byte', () => {
    const records = [recordOf('a', 1, 'x'), recordOf('b', 2, null)]
    const changeLogs = [{ range: 9 as RangeId, record: { timestamp: v(2), outcomes: [], previous, changes: [] } }]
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
  test('blocks writes but not reads, and the writes complete once space is available', () => {
    const fixture = new Fixture()
    fixture.put('a', 1, 'x')
    fixture.steps.runAll()
    fixture.db.isFull = true
    fixture.put('a', 2, 'y')
    let synced = false
    let hadSpace = false
    fixture.store.sync(() => {
      synced = true
    })
    for (let i = 0; i < 30; i++) fixture.steps.step()
    expect(fixture.store.isFull).toBe(true)
    fixture.store.whenSpaceAvailable(() => {
      hadSpace = true
    })
    const found: (string | null)[] = []
    fixture.store.fetch([{ storage, key: 'a', upTo: v(1) }], (answer) =>
      found.push(Buffer.from(answer![0]!.value!).toString()),
    )
    for (let i = 0; i < 30; i++) fixture.steps.step()
    expect(found).toEqual(['x'])
    expect([synced, hadSpace, fixture.store.writeBufferBytes > 0]).toEqual([false, false, true])
    fixture.db.isFull = false
    fixture.steps.runAll()
    expect([synced, hadSpace, fixture.store.writeBufferBytes]).toEqual([true, true, 0])
    expect(fixture.store.isFull).toBe(false)
    expect(fixture.records()).toEqual(['a2', 'a1'])
  })

  test('does not prevent the store from closing', async () => {
    const fixture = new Fixture()
    fixture.db.isFull = true
    fixture.put('a', 1, 'x')
    for (let i = 0; i < 5; i++) fixture.steps.step()
    const closed = fixture.store.close()
    fixture.steps.runAll()
    await closed
  })
})

test('deletes count as unsynced until a sync that started after them completes', () => {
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
