import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Span } from '../../../src/common/base/descriptor.js'
import type { Key, StorageId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { contains, isValid } from '../../../src/common/base/span.js'
import type { StateRecord } from '../../../src/store/kv/types.js'
import { openStateStore } from '../../../src/store/storage/state/state-store.js'
import { MemoryStateDb } from '../../../src/testing/simulator/world/state-db.js'
import { times } from '../../support/property.js'
import { StepScheduler, seededRandom } from './step-scheduler.js'

const storage = 1 as StorageId
const KEYS = Array.from({ length: 40 }, (_, index) => `${10 + index}` as Key)
const anyKey = fc.constantFrom(...KEYS)

const anyWrite = fc.record({
  kind: fc.constantFrom('put', 'delete', 'delete', 'ingest'),
  from: fc.nat(KEYS.length - 1),
  count: fc.constantFrom(1, 1, 3, 25),
})
const anyScan = fc.record({
  kind: fc.constant('scan' as const),
  span: fc.record({ start: fc.oneof(fc.constant('' as Key), anyKey), end: fc.option(anyKey, { freq: 2 }) }),
  reverse: fc.boolean(),
  limit: fc.constantFrom(1, 3, 100),
  versionsBack: fc.constantFrom(0, 0, 1, 4),
})
const anyProgress = fc.record({ kind: fc.constant('run' as const), steps: fc.constantFrom(1, 2, 5, 1_000) })
const anyRun = fc.record({
  actions: fc.array(fc.oneof(anyWrite, anyScan, anyProgress), { minLength: 10, maxLength: 80, size: 'max' }),
  emptySpansMax: fc.constantFrom(1, 4, 100),
  deletesPerEmptySpanScan: fc.constantFrom(2, 1_000),
  scanReadBytesMax: fc.constantFrom(1, 100_000),
})
type ValueOf<T> = T extends fc.Arbitrary<infer Value> ? Value : never

/** A state store beside the list of all records that it was given. */
class CheckedStore {
  readonly steps = new StepScheduler()
  readonly #store
  readonly #records: StateRecord[] = []
  #version = 0
  /** The scans that have returned their last page. */
  finishedScans = 0

  constructor({ actions: _, ...overrides }: ValueOf<typeof anyRun>) {
    this.#store = openStateStore({
      db: new MemoryStateDb({ schedule: this.steps.schedule, random: seededRandom(1) }),
      limits: { ...limits, ...overrides, latestCacheBytes: 0 },
      clock: this.steps.clock,
      logger: silentLogger,
      onCorruption: () => expect.unreachable(),
      fatal: (reason) => expect.unreachable(reason),
    })
  }

  write({ kind, from, count }: ValueOf<typeof anyWrite>): void {
    this.#version++
    const value = kind === 'delete' ? null : new Uint8Array(1)
    const keys = KEYS.slice(from, from + (kind === 'delete' ? count : Math.min(count, 3)))
    const records = keys.map((key): StateRecord => ({ key, version: this.#version as Version, codec: 'utf8', value }))
    this.#records.push(...records)
    const batch = { records: records.map((record) => ({ storage, record })), changeLogs: [] }
    if (kind !== 'ingest') return this.#store.write(batch, 0)
    // Nothing reads at the version of an ingested record before it is written.
    let isWritten = false
    this.#store.ingest(batch, () => {
      isWritten = true
    })
    while (!isWritten) this.steps.step()
  }

  /** Reads a span page by page, and compares each page with the records. */
  scan({ span, reverse, limit, versionsBack }: ValueOf<typeof anyScan>): void {
    const at = Math.max(0, this.#version - versionsBack) as Version
    const read = (rest: Span): void =>
      this.#store.scan(
        { storage, span: rest, at, reverse, limit, bytesMax: 1_000, keysOnly: true },
        (rows, next, newest) => {
          const covered = reverse ? { start: next ?? rest.start, end: rest.end } : { ...rest, end: next ?? rest.end }
          const keys = (reverse ? KEYS.toReversed() : KEYS).filter((key) => contains(covered, key))
          const history = (key: Key) => this.#records.filter((each) => each.key === key && each.version <= at)
          expect(rows!.map(({ key }) => key)).toEqual(keys.filter((key) => history(key).at(-1)?.value))
          // A transaction relies on `newest` to notice that a row has been written or deleted.
          const changes = keys.flatMap((key) =>
            history(key).filter((each, index, all) => each.value ?? all[index - 1]?.value),
          )
          expect(newest).toBeGreaterThanOrEqual(Math.max(0, ...changes.map(({ version }) => version)))
          if (next === null) this.finishedScans++
          else read(reverse ? { ...rest, end: next } : { ...rest, start: next })
        },
      )
    read(span)
  }
}

test('a scan that skips cached empty spans returns what a plain scan would, however writes and scans interleave', async () => {
  const check = (run: ValueOf<typeof anyRun>): void => {
    const store = new CheckedStore(run)
    let scans = 0
    for (const action of run.actions) {
      if (action.kind === 'run') for (let step = 0; step < action.steps; step++) store.steps.step()
      else if (action.kind !== 'scan') store.write(action)
      else if (isValid(action.span)) {
        scans++
        store.scan(action)
      }
    }
    store.steps.runAll()
    expect(store.finishedScans).toBe(scans)
  }
  await fc.assert(fc.property(anyRun, check), times(200, 17))
})
