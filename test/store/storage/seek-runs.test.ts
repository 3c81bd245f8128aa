import * as fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import type { Key, StorageId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { openStateStore } from '../../../src/store/storage/state/state-store.js'
import { MemoryStateDb } from '../../../src/testing/simulator/world/state-db.js'
import { times } from '../../support/property.js'
import { StepScheduler, seededRandom } from './step-scheduler.js'

const storage = 1 as StorageId
const KEYS = 1_000
const NEWEST = 100

const keyOf = (n: number): Key => `user/${`${n}`.padStart(6, '0')}` as Key
const numbers = (length: number, step = 1): number[] => Array.from({ length }, (_, n) => n * step)

/** A store without a cache, in which key `n` was written at the versions from 1 to `versions[n]`. */
function coldStoreOf(versions: readonly number[]) {
  const steps = new StepScheduler()
  const db = new MemoryStateDb({ schedule: steps.schedule, random: seededRandom(1) })
  const store = openStateStore({
    db,
    limits: { ...limits, latestCacheBytes: 0 },
    clock: steps.clock,
    logger: silentLogger,
    onCorruption: () => expect.unreachable(),
    fatal: (reason) => expect.unreachable(reason),
  })
  const records = versions.flatMap((count, n) =>
    numbers(count).map((older) => {
      const version = (older + 1) as Version
      return {
        storage,
        record: { key: keyOf(n), version, codec: 'utf8' as const, value: Buffer.from(`${n}@${version}`) },
      }
    }),
  )
  store.write({ records, changeLogs: [] }, 0)
  steps.runAll()
  const cost = { seeks: 0, chunks: 0, rows: 0 }
  const [range, seek] = [db.range.bind(db), db.seek.bind(db)]
  const rangeSpy = vi.spyOn(db, 'range').mockImplementation((bounds, done) =>
    range(bounds, (error, rows) => {
      cost.chunks++
      cost.rows += rows.length
      done(error, rows)
    }),
  )
  vi.spyOn(db, 'seek').mockImplementation((seeks, done) => {
    cost.seeks += seeks.length
    seek(seeks, done)
  })
  const expectFetch = (wanted: readonly number[], upTo = NEWEST): void => {
    const answers: unknown[] = []
    store.fetch(
      wanted.map((n) => ({ storage, key: keyOf(n), upTo: upTo as Version })),
      (found) => answers.push(found?.map((each) => each && Buffer.from(each.value!).toString())),
    )
    steps.runAll()
    expect(answers).toEqual([wanted.map((n) => (versions[n] ? `${n}@${Math.min(versions[n], upTo)}` : null))])
  }
  return { expectFetch, cost, rangeSpy }
}

test.each([
  { name: 'a page of deleteRange', versions: 1, wanted: numbers(KEYS), chunksMax: 2 },
  { name: 'a part of a getMany', versions: 1, wanted: numbers(32), chunksMax: 1 },
  { name: 'keys that were written three times', versions: 3, wanted: numbers(KEYS), chunksMax: 5 },
  { name: 'every other key', versions: 1, wanted: numbers(KEYS / 2, 2), chunksMax: 3 },
  { name: 'two pages in one entry', versions: 1, wanted: numbers(KEYS).map((n) => (n + 500) % KEYS), chunksMax: 4 },
])('neighbouring keys that are not cached take a few reads, and not a seek each: $name', (each) => {
  const { expectFetch, cost } = coldStoreOf(numbers(KEYS).map(() => each.versions))
  expectFetch(each.wanted)
  expect(cost.seeks).toBeLessThan(4)
  expect(cost.chunks).toBeLessThanOrEqual(each.chunksMax)
})

test.each([
  { name: 'keys in no order', versions: 1, wanted: numbers(KEYS).map((n) => (n * 377) % KEYS), rowsMax: 0 },
  { name: 'a few neighbours', versions: 1, wanted: numbers(31), rowsMax: 0 },
  { name: 'keys that are far apart', versions: 1, wanted: numbers(KEYS / 10, 10), rowsMax: 32 },
  { name: 'keys with many versions', versions: 10, wanted: numbers(KEYS), rowsMax: 32 },
  { name: 'absent keys', versions: 0, wanted: numbers(KEYS), rowsMax: 0 },
])('other keys waste at most one small chunk: $name', ({ versions, wanted, rowsMax }) => {
  const { expectFetch, cost } = coldStoreOf(numbers(KEYS).map(() => versions))
  expectFetch(wanted)
  expect(cost.chunks).toBeLessThanOrEqual(1)
  expect(cost.rows).toBeLessThanOrEqual(rowsMax)
})

test('a chunk that fails, as on the corrupt block of a neighbour, does not fail the keys', () => {
  const { expectFetch, rangeSpy } = coldStoreOf(numbers(KEYS).map(() => 1))
  rangeSpy.mockImplementation((_, done) => done(new Error('unreadable'), []))
  expectFetch(numbers(KEYS))
})

test('a chunk that ends early, as at a corrupt key, hides no later key', () => {
  const { expectFetch, rangeSpy } = coldStoreOf(numbers(KEYS).map(() => 1))
  rangeSpy.mockImplementation((_, done) => done(null, []))
  expectFetch(numbers(KEYS))
})

test('each key gets its newest record at the version, wherever the chunks end', async () => {
  const keys = fc.array(fc.record({ versions: fc.nat(4), isWanted: fc.constantFrom(false, true, true, true) }), {
    minLength: 60,
    maxLength: 200,
  })
  await fc.assert(
    fc.property(keys, fc.integer({ min: 1, max: 4 }), fc.nat(200), (all, upTo, again) => {
      const wanted = all.flatMap(({ isWanted }, n) => (isWanted ? [n] : []))
      coldStoreOf(all.map(({ versions }) => versions)).expectFetch([...wanted, ...wanted.slice(again)], upTo)
    }),
    times(50, 1),
  )
})
