import { expect, it } from 'vitest'
import type { LogIndex, RangeId, Term, Version } from '../../../../src/common/base/ids.js'
import type { Entry } from '../../../../src/store/raft/types.js'
import { WalCompactor } from '../../../../src/store/storage/wal/compactor.js'
import type { WalContents } from '../../../../src/store/storage/wal/contents.js'

const RANGE = 2 as RangeId
/** More than a function call can take as arguments. */
const ENTRIES = 200_000

it('copies all entries of a range, however many there are', () => {
  const entries = Array.from(
    { length: ENTRIES },
    (_, at): Entry => ({
      index: (at + 1) as LogIndex,
      term: 1 as Term,
      timestamp: (at + 1) as Version,
      kind: 'commands',
      payload: new Uint8Array(1),
    }),
  )
  const wal = { firstSegment: 1, corruptIndexes: [], bytes: ENTRIES, first: 1, last: ENTRIES }
  const contents = { liveBytes: 0, ranges: new Map([[RANGE, wal]]), range: () => wal } as unknown as WalContents
  const compactor = new WalCompactor({ contents, segmentBytes: 1_000, read: () => entries })
  const records = compactor.nextRecords({ oldest: 1, current: 9, writtenBytes: 1_000_000 }, [])
  expect([records.length, records.at(-1)]).toMatchObject([ENTRIES, { range: RANGE, index: ENTRIES }])
})

it('copies a small amount per batch, scaling with the size of the batch', () => {
  const [KiB, segmentBytes] = [1024, 32 * 1024 * 1024]
  const entry = { index: 1, term: 1, timestamp: 1, kind: 'commands', payload: new Uint8Array(1) } as Entry
  const wal = { firstSegment: 1, corruptIndexes: [], bytes: 32 * KiB, first: 1, last: 1 }
  const ranges = new Map(Array.from({ length: 1_000 }, (_, at) => [at + 2, wal]))
  const contents = { liveBytes: 0, ranges, range: () => wal } as unknown as WalContents
  const compactor = new WalCompactor({ contents, segmentBytes, read: () => [entry] })
  const copied = (length: number) =>
    compactor.nextRecords({ oldest: 1, current: 9, writtenBytes: 9 * segmentBytes }, [{ length }]).length
  expect([copied(KiB), copied(1_000 * KiB), copied(segmentBytes)]).toEqual([2, 32, 128])
})
