// A value may be far larger than its memory, because it can refer to one string many times. So its size is counted
// before it is encoded, and the count ends at the limit.
import { Buffer } from 'node:buffer'
import { brandClass } from '../../common/base/brand.js'
import { HoldfastError } from '../../common/base/errors.js'
import { limits } from '../../common/base/limits.js'
import type { Condition } from '../../common/protocol/conditions.js'
import type { Write } from '../../common/protocol/writes.js'

/** Bounds the encodings that have no limit of their own, such as that of a copy. */
export const ENCODED_BYTES_MAX = 1024 ** 3
/** For a shorter text, counting the bytes takes too long for what it can add. */
const EXACT_LENGTH_MIN = 64

/** A value exceeds the `bytesMax` of its encoding. Callers catch this, to name the value and give their own advice. */
export class ValueTooLargeError extends HoldfastError {
  /** The size, or as much of it as was counted. */
  readonly bytes: number
  /** The size for a message: `70 bytes`, or `70 bytes or more`. */
  readonly size: string

  constructor({ bytes, bytesMax, isExact }: { bytes: number; bytesMax: number; isExact: boolean }) {
    const size = `${bytes} bytes${isExact ? '' : ' or more'}`
    super('TOO_LARGE', `the value has ${size}, expected at most ${bytesMax}`)
    this.bytes = bytes
    this.size = size
  }
}
brandClass(ValueTooLargeError, 'ValueTooLargeError')

/** A lower bound of a text's size as UTF-8. A text that is longer than `bytesMax` is not read. */
export function leastBytesOf(text: string, bytesMax: number): number {
  return text.length < EXACT_LENGTH_MIN || text.length > bytesMax ? text.length : Buffer.byteLength(text)
}

/** Adds up the values of one batch as they are encoded, so that it is refused before all of them are in memory. */
export class ValueBudget {
  readonly #what: string
  #bytes = 0

  constructor(what: string) {
    this.#what = what
  }

  /**
   * Returns the operations.
   * @throws HoldfastError `TOO_LARGE`, and then counts none of them.
   */
  add<Operation extends Condition | Write>(operations: readonly Operation[]): readonly Operation[] {
    const bytes = operations.reduce((sum, each) => sum + valueBytesOf(each), this.#bytes)
    if (bytes > limits.batchBytesMax) {
      const problem = `the values in ${this.#what} have ${bytes} bytes or more, expected at most ${limits.batchBytesMax}`
      throw new HoldfastError('TOO_LARGE', `${problem}; divide it into several`)
    }
    this.#bytes = bytes
    return operations
  }
}

function valueBytesOf(operation: Condition | Write): number {
  return 'value' in operation ? operation.value.length : 0
}
