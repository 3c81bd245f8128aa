import { describe, expect, test } from 'vitest'
import type { Key, RangeId, StorageId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { LAST_VERSION } from '../../../src/common/base/version.js'
import type { StateRecord } from '../../../src/store/kv/types.js'
import { keyAt, versionOf } from '../../../src/store/storage/state/keys.js'
import { openStateStore } from '../../../src/store/storage/state/state-store.js'
import type { StateSlice } from '../../../src/store/storage/types.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { MemoryStateDb } from '../../../src/testing/simulator/world/state-db.js'
import { previous } from '../../support/change-log.js'
import { StepScheduler } from './step-scheduler.js'

const storage = 3 as StorageId
const range = 9 as RangeId
const newest = 40 as Version
const STATE: readonly StateSlice[] = [
  { kind: 'records', storage, span: { start: 'a' as Key, end: 'y' as Key } },
  { kind: 'changeLog', range, from: 0 as Version, to: newest },
]
/** Another range, with which this one shares the storage id. */
const OTHER: StateSlice = { kind: 'records', storage, span: { start: 'y' as Key, end: null } }

function record(key: string, version: number, value: string | null): StateRecord {
  return {
    key: key as Key,
    version: version as Version,
    codec: 'utf8',
    value: value === null ? null : Buffer.from(value),
  }
}

/** Creates a state store that has lost the record with version `lost`. */
function storeWithGap(records: readonly StateRecord[], lost: number) {
  const steps = new StepScheduler()
  const db = new MemoryStateDb({ schedule: steps.schedule, random: new SeededRandom(1) })
  const fatal = (reason: string): never => {
    throw new Error(reason)
  }
  const open = () =>
    openStateStore({
      db,
      limits,
      newestVersion: newest,
      clock: steps.clock,
      onCorruption: () => {},
      fatal,
      logger: silentLogger,
    })
  const written = { newestVersion: newest, changeLogs: [range] }
  db.open({ disk: 'test', marker: 0, written })
  const changeLogs = records.map(({ key, version }) => ({
    range,
    record: { timestamp: version, outcomes: [], previous, changes: [{ key, version }] },
  }))
  open().ingest({ records: records.map((each) => ({ storage, record: each })), changeLogs }, () => {})
  steps.runAll()
  db.hide(new SeededRandom(1), (key) => versionOf(key) === lost && key[3] === storage)
  db.open({ disk: 'test', marker: 0, written })
  const state = open()
  const read = (key: string): string | null => {
    let found: string | null = 'corrupt'
    state.fetch([{ storage, key, upTo: newest }], (all) => {
      if (all !== null) found = all[0]?.value ? Buffer.from(all[0].value).toString() : null
    })
    steps.runAll()
    return found
  }
  return { steps, db, state, read }
}

describe('filling a gap', () => {
  test('deletes local records that the other replica lacks, since a lost tombstone may have shadowed them', () => {
    const all = [record('b', 1, 'b'), record('k', 10, 'old'), record('k', 20, null), record('t', 2, 't')]
    const { steps, db, state, read } = storeWithGap(all, 20)
    expect([read('b'), read('k'), read('t')]).toEqual(['b', 'corrupt', 't'])
    const [slice, ...more] = state.gaps.missing(STATE)
    expect(more).toEqual([])
    expect(slice).toEqual({ kind: 'records', storage, span: { start: 'b', end: 'k\0' } })
    const { span } = slice as StateSlice & { kind: 'records' }
    // The other replica has garbage-collected the tombstone and all older versions.
    const after = { key: span.start, version: LAST_VERSION }
    state.gaps.fill({ storage, span, after, next: null, upTo: newest, records: [all[0]!] }, () => {})
    steps.runAll()
    expect(read('k')).toBe('corrupt')
    state.gaps.markFilled([slice!], STATE)
    expect([read('b'), read('k'), read('t')]).toEqual(['b', null, 't'])
    expect(db.gaps).toEqual([])
  })

  test('works page by page, and keeps newer records', () => {
    const all = [1, 2, 3].map((version) => record('k', version, `${version}`))
    const { steps, db, state } = storeWithGap([...all, record('k', 30, 'later')], 30)
    const [slice] = state.gaps.missing(STATE) as [StateSlice & { kind: 'records' }]
    const part = { storage, span: slice.span, upTo: 3 as Version }
    const position = (version: number) => ({ key: 'k' as Key, version: version as Version })
    state.ingest({ records: [{ storage, record: record('k', 31, 'later') }], changeLogs: [] }, () => {})
    state.gaps.fill({ ...part, after: position(40), next: position(3), records: [all[2]!] }, () => {})
    state.gaps.fill({ ...part, after: position(3), next: null, records: [all[0]!] }, () => {})
    steps.runAll()
    const versions = db.keys().filter((key) => key[3] === storage && keyAt(key) === 'k')
    expect(versions.map(versionOf)).toEqual([31, 3, 1])
  })

  test('leaves the part of the gap that belongs to another range', () => {
    const { db, state } = storeWithGap([record('b', 1, 'b'), record('x', 2, 'x'), record('z', 3, 'z')], 2)
    const before = state.gaps.missing([...STATE, OTHER])
    expect(before.length).toBeGreaterThan(0)
    state.gaps.markFilled(state.gaps.missing(STATE), [...STATE, OTHER])
    expect(state.gaps.missing(STATE)).toEqual([])
    expect(state.gaps.missing([OTHER])).toEqual(before.filter((slice) => 'span' in slice && slice.span.start >= 'y'))
    state.gaps.markFilled([], STATE)
    expect(db.gaps).toEqual([])
  })

  test('clears a change log gap even if the change log continues after it', () => {
    const { db, state } = storeWithGap([record('b', 1, 'b'), record('k', 2, 'k'), record('t', 3, 't')], 2)
    db.markCorrupt(
      {
        reason: 'a test',
        storages: [],
        changeLogs: [range],
        gaps: [{ from: new Uint8Array(4), to: Uint8Array.of(0, 0, 0, 1), upTo: 12 as Version }],
      },
      () => {},
    )
    const changeLogs = state.gaps.missing(STATE).filter(({ kind }) => kind === 'changeLog')
    expect(changeLogs).toEqual([{ kind: 'changeLog', range, from: 0, to: 12 }])
    state.gaps.markFilled(state.gaps.missing(STATE), STATE)
    expect(db.gaps).toEqual([])
  })
})
