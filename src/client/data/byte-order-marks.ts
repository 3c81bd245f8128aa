/**
 * Without its native addon, as in a bundle, msgpackr decodes long strings with a `TextDecoder` that drops a leading
 * U+FEFF. That decoder is private and cannot be configured. So such a string gets a second mark for it to drop.
 */
import { Buffer } from 'node:buffer'
import { pack, unpack } from 'msgpackr'
import { type MsgpackFormat, visitMsgpackStrings } from '../../common/base/msgpack.js'

const MARK = Buffer.from('\ufeff')
/** msgpackr decodes shorter strings by hand, and keeps their mark. */
const AFFECTED_BYTES_MIN = 65
const STR_32 = 0xdb

const PROBE = '\ufeff'.repeat(AFFECTED_BYTES_MIN)
const dropsMarks = unpack(pack(PROBE)) !== PROBE

/** Returns bytes that msgpackr decodes to what `bytes` mean. They must have passed `checkMsgpack`. */
export function keepingByteOrderMarks(bytes: Uint8Array, format: MsgpackFormat): Uint8Array {
  if (!dropsMarks || bytes.length <= AFFECTED_BYTES_MIN) return bytes
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  if (!buffer.includes(MARK)) return bytes
  const parts: Uint8Array[] = []
  let copiedUpTo = 0
  visitMsgpackStrings(bytes, format, ({ headerOffset, offset, length }) => {
    if (length < AFFECTED_BYTES_MIN || !MARK.equals(buffer.subarray(offset, offset + MARK.length))) return
    const header = Buffer.of(STR_32, 0, 0, 0, 0)
    header.writeUInt32BE(MARK.length + length, 1)
    parts.push(buffer.subarray(copiedUpTo, headerOffset), header, MARK)
    copiedUpTo = offset
  })
  return parts.length === 0 ? bytes : Buffer.concat([...parts, buffer.subarray(copiedUpTo)])
}
