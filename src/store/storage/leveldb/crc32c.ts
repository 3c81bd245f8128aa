// CRC-32C, the checksum in LevelDB's files. Besides verifying data, repairs use it to find the end of a block and to
// correct a single flipped bit.

import type { TimeSlice } from './time-slice.js'

/** Castagnoli's polynomial, reflected. zlib uses another one. */
const POLYNOMIAL = 0x82f6_3b78
const MASK_DELTA = 0xa282_ead8
const SEARCH_STEP_BYTES = 65_536

/** Eight tables, to process eight bytes at once (Kounavis and Berry, "slicing by 8"). */
const tables = new Int32Array(8 * 256)
for (let byte = 0; byte < 256; byte++) {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = (crc & 1) !== 0 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1
  tables[byte] = crc
}
for (let index = 256; index < tables.length; index++) {
  const before = tables[index - 256]!
  tables[index] = (before >>> 8) ^ tables[before & 0xff]!
}

/**
 * Maps the top byte of an entry in the first table, which is unique, to the entry's index. Used to run the CRC
 * backwards.
 */
const reverseTable = new Uint8Array(256)
for (let byte = 0; byte < 256; byte++) reverseTable[tables[byte]! >>> 24] = byte

/**
 * Returns the checksum as LevelDB stores it: rotated, and with a constant added. LevelDB applies this "mask" because a
 * CRC is weak on data that itself contains plain CRCs.
 */
export function maskedCrc32c(bytes: Uint8Array, from: number, end: number): number {
  return masked(crc32c(bytes, from, end))
}

function masked(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0
}

export function crc32c(bytes: Uint8Array, from: number, end: number): number {
  let crc = -1
  let offset = from
  for (; offset + 8 <= end; offset += 8) {
    const low =
      crc ^ (bytes[offset]! | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16) | (bytes[offset + 3]! << 24))
    crc =
      tables[1792 + (low & 0xff)]! ^
      tables[1536 + ((low >>> 8) & 0xff)]! ^
      tables[1280 + ((low >>> 16) & 0xff)]! ^
      tables[1024 + (low >>> 24)]! ^
      tables[768 + bytes[offset + 4]!]! ^
      tables[512 + bytes[offset + 5]!]! ^
      tables[256 + bytes[offset + 6]!]! ^
      tables[bytes[offset + 7]!]!
  }
  for (; offset < end; offset++) crc = (crc >>> 8) ^ tables[(crc ^ bytes[offset]!) & 0xff]!
  return ~crc >>> 0
}

/**
 * Finds the end of the table block that begins at `from`, including its compression byte: the first position that is
 * followed by the checksum of everything before it. Returns null if there is none.
 */
export async function findBlockEnd(bytes: Buffer, from: number, slice: TimeSlice): Promise<number | null> {
  let crc = -1
  for (let offset = from; offset + 4 < bytes.length; offset++) {
    if (offset % SEARCH_STEP_BYTES === 0 && slice.isOver) await slice.next()
    const byte = bytes[offset]!
    crc = (crc >>> 8) ^ tables[(crc ^ byte) & 0xff]!
    // A block ends with its compression type, which is 0 or 1, so no other byte can be the end.
    if (byte < 2 && offset > from && masked(~crc >>> 0) === bytes.readUInt32LE(offset + 1)) return offset + 1
  }
  return null
}

/** The positions of some bytes and of their masked checksum, in one buffer. */
export interface ChecksummedRegion {
  readonly from: number
  readonly end: number
  readonly checksumAt: number
}

/**
 * Corrects a single flipped bit, in the data or in the checksum, if that explains the mismatch. Otherwise returns false
 * and changes nothing.
 *
 * A CRC is linear: the XOR of the stored and computed checksums is the CRC of a message in which only the flipped bit
 * is set. That value differs for every position, and is found by running the CRC backwards from the end. For 4 KiB of
 * random bytes, a false match occurs once in 100,000 cases.
 */
export function correctBitFlip(bytes: Uint8Array, { from, end, checksumAt }: ChecksummedRegion): boolean {
  const view = new DataView(bytes.buffer, bytes.byteOffset)
  const stored = view.getUint32(checksumAt, true)
  const computed = maskedCrc32c(bytes, from, end)
  const difference = stored ^ computed
  // If the two checksums differ in at most one bit, the data is intact and the flip is in the stored checksum.
  if ((difference & (difference - 1)) === 0) {
    view.setUint32(checksumAt, computed, true)
    return true
  }
  // Undo the mask, and XOR the two plain CRCs. This "syndrome" equals `tables[bit]` if `bit` was flipped in the last
  // byte. Each iteration rewinds the syndrome by one byte, to apply the same test to the byte before.
  const rotated = stored - MASK_DELTA
  let syndrome = ((rotated >>> 17) | (rotated << 15)) ^ crc32c(bytes, from, end)
  for (let offset = end - 1; offset >= from; offset--) {
    for (let bit = 1; bit < 256; bit *= 2) {
      if (tables[bit] !== (syndrome | 0)) continue
      bytes[offset]! ^= bit
      return true
    }
    const index = reverseTable[syndrome >>> 24]!
    syndrome = ((syndrome ^ tables[index]!) << 8) | index
  }
  return false
}
