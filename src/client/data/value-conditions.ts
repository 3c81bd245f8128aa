// A range compares a value condition with the stored codec and bytes, because it never decodes a value. So a condition
// can fail on a value that looks right to the caller, who would then retry for ever. This file explains such failures.
import { isDeepStrictEqual } from 'node:util'
import { bytesEqual, isBytes } from '../../common/base/bytes.js'
import { formatKey } from '../../common/base/format-key.js'
import { NO_VERSION } from '../../common/base/ids.js'
import type { Condition, FailedCondition } from '../../common/protocol/conditions.js'
import { RawConditionError } from '../errors.js'
import { decodeOrBytes } from './entries.js'

type ValueCondition = Extract<Condition, { kind: 'value' }>

const ADVICE = 'A condition on a value also compares its encoding, so read the entry, and use ifVersion'

/** Whether a write should ask for the current values, so that `explainEncodings` can compare them. */
export function comparesValues(conditions: readonly Condition[]): boolean {
  return conditions.some(isValueCondition)
}

/** Returns the error with advice in its message, if a value condition has failed because of an encoding. */
export function explainEncodings(error: RawConditionError, conditions: readonly Condition[]): RawConditionError {
  const existing = error.failed.filter(({ version }) => version !== NO_VERSION)
  const currentByKey = new Map(existing.map((current) => [current.key, current]))
  for (const expected of conditions.filter(isValueCondition)) {
    const current = currentByKey.get(expected.key)
    const difference = current === undefined ? null : describeDifference(expected, current)
    if (difference === null) continue
    return new RawConditionError(`${error.message}. ${formatKey(expected.key)} ${difference}. ${ADVICE}`, error.failed)
  }
  return error
}

/** Removes the current values, for a caller that has not asked for them. */
export function withoutCurrentValues({ message, failed }: RawConditionError): RawConditionError {
  return new RawConditionError(
    message,
    failed.map((current) => ({ ...current, value: null })),
  )
}

function isValueCondition(condition: Condition): condition is ValueCondition {
  return condition.kind === 'value'
}

/** Returns null if the values really differ, or if it is another condition on the key that has failed. */
function describeDifference(expected: ValueCondition, { codec, value }: FailedCondition): string | null {
  const hasSameCodec = codec === expected.codec
  const codecs = `it is stored as ${codec}, and the condition has ${expected.codec}`
  // The reply to a retried request has no values, but it does have the codecs.
  if (value === null) return hasSameCodec ? null : `has another encoding: ${codecs}`
  const hasSameBytes = bytesEqual(value, expected.value)
  if (hasSameCodec && hasSameBytes) return null
  if (areEqual(decodeOrBytes({ codec, value }).value, decodeOrBytes(expected).value)) {
    const how = hasSameCodec ? `both are ${codec}, but their bytes differ, as with another order of properties` : codecs
    return `has the expected value, and only its encoding differs: ${how}`
  }
  // Equal bytes do not mean equal values: the byte 0x31 is 1 in JSON, and 49 in msgpack.
  return hasSameBytes ? `has the expected bytes, but another encoding: ${codecs}` : null
}

/** A Buffer equals a Uint8Array with the same content, because the codec `bytes` does not tell them apart. */
function areEqual(a: unknown, b: unknown): boolean {
  return isBytes(a) && isBytes(b) ? bytesEqual(a, b) : isDeepStrictEqual(a, b)
}
