import { crc32 } from 'node:zlib'
import { expect, test } from 'vitest'
import { crc32OfPrefix } from '../../../src/store/storage/codec/crc32.js'

test.each([0, 1, 0xffff_ffff])(
  "the checksum of a prefix equals zlib's at every length, starting from %i",
  (initial) => {
    const bytes = Uint8Array.from({ length: 200 }, (_, index) => 151 * index)
    for (const length of bytes.keys())
      expect(crc32OfPrefix(bytes, length, initial)).toBe(crc32(bytes.subarray(0, length), initial))
  },
)
