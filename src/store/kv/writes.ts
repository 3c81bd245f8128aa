import { assertNever } from '../../common/base/assert.js'
import { bytesEqual } from '../../common/base/bytes.js'
import type { Descriptor } from '../../common/base/descriptor.js'
import { formatKey } from '../../common/base/format-key.js'
import type { Key } from '../../common/base/ids.js'
import { META_RANGE, NO_VERSION } from '../../common/base/ids.js'
import { POLICY_KEY } from '../../common/base/keyspace.js'
import { contains } from '../../common/base/span.js'
import type { Codec } from '../../common/protocol/codecs.js'
import type { Condition, FailedCondition } from '../../common/protocol/conditions.js'
import type { Increment, Write, WriteResult, WriteResults } from '../../common/protocol/writes.js'
import type { EntryBatch, LiveRecord } from './entry-batch.js'
import { isCounterKey, SETTINGS_KEY } from './meta.js'
import { deadlineOf, overdueRecords } from './ttl.js'
import type { Outcome, WriteCommand } from './types.js'

/**
 * Applies a client's write command to a range: if every condition holds, all its writes are applied, else none. `batch`
 * provides the current values, and collects the new records of the Raft entry being applied.
 */
export function applyWrite(command: WriteCommand, descriptor: Descriptor, batch: EntryBatch): Outcome {
  if (command.generation !== descriptor.generation || !isWithinRange(command, descriptor)) return { kind: 'rangeMoved' }
  if (
    descriptor.range === META_RANGE &&
    command.writes.some(({ key }) => key !== SETTINGS_KEY && key !== POLICY_KEY) &&
    !setsCounters(command)
  ) {
    return {
      kind: 'invalid',
      reason: 'only the settings and the access policy can be written directly in the meta range',
    }
  }
  if (hasDuplicate(command.writes)) return { kind: 'invalid', reason: 'a batch writes a key twice' }
  if (batch.readsLostKey(command)) return { kind: 'lost' }
  const overdue = overdueRecords(command, batch)
  if (overdue.length > 0) return { kind: 'overdue', records: overdue }
  const failed = failedConditions(command, batch)
  if (failed.length > 0) return { kind: 'conditionFailed', version: command.version, failed }
  // Compute increments before writing anything, because one invalid increment rejects the whole command.
  const sums = new Map<Write, Sum>()
  for (const write of command.writes) {
    if (write.kind !== 'increment') continue
    const sum = sumOf(write, batch.get(write.key))
    if (typeof sum === 'string') return { kind: 'invalid', reason: sum }
    sums.set(write, sum)
  }
  return { kind: 'written', version: command.version, ...write(command, sums, batch) }
}

function isWithinRange(command: WriteCommand, descriptor: Descriptor): boolean {
  for (const { key } of command.writes) if (!contains(descriptor.span, key)) return false
  for (const { key } of command.conditions) if (!contains(descriptor.span, key)) return false
  return true
}

/** A key can be written only once per version, and all writes of a command have the same version. */
function hasDuplicate(writes: readonly { readonly key: Key }[]): boolean {
  return writes.length > 1 && new Set(writes.map(({ key }) => key)).size < writes.length
}

/**
 * Returns the conditions that do not hold, with their keys' current versions. Current values are included if requested,
 * as far as the per-command and per-entry budgets allow.
 */
function failedConditions(command: WriteCommand, batch: EntryBatch): readonly FailedCondition[] {
  const failed: FailedCondition[] = []
  // With a budget of -1, not even an empty value is returned.
  let bytesLeft = command.returnCurrent ? Math.min(batch.returnableBytesMax, batch.returnableBytes) : -1
  for (const condition of command.conditions) {
    const current = batch.get(condition.key)
    if (holds(condition, current)) continue
    const { key } = condition
    if (current === null) {
      failed.push({ key, version: NO_VERSION, value: null, codec: 'bytes' })
      continue
    }
    const fits = current.value.length <= bytesLeft
    if (fits) {
      bytesLeft -= current.value.length
      batch.returnableBytes -= current.value.length
    }
    // Copy the value, so that a reply waiting for a slow client does not retain the larger buffer around it.
    const value = fits ? new Uint8Array(current.value) : null
    failed.push({ key, version: current.version, value, codec: current.codec })
  }
  return failed
}

function holds(condition: Condition, current: LiveRecord | null): boolean {
  switch (condition.kind) {
    case 'version':
      return (current?.version ?? NO_VERSION) === condition.version
    case 'span':
      return false
    case 'absent':
      return current === null
    case 'value':
      return current !== null && current.codec === condition.codec && bytesEqual(current.value, condition.value)
    default:
      return assertNever(condition)
  }
}

function write(command: WriteCommand, sums: ReadonlyMap<Write, Sum>, batch: EntryBatch): WriteResults {
  const results: WriteResult[] = []
  for (const write of command.writes) {
    switch (write.kind) {
      case 'put':
        batch.put(write.key, command.version, write.codec, write.value, deadlineOf(write, command))
        break
      case 'delete':
        results.push(batch.delete(write.key, command.version))
        break
      case 'increment': {
        const sum = sums.get(write)!
        const current = batch.get(write.key)
        const expiresAt = current === null ? deadlineOf(write, command) : current.expiresAt
        batch.put(write.key, command.version, sum.codec, encodeInteger(sum), expiresAt)
        results.push(sum.sum)
        break
      }
      default:
        assertNever(write)
    }
  }
  return { results }
}

