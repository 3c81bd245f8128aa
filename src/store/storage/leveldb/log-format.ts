import { correctBitFlip, maskedCrc32c } from './crc32c.js'
import { readUint32 } from './varint.js'

// Reads and writes the format of LevelDB's log files and MANIFEST (see doc/log_format.md in LevelDB).
//
// A file consists of 32 KiB blocks. A record is stored as one FULL fragment or, if it crosses blocks, as FIRST, MIDDLE
// and LAST fragments. A fragment has a checksum of its type and data (4 bytes), a length (2 bytes), a type (1 byte) and
// the data. If the rest of a block is too short for this 7-byte header, it is filled with zeros.

export const BLOCK_BYTES = 32_768
const HEADER_BYTES = 7
const LENGTH_AT = 4
const TYPE_AT = 6
const FULL = 1
const FIRST = 2
const MIDDLE = 3
const LAST = 4

export type LogFileItem =
  /** `end` is the offset after the record's last fragment. */
  | { readonly kind: 'record'; readonly bytes: Uint8Array; readonly end: number }
  /** Invalid data. LevelDB would silently skip to the next block, or to the end. */
  | { readonly kind: 'bad'; readonly problem: string }

/**
 * Yields the records of a LevelDB log file, and any invalid data between them. `file` must start at a block boundary,
 * and `from` must be a record boundary.
 */
export function* readLogFile(file: Uint8Array, from = 0): Generator<LogFileItem> {
  let fragments: Uint8Array[] | null = null
  for (let offset = from; offset < file.length;) {
    const blockEnd = Math.min(file.length, offset - (offset % BLOCK_BYTES) + BLOCK_BYTES)
    if (BLOCK_BYTES - (offset % BLOCK_BYTES) < HEADER_BYTES) {
      offset = blockEnd
      continue
    }
    const problem = checkFragment(file, offset, blockEnd)
    if (problem !== null) {
      yield { kind: 'bad', problem: `${problem} at ${offset}` }
      fragments = null
      offset = blockEnd
      continue
    }
    const type = file[offset + TYPE_AT]!
    const length = lengthAt(file, offset)
    const data = file.subarray(offset + HEADER_BYTES, offset + HEADER_BYTES + length)
    // FULL and FIRST are valid only between records, and MIDDLE and LAST only inside one.
    if ((type === FULL || type === FIRST) !== (fragments === null)) {
      yield { kind: 'bad', problem: `a fragment of an incomplete record at ${offset}` }
      if (type !== FULL && type !== FIRST) fragments = null
    }
    offset += HEADER_BYTES + length
    if (type === FULL) {
      fragments = null
      yield { kind: 'record', bytes: data, end: offset }
    } else if (type === FIRST) fragments = [data]
    else if (fragments !== null) {
      fragments.push(data)
      if (type !== LAST) continue
      yield { kind: 'record', bytes: Buffer.concat(fragments), end: offset }
      fragments = null
    }
  }
  if (fragments !== null) yield { kind: 'bad', problem: 'the last record is truncated' }
}

/** Corrects, in place, every fragment whose checksum is wrong because of one flipped bit. Returns whether there was any. */
export function correctBitFlips(file: Uint8Array): boolean {
  let isCorrected = false
  for (let offset = 0; offset + HEADER_BYTES <= file.length;) {
    const blockEnd = Math.min(file.length, offset - (offset % BLOCK_BYTES) + BLOCK_BYTES)
    if (offset + HEADER_BYTES > blockEnd) {
      offset = blockEnd
      continue
    }
    if (checkFragment(file, offset, blockEnd) !== null) {
      if (!correctFragment(file, offset, blockEnd)) {
        offset = blockEnd
        continue
      }
      isCorrected = true
    }
    offset += HEADER_BYTES + lengthAt(file, offset)
  }
  return isCorrected
}

/**
 * Corrects one flipped bit in a fragment. The checksum does not cover the length field, so each of its bits is tried
 * separately.
 */
function correctFragment(file: Uint8Array, offset: number, blockEnd: number): boolean {
  const end = offset + HEADER_BYTES + lengthAt(file, offset)
  if (end <= blockEnd && correctBitFlip(file, { from: offset + TYPE_AT, end, checksumAt: offset })) return true
  for (let bit = 0; bit < 16; bit++) {
    const byteAt = offset + LENGTH_AT + (bit >> 3)
    file[byteAt]! ^= 1 << (bit & 7)
    if (checkFragment(file, offset, blockEnd) === null) return true
    file[byteAt]! ^= 1 << (bit & 7)
  }
  return false
}

function checkFragment(file: Uint8Array, offset: number, blockEnd: number): string | null {
  if (offset + HEADER_BYTES > blockEnd) return 'a truncated header'
  const end = offset + HEADER_BYTES + lengthAt(file, offset)
  if (end > blockEnd) return 'a fragment that is longer than its block'
  const type = file[offset + TYPE_AT]!
  if (type < FULL || type > LAST) return `a fragment of unknown type ${type}`
  return maskedCrc32c(file, offset + TYPE_AT, end) === readUint32(file, offset) ? null : 'a wrong checksum'
}

function lengthAt(file: Uint8Array, offset: number): number {
  return file[offset + LENGTH_AT]! | (file[offset + LENGTH_AT + 1]! << 8)
}

/** Encodes a LevelDB log file that contains a single record. */
export function writeLogFile(record: Uint8Array): Uint8Array {
  const fragments: Uint8Array[] = []
  const capacity = BLOCK_BYTES - HEADER_BYTES
  for (let from = 0; from === 0 || from < record.length; from += capacity) {
    const data = record.subarray(from, from + capacity)
    const isLast = from + capacity >= record.length
    const fragment = Buffer.alloc(HEADER_BYTES + data.length)
    fragment.writeUInt16LE(data.length, LENGTH_AT)
    fragment[TYPE_AT] = from === 0 ? (isLast ? FULL : FIRST) : isLast ? LAST : MIDDLE
    fragment.set(data, HEADER_BYTES)
    fragment.writeUInt32LE(maskedCrc32c(fragment, TYPE_AT, fragment.length), 0)
    fragments.push(fragment)
  }
  return Buffer.concat(fragments)
}
