import { isHeldByOldLock } from '../../common/protocol/changes.js'
import type { ReplyError } from '../../common/protocol/requests.js'
import { isDefinite, isRetried } from '../errors.js'
import type { Attempt } from './call.js'

/** How to proceed after an error reply. */
export type RetryDecision =
  /** End the call with this error. */
  | { readonly kind: 'fail' }
  /**
   * The range has expired this session's deduplication state, but no attempt was executed, so it is safe to retry under
   * a new sequence number.
   */
  | { readonly kind: 'newSequence' }
  /** A newer attempt is in flight: wait for its reply. */
  | { readonly kind: 'wait' }
  /** The write arrived before an earlier write to one of its keys. Send it again after that write. */
  | { readonly kind: 'reorder' }
  /** Retry immediately, because the reply says where to go. */
  | { readonly kind: 'redirect' }
  | { readonly kind: 'backoff'; readonly atLeastMs: number }

/**
 * Decides how to handle an error reply. If the error is definite (it proves that this attempt was not executed), the
 * attempt stops counting as unanswered. `hasLeaderHint` returns whether the reply names another, usable node as the
 * leader.
 */
export function decideRetry(attempt: Attempt, rejection: ReplyError, hasLeaderHint: () => boolean): RetryDecision {
  const { call } = attempt
  const { code } = rejection
  if (isDefinite(code)) call.unanswered--
  if (code === 'CONFLICT' && call.body.kind === 'write' && call.body.transaction !== undefined)
    return afterConflict(attempt)
  // The sequence number is part of the transaction id, so only the coordinator may retry with a new one.
  if (code === 'SESSION_EXPIRED' && call.stepOf !== null) return { kind: 'fail' }
  // If an attempt is unanswered, it may have been executed, and a new sequence number could apply the write twice.
  if (code === 'SESSION_EXPIRED') return { kind: call.mutation && call.unanswered === 0 ? 'newSequence' : 'fail' }
  // Each attempt at a leadership transfer blocks the range's writes for a while, so leave retrying to the caller.
  if (code === 'OUTCOME_UNKNOWN' && call.body.kind === 'transfer') return { kind: 'fail' }
  if (call.body.kind === 'changes' && call.body.isShared && isHeldByOldLock(rejection)) return { kind: 'fail' }
  if (!isRetried(code)) return { kind: 'fail' }
  if (attempt !== call.current) return { kind: 'wait' }
  if (code === 'OUT_OF_ORDER') return { kind: 'reorder' }
  if (code === 'RANGE_MOVED' || (code === 'NOT_LEADER' && hasLeaderHint())) return { kind: 'redirect' }
  return { kind: 'backoff', atLeastMs: rejection.retryAfterMs ?? 0 }
}

/** CONFLICT is a range's final decision about a sequence number, so it also answers all other attempts. */
function afterConflict(attempt: Attempt): RetryDecision {
  const { call } = attempt
  call.unanswered = 0
  call.inFlight = []
  call.current = attempt
  // A call with a coordinator has fenced itself, in order to start over as a two-phase commit.
  return { kind: call.coordinator === null ? 'fail' : 'newSequence' }
}

/** Whether another node may succeed, so that this one is avoided in the next attempt. */
export function shouldAvoidNode({ code }: ReplyError): boolean {
  return code === 'NOT_LEADER' || code === 'RANGE_MOVED' || code === 'UNAVAILABLE'
}
