import type { Principal } from '../../access/principal.js'
import { HoldfastError } from '../../base/errors.js'
import type { Version } from '../../base/ids.js'
import { limits } from '../../base/limits.js'
import { type Codec, codecNumber, codecOf } from '../../protocol/codecs.js'
import { type Reader, WireError } from '../../protocol/wire/reader.js'
import { bytes, fixed64, varint, type Writer } from '../../protocol/wire/writer.js'

/** Shared by the calls of the services KeyValue and Admin in holdfast/v1/holdfast.proto. */

export type Namespace = 'raw' | 'tuple'

export interface CallContext {
  readonly principal: Principal
  /** Remaining time in milliseconds; limits.defaultTimeoutMs if the caller has set no deadline. */
  readonly timeout: number
  /** Aborted when the caller has disconnected. */
  readonly signal: AbortSignal
  /**
   * Call this with the size in bytes of each part of a result as it arrives.
   *
   * @throws HoldfastError TOO_LARGE if the result fits into no message, OVERLOADED if the node has no room for it.
   */
  hold(bytes: number): void
}

/** Tells how a change has ended: OK, or an error code. */
export function audited<Result>(change: Promise<Result>, tell: (outcome: string) => void): Promise<Result> {
  change.then(
    () => tell('OK'),
    (error: unknown) => tell(error instanceof HoldfastError ? error.code : 'INTERNAL'),
  )
  return change
}

/** The encoding of a unary call, and the checks before it is passed to the node. */
export interface UnaryCall<Asked, Result> {
  decode(frame: Uint8Array): Asked
  /** Checks sizes and shape. Throws a HoldfastError that names the value and what was expected. */
  check?(asked: Asked): void
  write(writer: Writer, result: Result): void
}

/** Keys as the user sees them, without the key space; never empty. */
export interface KeyAsked {
  readonly namespace: Namespace
  readonly key: Uint8Array
}

export interface Entry {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly codec: Codec
  readonly version: Version
}

/** A condition on the key that the call writes. */
export type If =
  | { readonly kind: 'version'; readonly version: Version }
  | { readonly kind: 'absent' }
  | { readonly kind: 'value'; readonly value: Uint8Array; readonly codec: Codec }

/** The key space and the key together must fit into limits.keyBytesMax; users see only the key. */
export const USER_KEY_BYTES_MAX = limits.keyBytesMax - 4

export const EMPTY: Uint8Array = new Uint8Array(0)

const ENTRY = { key: bytes(1), value: bytes(2), codec: varint(3), version: fixed64(4) }
const IF = { version: fixed64(1), absent: varint(2), value: bytes(3) }
const VALUE = { value: bytes(1), codec: varint(2) }

export function namespaceOf(number: number): Namespace {
  if (number > 1) throw new WireError(`namespace ${number} is not known, expected 0 (raw) or 1 (tuple)`)
  return number === 0 ? 'raw' : 'tuple'
}

export function readIf(reader: Reader): If {
  const outer = reader.enter()
  let condition: If | null = null
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === IF.version) condition = { kind: 'version', version: reader.fixed() as Version }
    else if (tag === IF.absent) {
      if (!reader.flag()) throw new WireError('a condition says `absent: false`, expected true or another kind')
      condition = { kind: 'absent' }
    } else if (tag === IF.value) condition = { kind: 'value', ...readValue(reader) }
    else reader.skip()
  }
  reader.leave(outer)
  // Treating this as "no condition" would make the write overwrite any value.
  if (condition === null)
    throw new WireError('the kind of a condition is missing or not known: leave `if` out for none')
  return condition
}

function readValue(reader: Reader): { value: Uint8Array; codec: Codec } {
  const outer = reader.enter()
  let value = EMPTY
  let codec = 0
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === VALUE.value) value = reader.copy()
    else if (tag === VALUE.codec) codec = reader.uint()
    else reader.skip()
  }
  reader.leave(outer)
  return { value, codec: codecOf(codec) }
}

export function writeEntry(writer: Writer, tag: number, entry: Entry): void {
  writer.open(tag, entry.key.length + entry.value.length + 20)
  writer.bytes(ENTRY.key, entry.key)
  writer.bytes(ENTRY.value, entry.value)
  writer.uint(ENTRY.codec, codecNumber(entry.codec))
  writer.fixed(ENTRY.version, entry.version)
  writer.close()
}

export function checkKey({ key }: { readonly key: Uint8Array }): void {
  if (key.length === 0) throw new HoldfastError('INVALID_ARGUMENT', 'the key is empty, expected at least one byte')
  checkSize('the key', key.length, USER_KEY_BYTES_MAX)
}

/** Returns the size of the value in the condition. */
export function checkIf(condition: If | null): number {
  if (condition === null || condition.kind !== 'value') return 0
  checkSize('the value of a condition', condition.value.length, limits.valueBytesMax)
  return condition.value.length
}

export function checkCount(what: string, count: number): void {
  if (count === 0) throw new HoldfastError('INVALID_ARGUMENT', `there are no ${what}, expected 1 or more`)
  if (count > limits.batchOperationsMax) {
    throw new HoldfastError('TOO_LARGE', `there are ${count} ${what}, expected at most ${limits.batchOperationsMax}`)
  }
}

export function checkSize(what: string, size: number, bytesMax: number): void {
  if (size > bytesMax) throw new HoldfastError('TOO_LARGE', `${what} has ${size} bytes, expected at most ${bytesMax}`)
}
