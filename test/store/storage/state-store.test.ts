import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { Key, StorageId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import type { Row } from '../../../src/common/protocol/rows.js'
import type { StoredValue } from '../../../src/store/kv/types.js'
import { openStateStore } from '../../../src/store/storage/state/state-store.js'
import type { StateStore } from '../../../src/store/storage/types.js'
import { MemoryStateDb } from '../../../src/testing/simulator/world/state-db.js'
import { expensive } from '../../support/cases.js'
import { previous } from '../../support/change-log.js'
import { PROPERTY_MS_MAX, times } from '../../support/property.js'
import { type ModelBatch, RANGE, StateModel } from './state-model.js'
import { StepScheduler, seededRandom } from './step-scheduler.js'

const KEYS = ['', 'a', 'a\0', 'a\0b', 'aa', 'a\xff', 'b', '\xff', '\xff\xff'] as Key[]

type Step =
  | { kind: 'write'; writes: { storage: number; key: number; value: number | null }[]; newWalBatch: boolean }
  | { kind: 'walDurable'; back: number }
  | { kind: 'run'; steps: number }
  | { kind: 'fetch'; keys: number[]; storage: number }
  | { kind: 'peek' }
  | {
      kind: 'scan'
      storage: number
      from: number
      to: number
      back: number
      reverse: boolean
      limit: number
      bytesMax: number
      keysOnly: boolean
    }
  | { kind: 'changeLog'; back: number; length: number }
  | { kind: 'sync' }
  | { kind: 'crash' }

const nat = fc.nat
const anyStep: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('write' as const),
      writes: fc.uniqueArray(fc.record({ storage: nat(1), key: nat(KEYS.length - 1), value: fc.option(nat(60)) }), {
        maxLength: 4,
        selector: ({ storage, key }) => storage * 100 + key,
      }),
      newWalBatch: fc.boolean(),
    }),
  },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('walDurable' as const), back: nat(3) }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant('run' as const), steps: nat(4) }) },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('fetch' as const),
      keys: fc.array(nat(KEYS.length - 1), { maxLength: 4 }),
      storage: nat(1),
    }),
  },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('peek' as const) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('scan' as const),
      storage: nat(1),
      from: nat(KEYS.length),
      to: nat(KEYS.length),
      back: nat(20),
      reverse: fc.boolean(),
      limit: fc.integer({ min: 1, max: 10 }),
      bytesMax: fc.integer({ min: 1, max: 300 }),
      keysOnly: fc.boolean(),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('changeLog' as const), back: nat(20), length: nat(20) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('sync' as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('crash' as const) }) },
)

/**
 * Runs each step on both the store and the model, and compares them. After a crash it replays the batches since the
 * last checkpoint, as a node would.
 */
class ModelChecker {
  readonly model = new StateModel()
  readonly #steps = new StepScheduler()
  readonly #db: MemoryStateDb
  readonly #cacheBytes: number
  #store: StateStore
  #durable = 0
  /** Number of batches covered by a finished sync. */
  #checkpointed = 0
  /** Number of batches written since the last start, including replayed ones. */
  #applied = 0
  #incarnation = 0
  #open = 0

  constructor({ cacheBytes, seed }: { cacheBytes: number; seed: number }) {
    this.#cacheBytes = cacheBytes
    this.#db = new MemoryStateDb({ schedule: this.#steps.schedule, random: seededRandom(seed), latencyMs: 2 })
    this.#store = this.#openStore()
  }

