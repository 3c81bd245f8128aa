import { describe, expect, it } from 'vitest'
import type { LogIndex } from '../../../src/common/base/ids.js'
import {
  RaftLogSize,
  type TruncationBounds,
  truncationPoints,
} from '../../../src/store/replicas/base/log/truncation.js'

const at = (index: number) => index as LogIndex

/** A range with `bytes` per entry. */
function range(options: { applied: number; all: number; bytes: number; pinned?: number }): TruncationBounds {
  const { applied, all, bytes, pinned } = options
  return {
    applied: at(applied),
    allPersisted: at(all),
    pinned: pinned === undefined ? null : at(pinned),
    bytesAbove: (index) => (applied - index) * bytes,
  }
}

describe('the log of a range is truncated', () => {
  it('up to what all its replicas have, and never beyond what is applied', () => {
    const ranges = [range({ applied: 100, all: 60, bytes: 1 }), range({ applied: 50, all: 90, bytes: 1 })]
    expect(truncationPoints(ranges, { followerBytesMax: 1_000, snapshotBytesMax: 1_000 })).toEqual([60, 50])
  })

  it('up to what is applied if slow replicas would keep too much, beginning with the largest logs', () => {
    const ranges = [
      range({ applied: 100, all: 0, bytes: 1 }),
      range({ applied: 100, all: 0, bytes: 10 }),
      range({ applied: 100, all: 0, bytes: 5 }),
    ]
    expect(truncationPoints(ranges, { followerBytesMax: 700, snapshotBytesMax: 1_000 })).toEqual([0, 100, 0])
    expect(truncationPoints(ranges, { followerBytesMax: 200, snapshotBytesMax: 1_000 })).toEqual([0, 100, 100])
    expect(truncationPoints(ranges, { followerBytesMax: 0, snapshotBytesMax: 1_000 })).toEqual([100, 100, 100])
  })

  it('at most up to the index of a snapshot being sent, unless that keeps too much', () => {
    const ranges = [range({ applied: 100, all: 0, bytes: 10, pinned: 40 }), range({ applied: 100, all: 0, bytes: 1 })]
    expect(truncationPoints(ranges, { followerBytesMax: 0, snapshotBytesMax: 1_000 })).toEqual([40, 100])
    expect(truncationPoints(ranges, { followerBytesMax: 0, snapshotBytesMax: 599 })).toEqual([100, 100])
  })
})

describe('the size of a Raft log', () => {
  const entries = (count: number) => Array.from({ length: count }, () => ({ payload: new Uint8Array(36) }))

  it('is estimated from recorded positions, and decreases with truncation', () => {
    const size = new RaftLogSize(at(10), 500)
    expect(size.bytesAbove(at(10))).toBe(500)
    size.append(entries(10))
    size.mark(at(20))
    size.append(entries(5))
    size.mark(at(25))
    expect(size.bytesAbove(at(10))).toBe(2_000)
    expect(size.bytesAbove(at(20))).toBe(500)
    expect(size.bytesAbove(at(22))).toBe(500)
    expect(size.bytesAbove(at(30))).toBe(0)
    size.truncated(at(22))
    expect(size.bytesAbove(at(22))).toBe(500)
  })

  it('leaves out truncated entries, even for a replica that never got them', () => {
    const size = new RaftLogSize(at(10), 500)
    size.append(entries(10))
    size.mark(at(20))
    size.truncated(at(20))
    size.append(entries(1))
    expect(size.bytesAbove(at(12))).toBe(100)
  })
})
