import { formatArgument } from '../../common/base/arguments.js'
import { isBytes } from '../../common/base/bytes.js'
import { HoldfastError } from '../../common/base/errors.js'
import { bytesFromBase64, exactNumber, numberFromText, numberToJson } from '../../common/json/elements.js'
import { copyToBuffer, isBuffer } from './buffers.js'
import { bytesToJson } from './key-json.js'

/** A Date has milliseconds, so any further digits must be zeros. */
const DATE_TIME = /^((?:[+-]\d\d)?\d{4}-\d\d-\d\d)[T ](\d\d:\d\d:\d\d)(?:\.(\d{1,3})0*)?(Z|[+-]\d\d:\d\d)$/

/**
 * Converts a value to JSON. Types that JSON lacks become `{"$bytes": base64}`, `{"$buffer": base64}`,
 * `{"$bigint": "12"}`, `{"$number": "NaN"}`, `{"$date": "2024-…"}`, `{"$map": [[key, value]]}`, `{"$set": [member]}` or
 * `{"$undefined": true}`; an object that itself has a key beginning with `$` becomes `{"$object": {…}}`.
 * The inverse of `valueFromJson`.
 */
export function valueToJson(value: unknown): unknown {
  switch (typeof value) {
    case 'number':
      return numberToJson(value)
    case 'bigint':
      return { $bigint: value.toString() }
    case 'undefined':
      return { $undefined: true }
    case 'object':
      return value === null ? null : objectToJson(value, valueToJson)
    default:
      return value
  }
}

/**
 * Converts JSON to a value.
 * @throws HoldfastError INVALID_ARGUMENT, for an unknown key beginning with `$`, and for a number that JSON.parse may
 * have rounded.
 */
export function valueFromJson(json: unknown): unknown {
  if (typeof json === 'number') return exactNumber(json)
  if (typeof json !== 'object' || json === null) return json
  if (Array.isArray(json)) return json.map(valueFromJson)
  const names = Object.keys(json)
  if (names.length === 1 && names[0]!.startsWith('$')) return fromTagged(names[0]!, Object.values(json)[0])
  const reserved = names.find((name) => name.startsWith('$'))
  if (reserved !== undefined) throw invalidTag(reserved, json)
  return mapObject(json, valueFromJson)
}

/** Like `valueToJson`, but `convert` is called for the object's parts. */
export function objectToJson(value: object, convert: (part: unknown) => unknown): unknown {
  if (isBytes(value)) return isBuffer(value) ? { $buffer: bytesToJson(value).$bytes } : bytesToJson(value)
  if (value instanceof Date) return { $date: Number.isNaN(value.getTime()) ? null : value.toISOString() }
  if (Array.isArray(value)) return [...value].map(convert)
  if (value instanceof Map) return { $map: Array.from(value, convert) }
  if (value instanceof Set) return { $set: Array.from(value, convert) }
  const mapped = mapObject(value, convert)
  return Object.keys(value).some((name) => name.startsWith('$')) ? { $object: mapped } : mapped
}

function fromTagged(name: string, content: unknown): unknown {
  const form = typeof content === 'string' ? fromTaggedString(name, content) : fromTaggedOther(name, content)
  if (form === null) throw invalidTag(name, content)
  return form.value
}

/** Returns null for an invalid tag or content. The result is wrapped, to tell that apart from any decoded value. */
function fromTaggedString(name: string, text: string): { value: unknown } | null {
  switch (name) {
    case '$bytes': {
      const value = bytesFromBase64(text)
      return value === null ? null : { value }
    }
    case '$buffer': {
      const bytes = bytesFromBase64(text)
      return bytes === null ? null : { value: copyToBuffer(bytes) }
    }
    case '$bigint':
      return /^-?\d+$/.test(text) ? { value: BigInt(text) } : null
    case '$number': {
      const value = numberFromText(text)
      return value === null ? null : { value }
    }
    case '$date': {
      const value = dateFromText(text)
      return value === null ? null : { value }
    }
    default:
      return null
  }
}

/** Parses a time of RFC 3339. Returns null unless it names one instant that a Date holds exactly. */
function dateFromText(text: string): Date | null {
  const [, day, time, fraction = '', offset] = DATE_TIME.exec(text.toUpperCase()) ?? []
  if (day === undefined) return null
  const local = `${day}T${time}.${fraction.padEnd(3, '0')}`
  // `new Date` would turn February 30 into a day of March.
  if (new Date(`${local}Z`).toJSON() !== `${local}Z`) return null
  const date = new Date(local + offset)
  return Number.isNaN(date.getTime()) ? null : date
}

function fromTaggedOther(name: string, content: unknown): { value: unknown } | null {
  if (name === '$undefined' && content === true) return { value: undefined }
  if (name === '$date' && content === null) return { value: new Date(Number.NaN) }
  if (name === '$set' && Array.isArray(content)) return { value: new Set(content.map(valueFromJson)) }
  if (name === '$map' && Array.isArray(content) && content.every((pair) => Array.isArray(pair) && pair.length === 2))
    return { value: new Map(content.map(valueFromJson) as [unknown, unknown][]) }
  if (name !== '$object' || typeof content !== 'object' || content === null || Array.isArray(content)) return null
  return { value: mapObject(content, valueFromJson) }
}

/** Copies own properties, whatever their names: an assignment to `__proto__` would not create one. */
function mapObject(object: object, map: (value: unknown) => unknown): Record<string, unknown> {
  // The spread makes `__proto__` an own property of the copy, so that an assignment to it is an ordinary one.
  const mapped: Record<string, unknown> = { ...object }
  for (const name of Object.keys(mapped)) mapped[name] = map(mapped[name])
  return mapped
}

function invalidTag(name: string, content: unknown): HoldfastError {
  const advice =
    name === '$date' && typeof content === 'string'
      ? 'write a time with its offset and at most milliseconds, as in 2027-01-31T12:00:00.250+01:00'
      : `wrap an object that has a key beginning with $, as in {"$object": {${JSON.stringify(name)}: …}}`
  const problem = `${name} with ${formatArgument(content)} does not represent a value`
  return new HoldfastError('INVALID_ARGUMENT', `${problem}; ${advice}`)
}
