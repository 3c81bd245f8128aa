import { keyFromJson } from '../../src/client/data/key-json.js'
import type { KeyInput } from '../../src/client/index.js'
import type { SpanOptions } from '../../src/client/scans/spans.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { parseJson } from '../../src/common/json/text.js'

/**
 * Parses a key given on the command line: text that begins with `[` is a tuple in JSON, text that begins with
 * `{"$bytes"` is bytes in base64, anything else is a string. With `raw` it is always a string.
 */
export function parseKey(text: string, { raw = false }: { raw?: boolean | undefined } = {}): KeyInput {
  if (text === '') throw new HoldfastError('INVALID_ARGUMENT', 'the key is empty: expected at least one byte')
  checkValidUtf8(text, 'the key', `write it in base64, as '{"$bytes":"…"}'`)
  if (raw || !/^(\[|\{"\$(bytes|stored)")/.test(text)) return text
  let parsed: unknown
  try {
    parsed = parseJson(text)
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `the key ${text} is not JSON: ${error.message}. Write a tuple as '["user",7]', or use --raw for a plain string`,
    )
  }
  return keyFromJson(parsed)
}

/**
 * Rejects an argument that contains U+FFFD. Node.js replaces invalid UTF-8 in arguments with that character, so two
 * different keys could become the same one.
 */
export function checkValidUtf8(text: string, what: string, advice: string): void {
  if (!text.includes('\ufffd')) return
  throw new HoldfastError('INVALID_ARGUMENT', `${what} ${text} is not UTF-8, or holds U+FFFD: ${advice}`)
}

/** Splits a comma-separated list of keys. A tuple such as '["a",1]' is always a single key. */
export function splitKeyList(text: string): string[] {
  return text.startsWith('[') || text.startsWith('{') ? [text] : text.split(',')
}

/** Formats a key for tables: strings as they are, other keys as JSON, an open end of a span as ∞. */
export function showKey(json: unknown): string {
  if (json === null) return '∞'
  return typeof json === 'string' && json !== '' ? json : JSON.stringify(json)
}

/** The flags that select a span of keys. */
export interface SpanCommandOptions {
  readonly prefix?: string
  readonly start?: string
  readonly end?: string
  readonly keyType?: 'raw' | 'tuple' | 'all'
  readonly raw?: true
}

export function parseSpan(options: SpanCommandOptions): SpanOptions {
  const { prefix, start, end, keyType } = options
  const bounds = Object.entries({ prefix, start, end })
    .filter((pair): pair is [string, string] => pair[1] !== undefined)
    .map(([name, text]) => [name, parseKey(text, options)] as const)
  // With a bound, the SDK infers the key type from it.
  return { ...Object.fromEntries(bounds), ...(keyType && { keyType }) }
}
