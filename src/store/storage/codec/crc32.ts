import { crc32 } from 'node:zlib'

/** Below this length a loop is faster than calling zlib, which needs a view of the bytes and crosses into C++. */
const SHORT_BYTES = 96
const POLYNOMIAL = 0xedb8_8320

const table = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = (crc & 1) !== 0 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1
  return crc
})

/** Equals zlib's `crc32(bytes.subarray(0, length), initial)`, but is faster for keys, tombstones and small values. */
export function crc32OfPrefix(bytes: Uint8Array, length: number, initial: number): number {
  if (length >= SHORT_BYTES) return crc32(bytes.subarray(0, length), initial)
  let crc = ~initial
  for (let offset = 0; offset < length; offset++) crc = (crc >>> 8) ^ table[(crc ^ bytes[offset]!) & 0xff]!
  return ~crc >>> 0
}
