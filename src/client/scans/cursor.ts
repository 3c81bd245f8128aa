import { Buffer } from 'node:buffer'
import { crc32 } from 'node:zlib'
import { invalidArgument } from '../../common/base/arguments.js'
import type { Span } from '../../common/base/descriptor.js'
import type { Key } from '../../common/base/ids.js'
import { limits } from '../../common/base/limits.js'
import { contains } from '../../common/base/span.js'

/** Cursors end up in bookmarks, so later releases must still read this format. */
const FORMAT = 's1.'
const CHECKSUM_BYTES = 4

/** Encodes the position after `key`. The checksum detects a truncated cursor, and one for the other direction. */
export function encodeScanCursor(key: Key, reverse: boolean): string {
  const bytes = Buffer.alloc(CHECKSUM_BYTES + key.length)
  bytes.write(key, CHECKSUM_BYTES, 'latin1')
  bytes.writeUInt32BE(crc32(bytes, Number(reverse)))
  return FORMAT + bytes.toString('base64url')
}

/**
 * Returns the part of `span` that follows the cursor. Cursors come from untrusted callers such as browsers, so even a
 * forged one can only narrow the span.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if the cursor is malformed, or belongs to another scan.
 */
export function spanAfterCursor(span: Span, cursor: unknown, reverse: boolean): Span {
  const encoded = typeof cursor === 'string' ? cursor.slice(FORMAT.length) : ''
  const key = Buffer.from(encoded, 'base64url').toString('latin1', CHECKSUM_BYTES) as Key
  if (key.length > limits.keyBytesMax || !contains(span, key) || encodeScanCursor(key, reverse) !== cursor) {
    throw invalidArgument('cursor', cursor, 'the unmodified cursor of a page with the same bounds and direction')
  }
  return reverse ? { start: span.start, end: key } : { start: `${key}\0` as Key, end: span.end }
}
