import { Buffer } from 'node:buffer'
import { keyFromJson, keyToJson } from '../../src/client/data/key-json.js'
import type { Codec, Entry, KeyInput } from '../../src/client/index.js'
import { DURATION_MS_MAX } from '../../src/common/base/duration.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { limits } from '../../src/common/base/limits.js'
import { DEPTH_MAX, membersOf, parseJson } from '../../src/common/json/text.js'
import type { RowText } from '../input/json-rows.js'
import {
  base64,
  bytesFromBase64,
  bytesOfJson,
  expiryMember,
  isCodecError,
  isValueCodec,
  jsonOfBytes,
  valueCodecs,
} from '../input/values.js'

/** A row with its value as stored: one line of `export` and `import`. */
export type StoredRow = Pick<Entry<Uint8Array>, 'key' | 'value' | 'codec' | 'expiresAt'>

/** `version` is accepted because `scan --json` prints it, but ignored: it has no meaning in another cluster. */
const MEMBERS = ['key', 'value', 'bytes', 'codec', 'expiresAt', 'version']
const ROW_LIMITS = { itemsMax: limits.valueBytesMax + limits.keyBytesMax, depthMax: DEPTH_MAX + 1 }
/** This is in 2001. A smaller number is a duration, or a time in seconds, and would delete the key at once. */
const EXPIRES_AT_MIN = 1e12
/** Allows for the clock of the cluster that has written a deadline. */
const CLOCK_OFFSET_MS_MAX = 86_400_000

/** Formats the value as JSON if `parseRow` restores exactly the same bytes from it, else as base64. */
export function formatRow({ codec, key, value, expiresAt }: StoredRow): string {
  const json = jsonOfBytes(value, codec)
  const valueField = json !== null && roundTrips(json, codec, value) ? `"value":${json}` : `"bytes":"${base64(value)}"`
  return `{"key":${JSON.stringify(keyToJson(key))},${valueField},"codec":"${codec}"${expiryMember(expiresAt)}}`
}

/** Returns the option that gives a copy of the row the same deadline. If that has passed, the copy expires at once. */
export function ttlOptionOf({ expiresAt }: StoredRow): { readonly ttl?: Date } {
  return expiresAt === undefined ? {} : { ttl: new Date(expiresAt) }
}

function roundTrips(json: string, codec: Codec, value: Uint8Array): boolean {
  try {
    return Buffer.compare(bytesOfJson(json, codec), value) === 0
  } catch (error) {
    if (isCodecError(error)) return false
    throw error
  }
}

/** Parses one row. Errors include the line number. `fallback` is the codec of rows that do not name one. */
export function parseRow({ text, line }: RowText, fallback: Codec): StoredRow {
  try {
    return rowFromText(text, fallback)
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    throw new HoldfastError('INVALID_ARGUMENT', `line ${line}: ${reason}`, { cause: error })
  }
}

function rowFromText(text: string, fallback: Codec): StoredRow {
  const members = membersOf(text, ROW_LIMITS)
  const unknownName = [...members.keys()].find((name) => !MEMBERS.includes(name))
  if (unknownName !== undefined)
    throw invalidRow(`unknown member ${JSON.stringify(unknownName)}: a row has key, value, codec and expiresAt`)
  const codec = members.has('codec') ? JSON.parse(members.get('codec')!) : fallback
  if (!isValueCodec(codec)) {
    throw invalidRow(`unknown codec ${JSON.stringify(codec)}: expected ${valueCodecs.join(', ')}`)
  }
  return { key: keyOf(members), value: valueFrom(members, codec), codec, ...expiryOf(members) }
}

function expiryOf(members: ReadonlyMap<string, string>): { expiresAt?: number } {
  const text = members.get('expiresAt')
  if (text === undefined || text === 'null') return {}
  const expiresAt = Number(text)
  const latest = Date.now() + DURATION_MS_MAX + CLOCK_OFFSET_MS_MAX
  if (Number.isInteger(expiresAt) && expiresAt >= EXPIRES_AT_MIN && expiresAt <= latest) return { expiresAt }
  const expected = 'expected milliseconds since the Unix epoch, as an integer, at most 100 years ahead'
  const advice = 'multiply seconds by 1000, and leave it out for a key that does not expire'
  throw invalidRow(`"expiresAt" is ${text.slice(0, 40)}: ${expected}; ${advice}`)
}

function keyOf(members: ReadonlyMap<string, string>): KeyInput {
  const key = members.get('key')
  if (key === undefined) throw invalidRow('there is no "key"')
  return keyFromJson(parseJson(key))
}

function valueFrom(members: ReadonlyMap<string, string>, codec: Codec): Uint8Array {
  const value = members.get('value')
  const bytes = members.get('bytes')
  if (value !== undefined && bytes !== undefined) throw invalidRow('there are both "value" and "bytes": expected one')
  if (value !== undefined) return encodeMember(value, codec)
  if (bytes === undefined) throw invalidRow('there is no "value"')
  const text: unknown = JSON.parse(bytes)
  if (typeof text === 'string') return bytesFromBase64(text)
  throw invalidRow('"bytes" is not a string: expected base64')
}

function encodeMember(json: string, codec: Codec): Uint8Array {
  try {
    return bytesOfJson(json, codec)
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== 'INVALID_ARGUMENT' || codec === 'json') throw error
    throw invalidRow(`${error.message}. With --codec json, any JSON is stored as it is`)
  }
}

function invalidRow(message: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', message)
}
