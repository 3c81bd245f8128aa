/** Castagnoli's polynomial, reflected. zlib uses another one. */
const POLYNOMIAL = 0x82f6_3b78
const MASK_DELTA = 0xa282_ead8

/** Eight tables, to process eight bytes at once (Kounavis and Berry, "slicing by 8"). */
const tables = new Int32Array(8 * 256)
for (let byte = 0; byte < 256; byte++) {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = (crc & 1) !== 0 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1
  tables[byte] = crc
}
for (let at = 256; at < tables.length; at++) {
  const before = tables[at - 256]!
  tables[at] = (before >>> 8) ^ tables[before & 0xff]!
}

/** Maps the first byte of an entry in the first table to the entry's index. No two entries share that byte. */
const places = new Uint8Array(256)
for (let byte = 0; byte < 256; byte++) places[tables[byte]! >>> 24] = byte

/**
 * The checksum as LevelDB stores it, rotated and with a constant added: a plain CRC over data that contains CRCs proves
 * little.
 */
export function maskedCrc32c(bytes: Uint8Array, from: number, end: number): number {
  return masked(crc32c(bytes, from, end))
}

function masked(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0
}

export function crc32c(bytes: Uint8Array, from: number, end: number): number {
  let crc = -1
  let at = from
  for (; at + 8 <= end; at += 8) {
    const low = crc ^ (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24))
    crc =
      tables[1792 + (low & 0xff)]! ^
      tables[1536 + ((low >>> 8) & 0xff)]! ^
      tables[1280 + ((low >>> 16) & 0xff)]! ^
      tables[1024 + (low >>> 24)]! ^
      tables[768 + bytes[at + 4]!]! ^
      tables[512 + bytes[at + 5]!]! ^
      tables[256 + bytes[at + 6]!]! ^
      tables[bytes[at + 7]!]!
  }
  for (; at < end; at++) crc = (crc >>> 8) ^ tables[(crc ^ bytes[at]!) & 0xff]!
  return ~crc >>> 0
}

/**
 * Finds the end of a block that begins at `from`, including its compression byte: the first position followed by the
 * correct checksum of everything before. Null: there is none up to the end.
 */
export function checkedEnd(bytes: Buffer, from: number): number | null {
  let crc = -1
  for (let at = from; at + 4 < bytes.length; at++) {
    const byte = bytes[at]!
    crc = (crc >>> 8) ^ tables[(crc ^ byte) & 0xff]!
    // The last byte of a block is its compression type, of which there are two.
    if (byte < 2 && at > from && masked(~crc >>> 0) === bytes.readUInt32LE(at + 1)) return at + 1
  }
  return null
}

/** The positions of some bytes and of their masked checksum, in one buffer. */
export interface Checked {
  readonly from: number
  readonly end: number
  readonly checksumAt: number
}

/**
 * Corrects a single flipped bit, in the bytes or in the checksum, if that explains a wrong checksum. False: more is
 * wrong, and nothing was changed.
 *
 * A CRC is linear: the difference of the two checksums equals that of a message in which only the flipped bit is set.
 * It differs for every position and is found by going back from the end. For 4 KiB of random bytes, a match occurs by
 * accident once in 100,000 cases.
 */
export function mendFlip(bytes: Uint8Array, { from, end, checksumAt }: Checked): boolean {
  const view = new DataView(bytes.buffer, bytes.byteOffset)
  const stored = view.getUint32(checksumAt, true)
  const right = maskedCrc32c(bytes, from, end)
  const wrong = stored ^ right
  if ((wrong & (wrong - 1)) === 0) {
    view.setUint32(checksumAt, right, true)
    return true
  }
  const rotated = stored - MASK_DELTA
  let rest = ((rotated >>> 17) | (rotated << 15)) ^ crc32c(bytes, from, end)
  for (let at = end - 1; at >= from; at--) {
    for (let bit = 1; bit < 256; bit *= 2) {
      if (tables[bit] !== (rest | 0)) continue
      bytes[at]! ^= bit
      return true
    }
    const place = places[rest >>> 24]!
    rest = ((rest ^ tables[place]!) << 8) | place
  }
  return false
}
