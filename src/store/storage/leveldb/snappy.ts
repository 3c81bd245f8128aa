import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { readVarint } from './varint.js'

// A Snappy decompressor, used to verify and repair table files without going through LevelDB. The input is the
// uncompressed length followed by elements, each starting with a tag byte. The tag's low two bits give the kind: 0 is a
// run of literal bytes, and 1, 2 and 3 copy earlier output.

/** Decompresses a block compressed by LevelDB (format: google/snappy, format_description.txt). Throws CorruptionError. */
export function uncompress(bytes: Uint8Array): Uint8Array {
  const head = readVarint(bytes, 0)
  // No element expands more than 64-fold. The check keeps a corrupt length from causing a huge allocation.
  if (head.value > 64 * bytes.length) throw new CorruptionError('a compressed block declares an impossible length')
  const out = new Uint8Array(head.value)
  let position = head.end
  let end = 0
  while (position < bytes.length) {
    const tag = bytes[position++]!
    const kind = tag & 3
    if (kind === 0) {
      // The upper six bits hold the length minus one. Values 60 to 63 mean that it is in the next 1 to 4 bytes instead.
      let length = tag >>> 2
      if (length >= 60) {
        const count = length - 59
        length = readLittleEndian(bytes, position, count)
        position += count
      }
      length++
      if (position + length > bytes.length || end + length > out.length)
        throw new CorruptionError('a Snappy literal overruns its block')
      out.set(bytes.subarray(position, position + length), end)
      position += length
      end += length
      continue
    }
    // Copy `length` bytes from `offset` bytes back. Kind 1 has a 3-bit length (4 to 11) and an 11-bit offset, whose top
    // three bits are in the tag. Kinds 2 and 3 have a 6-bit length (1 to 64) and an offset of 2 or 4 bytes.
    const length = kind === 1 ? ((tag >>> 2) & 7) + 4 : (tag >>> 2) + 1
    const offset =
      kind === 1
        ? ((tag >>> 5) << 8) | readLittleEndian(bytes, position, 1)
        : readLittleEndian(bytes, position, kind === 2 ? 2 : 4)
    position += kind === 1 ? 1 : kind === 2 ? 2 : 4
    if (offset === 0 || offset > end || end + length > out.length)
      throw new CorruptionError('a Snappy copy is out of bounds')
    // Byte by byte, as source and target may overlap.
    for (let i = 0; i < length; i++, end++) out[end] = out[end - offset]!
  }
  if (end !== out.length) throw new CorruptionError('a compressed block is truncated')
  return out
}

function readLittleEndian(bytes: Uint8Array, offset: number, count: number): number {
  let value = 0
  for (let i = 0; i < count; i++) value += (bytes[offset + i] ?? 0) * 2 ** (8 * i)
  return value
}
