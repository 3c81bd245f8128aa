import { CorruptionError } from '../../../common/protocol/log/errors.js'

// The integer encodings in LevelDB's files. A varint stores seven bits per byte, lowest first, and sets the top bit of
// every byte except the last. Fixed-size integers are little-endian.

/** Reads an unsigned LEB128 integer, and returns it with the offset after it. Throws CorruptionError. */
export function readVarint(bytes: Uint8Array, offset: number): { value: number; end: number } {
  let value = 0
  let scale = 1
  for (let end = offset; end < bytes.length && end < offset + 8; end++) {
    const byte = bytes[end]!
    value += (byte & 0x7f) * scale
    if (byte < 0x80) return { value, end: end + 1 }
    scale *= 128
  }
  throw new CorruptionError('a varint is truncated or too long')
}

/** Reads a length and that many bytes, as a view. Throws CorruptionError. */
export function readBytes(bytes: Uint8Array, offset: number): { value: Uint8Array; end: number } {
  const { value: length, end: from } = readVarint(bytes, offset)
  if (from + length > bytes.length) throw new CorruptionError('a length-prefixed field is truncated')
  return { value: bytes.subarray(from, from + length), end: from + length }
}

export function readUint32(bytes: Uint8Array, offset: number): number {
  return (bytes[offset]! | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16) | (bytes[offset + 3]! << 24)) >>> 0
}

export function writeVarint(value: number): Uint8Array {
  const bytes: number[] = []
  let rest = value
  for (; rest >= 0x80; rest = Math.floor(rest / 128)) bytes.push((rest % 128) | 0x80)
  return Uint8Array.from([...bytes, rest])
}
