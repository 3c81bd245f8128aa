import { expect, test } from 'vitest'
import type { RangeId, StorageId } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import type { ChangeLogRecord, Lineage, RangeMetadata } from '../../../src/store/kv/types.js'
import { type SweepDeps, sweep } from '../../../src/store/replicas/background/gc/sweep.js'
import { k, v } from './requests.js'

const span = { start: k('a'), end: k('b') }
const replica = { storages: [{ storage: 2 as StorageId, span }] }

/** What a range of 160 records reads after its first sweep. Each page of a change log names `keys`. */
function secondSweep({ keys, ancestors = 0, pages = 1 }: { keys: string[]; ancestors?: number; pages?: number }) {
  let lineage: Lineage | null = null
  for (let at = 0; at < ancestors; at++) lineage = { range: (10 + at) as RangeId, to: v(10 + at), before: lineage }
  const read = { pages: 0, keys: 0 as number | 'all' }
  const state: SweepDeps['state'] = {
    gc(work, done) {
      read.keys = work.keys?.length ?? 'all'
      done({ read: 160, deleted: 0, next: null, deferredKeys: [] })
    },
    readChangeLog({ from }, done) {
      const record = { timestamp: from + 1, changes: keys.map((key) => ({ key: k(key) })) }
      done([record as unknown as ChangeLogRecord], ++read.pages < pages)
    },
  }
  const upTo = (gcThreshold: number) => {
    const durable = {
      descriptor: { range: 2, span },
      lineage,
      gcThreshold,
      clock: gcThreshold,
    } as RangeMetadata
    return { replica, durable, gcThreshold: v(gcThreshold) }
  }
  sweep({ state, limits }, { ...upTo(1), last: null }, ({ baseline }) =>
    sweep({ state, limits }, { ...upTo(5_000), last: baseline }, () => {}),
  )
  return read
}

function numbered(prefix: string, length: number): string[] {
  return Array.from({ length }, (_, at) => `${prefix}${at}`)
}

test('a sweep seeks the changed keys while they are at most one in 16', () => {
  expect(secondSweep({ keys: numbered('a', 10) })).toEqual({ pages: 1, keys: 10 })
  expect(secondSweep({ keys: numbered('a', 11) })).toEqual({ pages: 1, keys: 'all' })
})

test('a small range is read instead of the change logs of many ancestors', () => {
  expect(secondSweep({ keys: ['a'], ancestors: 1_000 })).toEqual({ pages: 0, keys: 'all' })
})

test('a small range is read instead of a long change log about other keys', () => {
  expect(secondSweep({ keys: numbered('z', 100), pages: 500 })).toEqual({ pages: 2, keys: 'all' })
})