  take(step: Step): void {
    switch (step.kind) {
      case 'write':
        return this.#write(step)
      case 'walDurable':
        this.#durable = Math.max(this.#durable, this.model.walBatch - step.back)
        return this.#store.onWalDurable(this.#durable)
      case 'run':
        for (let i = 0; i < step.steps; i++) this.#steps.step()
        return
      case 'fetch':
        return this.#fetch(
          (step.storage + 1) as StorageId,
          step.keys.map((key) => KEYS[key]!),
        )
      case 'peek':
        return this.#peek()
      case 'scan':
        return this.#scan(step)
      case 'changeLog':
        return this.#changeLog(step)
      case 'sync':
        return this.#sync()
      case 'crash':
        return this.#crash()
    }
  }

  /** Completes all reads in progress. */
  finish(): void {
    this.#durable = this.model.walBatch
    this.#store.onWalDurable(this.#durable)
    this.#steps.runAll()
    expect(this.#open).toBe(0)
    expect(this.#store.writeBufferBytes).toBe(0)
    this.#fetch(1 as StorageId, KEYS)
    this.#steps.runAll()
    this.#peek()
  }

  #openStore(): StateStore {
    return openStateStore({
      db: this.#db,
      limits: { ...limits, latestCacheBytes: this.#cacheBytes, latestCacheValueBytesMax: 50 },
      clock: this.#steps.clock,
      onCorruption: ({ reason }) => {
        throw new Error(reason)
      },
      logger: silentLogger,
      fatal: (reason) => {
        throw new Error(reason)
      },
    })
  }

  #write({ writes, newWalBatch }: Step & { kind: 'write' }): void {
    const timestamp = (this.model.clock + 1) as Version
    const records = writes.map(({ storage, key, value }) => ({
      storage: (storage + 1) as StorageId,
      record: {
        key: KEYS[key]!,
        version: timestamp,
        codec: 'bytes' as const,
        value: value === null ? null : new Uint8Array(value).fill(timestamp + this.#incarnation),
      },
    }))
    const changes = records.map(({ record }) => ({ key: record.key, version: timestamp }))
    const changeLogs =
      writes.length > 0 ? [{ range: RANGE, record: { previous, timestamp, outcomes: [], changes } }] : []
    const requiredWalBatch = this.model.walBatch + (newWalBatch ? 1 : 0)
    this.model.batches.push({ timestamp, requiredWalBatch, batch: { records, changeLogs } })
    this.#apply(this.model.batches.at(-1)!)
  }

  #apply({ batch, requiredWalBatch }: ModelBatch): void {
    this.#applied++
    this.#store.write(batch, requiredWalBatch <= this.#durable ? 0 : requiredWalBatch)
  }

  #clock(): Version {
    return this.model.batches[this.#applied - 1]?.timestamp ?? (0 as Version)
  }

  /** Wraps a callback, which must be called once, and never after a crash. */
  #expectOnce<T extends unknown[]>(check: (...answer: T) => void): (...answer: T) => void {
    const incarnation = this.#incarnation
    this.#open++
    let called = false
    return (...answer) => {
      expect(called).toBe(false)
      expect(this.#incarnation).toBe(incarnation)
      called = true
      this.#open--
      check(...answer)
    }
  }

  #fetch(storage: StorageId, keys: readonly Key[]): void {
    const lookups = keys.map((key) => ({ storage, key, upTo: this.#clock() }))
    const expected = lookups.map((lookup) => this.model.latest(lookup, this.#applied))
    this.#store.fetch(
      lookups,
      this.#expectOnce((found: readonly (StoredValue | null)[] | null) => expect(found!.map(plain)).toEqual(expected)),
    )
  }

  #peek(): void {
    for (const storage of [1, 2] as StorageId[]) {
      for (const key of KEYS) {
        const found = this.#store.peek({ storage, key })
        if (found === undefined) continue
        expect(plain(found)).toEqual(this.model.latest({ storage, key, upTo: this.#clock() }, this.#applied))
      }
    }
  }

  #scan(step: Step & { kind: 'scan' }): void {
    const { reverse, limit, bytesMax, keysOnly, back } = step
    const span = { start: KEYS[step.from] ?? ('zz' as Key), end: KEYS[step.to] ?? null }
    const at = Math.max(0, this.#clock() - back) as Version
    const page = { storage: (step.storage + 1) as StorageId, span, at, reverse, limit, bytesMax, keysOnly }
    const expected = this.model.scan(page, this.#applied)
    this.#store.scan(
      page,
      this.#expectOnce((found: readonly Row[] | null, next: Key | null) => {
        const rows = found!
        const cut = pageOf(expected, page)
        expect(rows.map((row) => ({ ...row, value: new Uint8Array(row.value) }))).toEqual(cut)
        if (cut.length < expected.length || cut.length < limit) expect(next !== null).toBe(cut.length < expected.length)
      }),
    )
  }

  #changeLog({ back, length }: Step & { kind: 'changeLog' }): void {
    const from = Math.max(0, this.#clock() - back) as Version
    const to = Math.min(this.#clock(), from + length) as Version
    const expected = this.model.changeLog(from, to, this.#applied)
    const found: unknown[] = []
    this.#store.forEachChangeLogRecord(
      { range: RANGE, from, to },
      (record) => found.push(record),
      this.#expectOnce(() => expect(found).toEqual(expected)),
    )
  }

  #sync(): void {
    const covered = this.#applied
    this.#store.sync(
      this.#expectOnce(() => {
        this.#checkpointed = Math.max(this.#checkpointed, covered)
      }),
    )
  }

  /** Simulates power loss. Batches that were not durable in the WAL are lost, and later writes reuse their versions. */
  #crash(): void {
    this.#incarnation++
    this.#open = 0
    this.#steps.crash()
    this.#db.crash()
    this.model.batches = this.model.batches.filter(({ requiredWalBatch }) => requiredWalBatch <= this.#durable)
    // A checkpoint follows the entries that it covers in the WAL, so it is lost with them.
    this.#checkpointed = Math.min(this.#checkpointed, this.model.batches.length)
    this.#store = this.#openStore()
    this.#applied = this.#checkpointed
    this.#fetch(1 as StorageId, KEYS)
    for (const batch of this.model.batches.slice(this.#checkpointed)) {
      this.#apply(batch)
      this.#peek()
      this.#fetch(1 as StorageId, KEYS)
      this.#fetch(2 as StorageId, KEYS)
      this.#scan({
        kind: 'scan',
        storage: 0,
        from: 0,
        to: 99,
        back: 0,
        reverse: false,
        limit: 9,
        bytesMax: 999,
        keysOnly: false,
      })
      if (batch.timestamp % 2 === 0) this.#steps.runAll()
    }
  }
}

