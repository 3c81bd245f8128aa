import { Buffer } from 'node:buffer'
import { Option } from 'commander'
import { keyToJson } from '../../src/client/data/key-json.js'
import { valueFromJson, valueToJson } from '../../src/client/data/value-json.js'
import { decodeValue, encodeValue } from '../../src/client/data/values.js'
import type { Codec, Entry } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { limits } from '../../src/common/base/limits.js'
import { expectJson, parseJson } from '../../src/common/json/text.js'

export const valueCodecs = ['utf8', 'json', 'msgpack', 'bytes'] as const satisfies readonly Codec[]

/** Each value and name in JSON takes at least one byte when it is stored. */
const VALUE_LIMITS = { itemsMax: limits.valueBytesMax }

export const codecOption = (fallback: Codec) =>
  new Option(
    '--codec <codec>',
    'how the value is stored: as text, JSON text, msgpack (given as JSON), or bytes (given in base64)',
  )
    .choices(valueCodecs)
    .default(fallback)

export function isValueCodec(value: unknown): value is Codec {
  return (valueCodecs as readonly unknown[]).includes(value)
}

/** Encodes a value given on the command line. */
export function bytesOfArgument(text: string, codec: Codec): Uint8Array {
  switch (codec) {
    case 'utf8':
      return encodeValue(text, codec)
    case 'bytes':
      return bytesFromBase64(text)
    case 'json':
    case 'msgpack':
      try {
        return bytesOfJson(text, codec)
      } catch (error) {
        if (!(error instanceof SyntaxError)) throw error
        throw new HoldfastError(
          'INVALID_ARGUMENT',
          `the value is not JSON, which codec ${codec} expects: ${error.message}`,
        )
      }
  }
}

/** Encodes a value given as JSON text. With codec json the text itself is stored, so that all digits are preserved. */
export function bytesOfJson(text: string, codec: Codec): Uint8Array {
  if (codec !== 'json') return encodeValue(valueFromJson(parseJson(text, VALUE_LIMITS)), codec)
  expectJson(text, VALUE_LIMITS)
  return encodeValue(text.trim(), 'utf8')
}

/** The inverse of `bytesOfJson`, as a single line. Returns null if the bytes are not valid for the codec. */
export function jsonOfBytes(bytes: Uint8Array, codec: Codec): string | null {
  try {
    const value = decodeValue(bytes, codec)
    // In valid JSON, line ends occur only between tokens, so they can be replaced.
    if (codec === 'json') return (decodeValue(bytes, 'utf8') as string).trim().replace(/[\r\n]/g, ' ')
    return JSON.stringify(valueToJson(value))
  } catch (error) {
    if (isCodecError(error)) return null
    throw error
  }
}

/** Whether the error means that a value does not fit its codec, or is nested too deeply. */
export function isCodecError(error: unknown): boolean {
  return error instanceof HoldfastError || error instanceof RangeError
}

/** Decodes base64 strictly. Buffer's own decoder silently skips invalid characters. */
export function bytesFromBase64(text: string): Uint8Array {
  const trimmed = text.trim()
  if (!/^[A-Za-z0-9+/]*={0,2}$/.test(trimmed) || trimmed.length % 4 !== 0) {
    throw new HoldfastError('INVALID_ARGUMENT', 'the value is not base64, which codec bytes expects')
  }
  return new Uint8Array(Buffer.from(trimmed, 'base64'))
}

/** Formats a stored value for people: text as it is, anything else as JSON. */
export function showValue({ codec, value }: Entry<Uint8Array>): string {
  const json = jsonOfBytes(value, codec) ?? jsonOfBytes(value, 'bytes')!
  return codec === 'utf8' && json.startsWith('"') ? (JSON.parse(json) as string) : json
}

/** An entry as one line of JSON. A value that does not match its codec is printed as base64. */
export function entryToJson({ codec, key, value, version, expiresAt }: Entry<Uint8Array>): string {
  const json = jsonOfBytes(value, codec)
  const valueField = json === null ? `"bytes":"${base64(value)}"` : `"value":${json}`
  return `{"key":${JSON.stringify(keyToJson(key))},${valueField},"version":${version},"codec":"${codec}"${expiryMember(expiresAt)}}`
}

/** The last member of an entry in JSON, with its leading comma. Empty for a key without a TTL. */
export function expiryMember(expiresAt: number | undefined): string {
  return expiresAt === undefined ? '' : `,"expiresAt":${expiresAt}`
}

export function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64')
}