interface Sum {
  readonly sum: number
  readonly codec: Codec
  /** If the stored value is a bigint, the sum is encoded as one too, so that readers see the same type. */
  readonly isBigint: boolean
}

/** Computes the result of an increment, or returns an error message. */
function sumOf({ key, by, codec }: Increment, current: LiveRecord | null): Sum | string {
  const before = current === null ? 0 : decodeInteger(current)
  const expected = 'expected an integer from -(2^53 - 1) to 2^53 - 1'
  if (before === null) return `cannot increment the value of ${formatKey(key)}: ${expected}`
  const sum = before + by
  if (!Number.isSafeInteger(sum)) return `cannot increment ${formatKey(key)} from ${before} by ${by}: ${expected}`
  const resultCodec = current?.codec ?? codec
  if (resultCodec === 'bytes') return "codec bytes can't represent an integer"
  return { sum, codec: resultCodec, isBigint: resultCodec === 'msgpack' && BIGINTS.includes(current?.value[0] ?? 0) }
}

/** First bytes of MessagePack's 64-bit integers. The SDK uses them for bigints only. */
const BIGINTS: readonly number[] = [207, 211]
/** An integer in any codec other than MessagePack. A safe integer has at most 16 digits, plus a sign. */
const TEXT = /^-?\d{1,16}$/

/** Returns null if the value is not an integer, or not a safe one. */
function decodeInteger({ codec, value }: LiveRecord): number | null {
  const { buffer, byteOffset, length } = value
  const view = new DataView(buffer, byteOffset, length)
  const text = (): string => (length > 17 ? '' : String.fromCharCode(...value))
  const number = codec === 'msgpack' ? decodeMsgpack(view) : TEXT.test(text()) ? Number(text()) : Number.NaN
  return Number.isSafeInteger(number) ? number : null
}

/** MessagePack's numbers by their first byte: total length, and how to decode them. */
const msgpackNumbers: Readonly<Record<number, readonly [number, (view: DataView) => number]>> = {
  202: [5, (view) => view.getFloat32(1)],
  203: [9, (view) => view.getFloat64(1)],
  204: [2, (view) => view.getUint8(1)],
  205: [3, (view) => view.getUint16(1)],
  206: [5, (view) => view.getUint32(1)],
  207: [9, (view) => Number(view.getBigUint64(1))],
  208: [2, (view) => view.getInt8(1)],
  209: [3, (view) => view.getInt16(1)],
  210: [5, (view) => view.getInt32(1)],
  211: [9, (view) => Number(view.getBigInt64(1))],
}

function decodeMsgpack(view: DataView): number {
  if (view.byteLength === 0) return Number.NaN
  const first = view.getUint8(0)
  // A "fixint", from -32 to 127, is a single byte without a tag.
  if (view.byteLength === 1 && (first < 0x80 || first >= 0xe0)) return view.getInt8(0)
  const [length, read] = msgpackNumbers[first] ?? [0, () => Number.NaN]
  return view.byteLength === length ? read(view) : Number.NaN
}

/**
 * Encodes a sum exactly as the SDK would, because an `ifValue` condition compares bytes. In MessagePack, a bigint is an
 * int64 (0xd3). A number takes the shortest integer format of up to 32 bits, or else a float64 (0xcb).
 */
function encodeInteger({ sum: value, codec, isBigint }: Sum): Uint8Array {
  if (codec !== 'msgpack') return Uint8Array.from(String(value), (digit) => digit.charCodeAt(0))
  const view = new DataView(new ArrayBuffer(9))
  const firstBytes = (length: number): Uint8Array => new Uint8Array(view.buffer, 0, length)
  const setTag = (tag: number): void => view.setUint8(0, tag)
  if (isBigint) {
    setTag(0xd3)
    view.setBigInt64(1, BigInt(value))
    return firstBytes(9)
  }
  if (value >= -0x20 && value < 0x80) {
    view.setInt8(0, value)
    return firstBytes(1)
  }
  if (value >= -(2 ** 31) && value < 2 ** 32) {
    // A negative number needs one more bit for its sign, hence the doubling. The tags for 1, 2 and 4 bytes are
    // consecutive, starting at 0xd0 for signed and at 0xcc for unsigned integers.
    const size = value < 0 ? sizeOf(-(value + 1) * 2) : sizeOf(value)
    setTag((value < 0 ? 0xd0 : 0xcc) + Math.log2(size))
    if (size === 1) view.setUint8(1, value)
    else if (size === 2) view.setUint16(1, value)
    else view.setUint32(1, value)
    return firstBytes(1 + size)
  }
  setTag(0xcb)
  view.setFloat64(1, value)
  return firstBytes(9)
}

function sizeOf(value: number): 1 | 2 | 4 {
  return value < 2 ** 8 ? 1 : value < 2 ** 16 ? 2 : 4
}

/**
 * Whether this is the internal command that resets the id counters after the meta range lost its quorum and was
 * recovered. It has no `origin`, that is, no client session.
 */
function setsCounters({ origin, writes }: WriteCommand): boolean {
  return origin === null && writes.every(({ key }) => isCounterKey(key))
}
