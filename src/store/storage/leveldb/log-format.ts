import { maskedCrc32c, mendFlip } from './crc32c.js'
import { readUint32 } from './varint.js'

// The format of LevelDB's log files and MANIFEST (its doc/log_format.md): blocks of 32 KiB with fragments. Each
// fragment has a masked crc32c (4) of type and data, length (2), type (1: full, 2: first, 3: middle, 4: last), data.
// Less than 7 bytes at the end of a block are zero.

export const BLOCK_BYTES = 32_768
const HEADER_BYTES = 7
const LENGTH_AT = 4
const TYPE_AT = 6
const FULL = 1
const FIRST = 2
const MIDDLE = 3
const LAST = 4

export type LogPiece =
  /** `end`: the position after its last fragment. */
  | { readonly kind: 'record'; readonly bytes: Uint8Array; readonly end: number }
  /** LevelDB silently skips to the next block, or to the end. */
  | { readonly kind: 'bad'; readonly what: string }

/** The records in order, and the bad parts between them. `file` begins with a block; `from` is the end of a record. */
export function* readLogFile(file: Uint8Array, from = 0): Generator<LogPiece> {
  let begun: Uint8Array[] | null = null
  for (let at = from; at < file.length; ) {
    const blockEnd = Math.min(file.length, at - (at % BLOCK_BYTES) + BLOCK_BYTES)
    if (BLOCK_BYTES - (at % BLOCK_BYTES) < HEADER_BYTES) {
      at = blockEnd
      continue
    }
    const what = badPiece(file, at, blockEnd)
    if (what !== null) {
      yield { kind: 'bad', what: `${what} at ${at}` }
      begun = null
      at = blockEnd
      continue
    }
    const type = file[at + TYPE_AT]!
    const length = lengthAt(file, at)
    const data = file.subarray(at + HEADER_BYTES, at + HEADER_BYTES + length)
    if ((type === FULL || type === FIRST) !== (begun === null)) {
      yield { kind: 'bad', what: `a piece of a record without the others at ${at}` }
      if (type !== FULL && type !== FIRST) begun = null
    }
    at += HEADER_BYTES + length
    if (type === FULL) {
      begun = null
      yield { kind: 'record', bytes: data, end: at }
    } else if (type === FIRST) begun = [data]
    else if (begun !== null) {
      begun.push(data)
      if (type !== LAST) continue
      yield { kind: 'record', bytes: Buffer.concat(begun), end: at }
      begun = null
    }
  }
  if (begun !== null) yield { kind: 'bad', what: 'the last record ends early' }
}

/** Corrects, in place, every fragment whose checksum is wrong because of one flipped bit. Returns whether there was any. */
export function mendFlips(file: Uint8Array): boolean {
  let isMended = false
  for (let at = 0; at + HEADER_BYTES <= file.length; ) {
    const blockEnd = Math.min(file.length, at - (at % BLOCK_BYTES) + BLOCK_BYTES)
    if (at + HEADER_BYTES > blockEnd) {
      at = blockEnd
      continue
    }
    if (badPiece(file, at, blockEnd) !== null) {
      if (!mendPiece(file, at, blockEnd)) {
        at = blockEnd
        continue
      }
      isMended = true
    }
    at += HEADER_BYTES + lengthAt(file, at)
  }
  return isMended
}

/** The checksum does not cover the length, so each bit of that is tried. */
function mendPiece(file: Uint8Array, at: number, blockEnd: number): boolean {
  const end = at + HEADER_BYTES + lengthAt(file, at)
  if (end <= blockEnd && mendFlip(file, { from: at + TYPE_AT, end, checksumAt: at })) return true
  for (let bit = 0; bit < 16; bit++) {
    const place = at + LENGTH_AT + (bit >> 3)
    file[place]! ^= 1 << (bit & 7)
    if (badPiece(file, at, blockEnd) === null) return true
    file[place]! ^= 1 << (bit & 7)
  }
  return false
}

function badPiece(file: Uint8Array, at: number, blockEnd: number): string | null {
  if (at + HEADER_BYTES > blockEnd) return 'a header ends early'
  const end = at + HEADER_BYTES + lengthAt(file, at)
  if (end > blockEnd) return 'a piece is longer than its block'
  const type = file[at + TYPE_AT]!
  if (type < FULL || type > LAST) return `a piece of type ${type}`
  return maskedCrc32c(file, at + TYPE_AT, end) === readUint32(file, at) ? null : 'a wrong checksum'
}

function lengthAt(file: Uint8Array, at: number): number {
  return file[at + LENGTH_AT]! | (file[at + LENGTH_AT + 1]! << 8)
}

/** A file with a single record. */
export function writeLogFile(record: Uint8Array): Uint8Array {
  const pieces: Uint8Array[] = []
  const room = BLOCK_BYTES - HEADER_BYTES
  for (let from = 0; from === 0 || from < record.length; from += room) {
    const data = record.subarray(from, from + room)
    const isLast = from + room >= record.length
    const piece = Buffer.alloc(HEADER_BYTES + data.length)
    piece.writeUInt16LE(data.length, LENGTH_AT)
    piece[TYPE_AT] = from === 0 ? (isLast ? FULL : FIRST) : isLast ? LAST : MIDDLE
    piece.set(data, HEADER_BYTES)
    piece.writeUInt32LE(maskedCrc32c(piece, TYPE_AT, piece.length), 0)
    pieces.push(piece)
  }
  return Buffer.concat(pieces)
}
