import { formatKey } from '../base/format-key.js'
import type { Codec } from './codecs.js'
import type { Increment } from './writes.js'

// The arithmetic of increments. Nodes apply it, and the SDK repeats it when a transaction reads its own increment.

interface StoredInteger {
  readonly codec: Codec
  readonly value: Uint8Array
}

export interface Sum {
  readonly sum: number
  readonly codec: Codec
  /** If the stored value is a bigint, the sum is encoded as one too, so that readers see the same type. */
  readonly isBigint: boolean
}

/** Computes the result of an increment, or returns an error message. */
export function sumOf({ key, by, codec }: Increment, current: StoredInteger | null): Sum | string {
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
function decodeInteger({ codec, value }: StoredInteger): number | null {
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
export function encodeInteger({ sum: value, codec, isBigint }: Sum): Uint8Array {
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
