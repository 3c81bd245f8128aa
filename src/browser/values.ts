/** The JSON notation of `valueToJson`, without Node's modules. Decoding trusts the server, and validates nothing. */
import { clientError } from './errors.js'

/** Node's `Buffer`, if the client runs there. A browser gets a Uint8Array in its place. */
const NodeBuffer = (globalThis as { Buffer?: { isBuffer(value: unknown): boolean; from(bytes: ArrayBuffer): unknown } })
  .Buffer

/** @throws ClientError `INVALID_ARGUMENT` for a value that cannot be stored, such as a function or a DOM event. */
export function toJson(value: unknown, ancestors: readonly unknown[] = []): unknown {
  if (value === undefined) return { $undefined: true }
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value
  if (typeof value === 'bigint') return { $bigint: String(value) }
  if (typeof value === 'number') return numberToJson(value)
  if (value instanceof Uint8Array) return { [NodeBuffer?.isBuffer(value) ? '$buffer' : '$bytes']: toBase64(value) }
  if (value instanceof Date) return { $date: value.toJSON() }
  if (ancestors.includes(value)) throw clientError('INVALID_ARGUMENT', 'a value that contains itself cannot be sent')
  const path = [...ancestors, value]
  const convert = (inner: unknown) => toJson(inner, path)
  if (Array.isArray(value)) return Array.from(value, convert)
  if (value instanceof Map) return { $map: Array.from(value, convert) }
  if (value instanceof Set) return { $set: Array.from(value, convert) }
  if (![Object.prototype, null].includes(Object.getPrototypeOf(value))) {
    const advice = 'use plain objects, arrays, maps, sets, strings, numbers, dates and bytes'
    throw clientError('INVALID_ARGUMENT', `a ${value.constructor?.name} cannot be sent; ${advice}`)
  }
  const mapped = mapObject(value, convert)
  return Object.keys(value).some((name) => name.startsWith('$')) ? { $object: mapped } : mapped
}

export function fromJson(json: unknown): unknown {
  if (typeof json !== 'object' || json === null) return json
  if (Array.isArray(json)) return json.map(fromJson)
  const [tag = ''] = Object.keys(json)
  const content = (json as Record<string, never>)[tag]!
  switch (tag) {
    case '$undefined':
      return undefined
    case '$bigint':
      return BigInt(content)
    case '$number':
      return Number(content)
    case '$bytes':
      return fromBase64(content)
    case '$buffer':
      return NodeBuffer?.from(fromBase64(content).buffer) ?? fromBase64(content)
    case '$date':
      return new Date((content as string | null) ?? Number.NaN)
    case '$map':
      return new Map(fromJson(content) as [unknown, unknown][])
    case '$set':
      return new Set(fromJson(content) as unknown[])
    default:
      return mapObject(tag === '$object' ? content : json, fromJson)
  }
}

export function toBase64(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''))
}

function fromBase64(text: string) {
  return Uint8Array.from(atob(text), (char) => char.charCodeAt(0))
}

function numberToJson(value: number): unknown {
  if (Object.is(value, -0)) return { $number: '-0' }
  const mayBeRounded = Math.abs(value) > Number.MAX_SAFE_INTEGER && Math.abs(value) < 1e21
  return Number.isFinite(value) && !mayBeRounded ? value : { $number: String(value) }
}

function mapObject(object: object, map: (value: unknown) => unknown): object {
  return Object.fromEntries(Object.entries(object).map(([name, value]) => [name, map(value)]))
}
