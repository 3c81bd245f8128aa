import { limits } from '../../../common/base/limits.js'
import { operationsMax } from '../../../common/protocol/batch-size.js'
import { invalid, tooLarge } from '../../../common/protocol/checks.js'
import type * as proto from '../../../common/protocol/generated/holdfast.js'
import type { RequestOf } from '../../../common/protocol/wire/runtime.js'

/** limits.keyBytesMax includes the four bytes of the keyspace, which callers do not see. */
const USER_KEY_BYTES_MAX = limits.keyBytesMax - 4
/**
 * Limits the split keys of `init`. The list of a new cluster's ranges must fit into one message, and contains each
 * split key twice: as the end of one range and the start of the next.
 */
const SPLIT_KEYS_BYTES_MAX = 2 * 1024 * 1024

type Methods = typeof proto.KeyValue & typeof proto.Admin

/**
 * Checks decoded KeyValue and Admin requests against the size limits, by method name. Each check throws a HoldfastError,
 * TOO_LARGE or INVALID_ARGUMENT, that names the value and the limit.
 */
export const requestChecks = {
  get: checkKey,
  getMany({ keys }) {
    checkCount('keys', keys.length)
    for (const key of keys) checkKey({ key })
  },
  put(request) {
    checkKey(request)
    checkSize('the value', request.value.length, limits.valueBytesMax)
    checkCondition(request)
  },
  delete(request) {
    checkKey(request)
    checkCondition(request)
  },
  increment: checkKey,
  expire(request) {
    checkKey(request)
    checkCondition(request)
  },
  batch({ operations }) {
    // Each key may have a check and a write. The exact limit depends on their sizes, and is checked when they are sent.
    checkCount('operations', operations.length, 2 * operationsMax(limits))
    let bytes = 0
    for (const operation of operations) {
      bytes += checkKey(operation)
      if (operation.kind === 'put') bytes += checkSize('a value', operation.value.length, limits.valueBytesMax)
      if (operation.kind === 'check') bytes += checkCondition(operation)
    }
    checkSize('the batch', bytes, limits.batchBytesMax)
  },
  scan({ start, end, limit }) {
    checkBounds({ start, end })
    if (end !== null && Buffer.compare(start, end) > 0) {
      invalid(`the span is reversed: start ${toHex(start)} is after end ${toHex(end)}`)
    }
    if (limit > limits.scanRowsMax) invalid(`limit is ${limit}, expected at most ${limits.scanRowsMax}`)
  },
  watch: checkBounds,
  init({ replicas, splitAt }) {
    if (replicas === 0) invalid('replicas is 0, expected 1 or more')
    if (splitAt.length > 0) checkCount('split keys', splitAt.length)
    let bytes = 0
    for (const key of splitAt) bytes += checkSize('a split key', key.length, limits.keyBytesMax)
    checkSize('the list of split keys', bytes, SPLIT_KEYS_BYTES_MAX)
  },
  split: checkKey,
} satisfies { [Name in keyof Methods]?: (request: RequestOf<Methods[Name]>) => void }

/** Returns `bytes`, so that callers can add up the sizes that they check. */
function checkSize(what: string, bytes: number, bytesMax: number): number {
  return bytes <= bytesMax ? bytes : tooLarge(`${what} has ${bytes} bytes, expected at most ${bytesMax}`)
}

function checkKey({ key }: { key: Uint8Array }): number {
  if (key.length === 0) invalid('the key is empty, expected at least one byte')
  return checkSize('the key', key.length, USER_KEY_BYTES_MAX)
}

function checkCondition({ condition }: { condition: proto.Condition | null }): number {
  if (condition?.kind !== 'value') return 0
  return checkSize('the value of a condition', condition.value.length, limits.valueBytesMax)
}

/** A bound may be one byte longer than a key, because the next page can start right after the longest key. */
function checkBounds({ start, end }: { start: Uint8Array; end: Uint8Array | null }): void {
  checkSize('start', start.length, USER_KEY_BYTES_MAX + 1)
  checkSize('end', end?.length ?? 0, USER_KEY_BYTES_MAX + 1)
}

function checkCount(what: string, count: number, countMax = limits.batchOperationsMax): void {
  if (count === 0) invalid(`there are no ${what}, expected 1 or more`)
  if (count > countMax) tooLarge(`there are ${count} ${what}, expected at most ${countMax}`)
}

function toHex(key: Uint8Array): string {
  return `0x${Buffer.from(key.subarray(0, 32)).toString('hex')}`
}