function plain(found: StoredValue | null): StoredValue | null {
  return found && { ...found, value: found.value && new Uint8Array(found.value) }
}

function pageOf(rows: readonly Row[], { limit, bytesMax }: { limit: number; bytesMax: number }): Row[] {
  const page: Row[] = []
  let bytes = 0
  for (const row of rows) {
    bytes += row.key.length + row.value.length
    if (page.length === limit || (page.length > 0 && bytes > bytesMax)) break
    page.push(row)
  }
  return page
}

/** A sync with nothing to flush completes before its WAL batch is durable, and the power cut then loses both. */
const syncedAheadOfWal: Step[] = [
  { kind: 'write', writes: [], newWalBatch: true },
  { kind: 'sync' },
  { kind: 'run', steps: 1 },
  { kind: 'crash' },
  { kind: 'write', writes: [{ storage: 0, key: 0, value: null }], newWalBatch: false },
  { kind: 'peek' },
]

describe('the state store', () => {
  expensive(test).each([
    ['no cache', 0],
    ['a cache for one record', 32 + 60],
    ['a cache for some records', 500],
    ['a cache for all records', 100_000],
  ])(
    'matches the model through writes, reads, syncs, crashes and replays (%s)',
    async (_name, cacheBytes) => {
      await fc.assert(
        fc.property(fc.nat(), fc.array(anyStep, { minLength: 40, maxLength: 100 }), (seed, steps) => {
          const checker = new ModelChecker({ cacheBytes, seed })
          for (const step of steps) checker.take(step)
          checker.finish()
        }),
        { ...times(60, 15), endOnFailure: true, examples: [[0, syncedAheadOfWal]] },
      )
    },
    PROPERTY_MS_MAX,
  )
})
