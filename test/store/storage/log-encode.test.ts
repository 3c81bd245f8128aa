import { expect, it } from 'vitest'
import type { LogIndex, RangeId, Term, Version } from '../../../src/common/base/ids.js'
import { BatchEncoder } from '../../../src/store/storage/wal/encode.js'
import { entryRecord } from '../../../src/store/storage/wal/records.js'

function memoryOf(encoder: BatchEncoder, payloadBytes: number): ArrayBufferLike {
  const place = { index: 1 as LogIndex, term: 1 as Term, timestamp: 1 as Version }
  const entry = { ...place, kind: 'commands' as const, payload: new Uint8Array(payloadBytes) }
  const batch = encoder.encode([entryRecord('entry', 1 as RangeId, entry)])
  return encoder.seal(batch, { number: 1, segment: 1, offset: 0, segmentBytes: 2 ** 24, nextSizeLog2: 0 }).buffer
}

it('large batches are not in shared memory, which the sync thread would keep, and small ones in the same as before', () => {
  const encoder = new BatchEncoder()
  const shared = memoryOf(encoder, 100)
  expect(shared).toBeInstanceOf(SharedArrayBuffer)
  expect(memoryOf(encoder, 1_000_000)).toBeInstanceOf(ArrayBuffer)
  for (let small = 1; small < 256; small++) memoryOf(encoder, 100)
  expect(memoryOf(encoder, 100)).toBe(shared)
})
