import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { readVarint } from './varint.js'

/** Decompresses a block compressed by LevelDB (format: google/snappy, format_description.txt). Throws CorruptionError. */
export function uncompress(bytes: Uint8Array): Uint8Array {
  const head = readVarint(bytes, 0)
  if (head.value > 64 * bytes.length) throw new CorruptionError('a compressed block declares an impossible length')
  const out = new Uint8Array(head.value)
  let position = head.end
  let end = 0
  while (position < bytes.length) {
    const tag = bytes[position++]!
    const kind = tag & 3
    if (kind === 0) {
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
