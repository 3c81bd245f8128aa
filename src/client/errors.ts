import { type ErrorCode, errorCatalogue, HoldfastError } from '../common/base/errors.js'
import { formatKey } from '../common/base/format-key.js'
import type { Key, RangeId } from '../common/base/ids.js'
import type { FailedCondition } from '../common/protocol/conditions.js'
import type { ReplyError } from '../common/protocol/requests.js'

/**
 * CONDITION_FAILED as the node returned it, with stored keys and encoded values. The SDK converts it into a
 * ConditionFailedError.
 */
export class RawConditionError extends HoldfastError {
  override readonly name = 'RawConditionError'
  readonly failed: readonly FailedCondition[]

  constructor(message: string, failed: readonly FailedCondition[]) {
    super('CONDITION_FAILED', message)
    this.failed = failed
  }
}

/** Converts an error reply. A failed read never changed anything, whatever its code. */
export function errorOf(rejection: ReplyError, call: { readonly mutation: boolean }): HoldfastError {
  const { code, message, retryAfterMs } = rejection
  if (code === 'CONDITION_FAILED') return new RawConditionError(message, rejection.failed)
  return new HoldfastError(code, message, {
    ...(retryAfterMs === null ? {} : { retryAfterMs }),
    ...(call.mutation ? {} : { mayHaveBeenApplied: false }),
  })
}

/** Ends one attempt of a transaction. `key` is where it has met another writer. */
export class ConflictError extends HoldfastError {
  readonly key: Key

  constructor(key: Key, message: string) {
    super('CONFLICT', message)
    this.key = key
  }
}

/** The conflict of a transaction whose read of a key, or of `what` begins there, has become stale. */
export function conflictOn(key: Key, what = formatKey(key)): ConflictError {
  return new ConflictError(key, `${what} changed after the transaction read it`)
}

export function unknownRange(range: RangeId): HoldfastError {
  return new HoldfastError('NOT_FOUND', `there is no range ${range}`)
}

/** The error for a range that no responding node knows, but that may exist. `nodes` describes each connection. */
export function rangeUnreachable(range: RangeId, nodes: string): HoldfastError {
  return new HoldfastError('UNAVAILABLE', `no node that answers knows range ${range}: ${nodes}`)
}

/** The state of a call at the moment it fails. */
export interface CallProgress {
  /** Whether the call has effects: a write, a split, a transfer of leadership. */
  readonly mutation: boolean
  /** Attempts without a definite answer: each of them may have been executed, or may still be. */
  readonly unanswered: number
}

/**
 * Returns the error that the caller sees when a call ends with `error`.
 *
 * An error reply describes only one attempt. If an earlier attempt of a mutation was never answered, it may have been
 * executed, so the result is OUTCOME_UNKNOWN. CONDITION_FAILED is the exception: ranges deduplicate retries, so if an
 * earlier attempt had succeeded, this one would have reported that success.
 */
export function finalError(progress: CallProgress, error: HoldfastError): HoldfastError {
  if (!progress.mutation || progress.unanswered === 0 || error.code === 'CONDITION_FAILED') return error
  if (error.mayHaveBeenApplied) return error
  return new HoldfastError(
    'OUTCOME_UNKNOWN',
    `may have been applied: an earlier attempt was not answered; then: ${error.message}`,
    {
      cause: error,
    },
  )
}

/** Whether the code guarantees that this attempt was not, and will not be, executed. */
export function isDefinite(code: ErrorCode): boolean {
  return errorCatalogue[code].mayHaveBeenApplied === 'no'
}

/**
 * Whether the SDK retries after this error. OUTCOME_UNKNOWN is safe to retry, because the retry has the same sequence
 * number: a range that has executed the write returns the original outcome.
 */
export function isRetried(code: ErrorCode): boolean {
  return errorCatalogue[code].retry === 'sdk' || code === 'OUTCOME_UNKNOWN'
}

/** A reply of the wrong kind. */
export function unexpectedReply(answer: { readonly kind: string }, expected: string): HoldfastError {
  return new HoldfastError('INTERNAL', `a node answered with ${answer.kind}, expected ${expected}`)
}

export function cancelled(signal: AbortSignal): HoldfastError {
  return new HoldfastError('CANCELLED', 'the caller cancelled the call', { cause: signal.reason })
}
