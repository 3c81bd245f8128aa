/** Turns the bytes of a user's file, input or request into text. Every reader of such text goes through here. */
import { TextDecoder } from 'node:util'
import { HoldfastError } from '../base/errors.js'

export const strictDecoder = (): TextDecoder => new TextDecoder('utf-8', { fatal: true })

/**
 * Decodes UTF-8, and drops a byte order mark. To decode a stream, pass the same `decoder` with each of its chunks.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` that names `what`, if the bytes are not UTF-8.
 */
export function decodeText(
  bytes: Uint8Array,
  what: string,
  { decoder = strictDecoder(), stream = false }: { decoder?: TextDecoder; stream?: boolean } = {},
): string {
  try {
    return decoder.decode(bytes, { stream })
  } catch (cause) {
    throw new HoldfastError('INVALID_ARGUMENT', `${what} is not UTF-8 text; convert it to UTF-8`, { cause })
  }
}

/** Drops the mark, and the line breaks and blank lines at the end, which are no part of a password or secret. */
export function secretOf(text: string): string {
  const end = text.trimEnd().length
  const [spaces] = text.slice(end).split(/[\r\n]/, 1)
  return (text.slice(0, end) + spaces).replace(/^\ufeff/, '')
}
