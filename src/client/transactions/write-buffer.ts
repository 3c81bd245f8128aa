import { invalidArgument } from '../../common/base/arguments.js'
import { DURATION_MS_MAX } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import { type Key, NO_VERSION } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import { chargedBytes, describeExcess } from '../../common/protocol/batch-size.js'
import { encodeInteger, sumOf } from '../../common/protocol/integers.js'
import type { Row } from '../../common/protocol/rows.js'
import { type Increment, ttlOf, type ValueWrite, writeKind } from '../../common/protocol/writes.js'

type Value = Pick<Row, 'codec' | 'value'>

/** The writes of one attempt of a transaction, combined into at most one per key. */
export class WriteBuffer {
  readonly #limits: Limits
  readonly #writes = new Map<Key, ValueWrite>()
  /** When the TTL of a key's write begins, if the transaction has read its deadline. Otherwise it begins at the commit. */
  readonly #ttlStartsMs = new Map<Key, number>()
  #bytes = 0

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /** The writes, in the order in which their keys were first written. */
  get all(): ValueWrite[] {
    return Array.from(this.#writes.values(), (write) => withDeadline(write, this.#ttlStartsMs.get(write.key)))
  }

  /** Returns a buffered write with the deadline that it will be committed with. Its TTL begins now, unless it has begun. */
  fixDeadline(write: ValueWrite, nowMs: number): ValueWrite {
    return expires(write) ? withDeadline(write, this.#ttlStartsMs.getOrInsert(write.key, nowMs)) : write
  }

  get(key: Key): ValueWrite | undefined {
    return this.#writes.get(key)
  }

  /** Adds writes of distinct keys: all of them, or none if it throws. */
  add(writes: readonly ValueWrite[]): void {
    const limits = this.#limits
    const combined = writes.map((write) => combine(this.get(write.key), write))
    const count = this.#writes.size + writes.filter(({ key }) => !this.#writes.has(key)).length
    const bytes = combined.reduce((sum, write) => sum + bytesOf(write) - bytesOf(this.get(write.key)), this.#bytes)
    if (chargedBytes({ count, bytes }, limits) > limits.batchBytesMax) {
      const excess = describeExcess({ count, bytes }, limits)
      throw new HoldfastError('TOO_LARGE', `a transaction writes ${count} keys with ${excess}; divide it into several`)
    }
    for (const write of combined) this.#writes.set(write.key, write)
    // An increment keeps the TTL of an earlier write, and any other write replaces it.
    for (const { kind, key } of writes) if (kind !== 'increment') this.#ttlStartsMs.delete(key)
    this.#bytes = bytes
  }
}

/** Returns the row that a transaction sees for a key: the stored one, changed by its own write if there is one. */
export function rowAfter(write: ValueWrite | undefined, stored: Row | null): Row | null {
  if (write === undefined) return stored && { ...stored, value: unshared(stored.value) }
  if (write.kind === 'delete') return null
  const { codec, value } = write.kind === 'put' ? write : incremented(write, stored)
  // An increment sets a deadline only if it creates the key.
  const { expiresAt } = write.kind === 'increment' ? (stored ?? write) : write
  return { key: write.key, version: NO_VERSION, codec, value: unshared(value), expiresAt }
}

export function expires(write: ValueWrite | undefined): boolean {
  return write !== undefined && ttlOf(write) !== undefined
}

function withDeadline(write: ValueWrite, startMs: number | undefined): ValueWrite {
  if (startMs === undefined || write.kind === 'delete' || !expires(write)) return write
  // A node would move a Date that is too far ahead to the same limit.
  const expiresAt = Math.min(write.expiresAt ?? startMs + write.ttlMs!, startMs + DURATION_MS_MAX)
  return { ...write, ttlMs: undefined, expiresAt }
}

/** Decoding hands bytes that fill their buffer to the caller, who may change them. It copies all others. */
function unshared(bytes: Uint8Array): Uint8Array {
  return bytes.buffer.byteLength === bytes.length ? new Uint8Array(bytes) : bytes
}

/** Returns one write with the effect of both. */
function combine(earlier: ValueWrite | undefined, later: ValueWrite): ValueWrite {
  if (earlier === undefined || later.kind !== 'increment') return later
  if (earlier.kind === 'put') return { ...earlier, ...incremented(later, earlier) }
  if (earlier.kind === 'delete') return { ...later, kind: 'put', ...incremented(later, null) }
  const by = earlier.by + later.by
  if (Number.isSafeInteger(by)) return { ...earlier, by }
  throw invalidArgument(`the sum of the increments of ${formatKey(later.key)}`, by, 'a magnitude below 2^53')
}

function incremented(increment: Increment, current: Value | null): Value {
  const sum = sumOf(increment, current)
  if (typeof sum === 'string') throw new HoldfastError('INVALID_ARGUMENT', sum)
  return { codec: sum.codec, value: encodeInteger(sum) }
}

function bytesOf(write: ValueWrite | undefined): number {
  return write === undefined ? 0 : write.key.length + writeKind(write).bytesOf(write)
}
