import { expect, it } from 'vitest'
import type { LogIndex, RangeId, Term, Version } from '../../../../src/common/base/ids.js'
import { BatchEncoder } from '../../../../src/store/storage/wal/encode.js'
import { entryRecord } from '../../../../src/store/storage/wal/records.js'

function memoryOf(encoder: BatchEncoder, payloadBytes: number): ArrayBufferLike {
  const position = { index: 1 as LogIndex, term: 1 as Term, timestamp: 1 as Version }
  const entry = { ...position, kind: 'commands' as const, payload: new Uint8Array(payloadBytes) }
  const batch = encoder.encode([entryRecord('entry', 1 as RangeId, entry)])
  return encoder.seal(batch, { number: 1, segment: 1, offset: 0, segmentBytes: 2 ** 24, nextSizeLog2: 0 }).buffer
}

it('encodes large batches outside shared memory, and returns to the same shared buffer for small ones', () => {
  const encoder = new BatchEncoder()
  const shared = memoryOf(encoder, 100)
  expect(shared).toBeInstanceOf(SharedArrayBuffer)
  expect(memoryOf(encoder, 1_000_000)).toBeInstanceOf(ArrayBuffer)
  for (let small = 1; small < 256; small++) memoryOf(encoder, 100)
  expect(memoryOf(encoder, 100)).toBe(shared)
})
