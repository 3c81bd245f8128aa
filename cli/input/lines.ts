import { HoldfastError } from '../../src/common/base/errors.js'
import { textFromBytes } from './values.js'

/** Maximum length of a line: enough for the largest key and value, in base64 or with escapes. */
export const LINE_BYTES_MAX = 8 * 1024 * 1024
const NEWLINE = 10
/** Some editors write a byte order mark at the beginning of a file. */
const BYTE_ORDER_MARK = '\ufeff'

export interface Line {
  readonly text: string
  /** The line number, starting at 1. */
  readonly number: number
}

/** Yields the lines of a byte stream, skipping blank ones. Memory use is bounded by the maximum length of a line. */
export async function* readLines(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Line> {
  let pending: Uint8Array[] = []
  let pendingBytes = 0
  let number = 0
  const finish = (last: Uint8Array): Line => {
    number += 1
    const decoded = textFromBytes(Buffer.concat([...pending, last]), `line ${number}`)
    pending = []
    pendingBytes = 0
    const text = number === 1 && decoded.startsWith(BYTE_ORDER_MARK) ? decoded.slice(1) : decoded
    return { text: text.endsWith('\r') ? text.slice(0, -1) : text, number }
  }
  for await (const chunk of chunks) {
    let from = 0
    for (let at = chunk.indexOf(NEWLINE); at !== -1; at = chunk.indexOf(NEWLINE, from)) {
      const line = finish(chunk.subarray(from, at))
      from = at + 1
      if (line.text.trim() !== '') yield line
    }
    pending.push(chunk.subarray(from))
    pendingBytes += chunk.length - from
    if (pendingBytes > LINE_BYTES_MAX) {
      throw new HoldfastError('TOO_LARGE', `line ${number + 1} is longer than ${LINE_BYTES_MAX} bytes`)
    }
  }
  if (pendingBytes > 0) {
    const line = finish(new Uint8Array(0))
    if (line.text.trim() !== '') yield line
  }
}
