import type { ReplyError } from '../../common/protocol/requests.js'
import { isDefinite, isRetried } from '../errors.js'
import type { Send } from './call.js'

/** How to proceed after an error reply. */
export type Reaction =
  /** End the call with this error. */
  | { readonly kind: 'fail' }
  /** No attempt was executed: retry with a new sequence. */
  | { readonly kind: 'restamp' }
  /** A newer attempt is in flight: wait for its reply. */
  | { readonly kind: 'wait' }
  /** Send it again after the earlier writes of its keys. */
  | { readonly kind: 'follow' }
  /** Retry at once, because the reply says where to go. */
  | { readonly kind: 'again' }
  | { readonly kind: 'pause'; readonly atLeastMs: number }

/**
 * `namesLeader`: whether the reply names another node as leader, and that node is usable. Counts the attempt as
 * answered.
 */
export function react(send: Send, refusal: ReplyError, namesLeader: () => boolean): Reaction {
  const { call } = send
  const { code } = refusal
  if (isDefinite(code)) call.unanswered--
  if (code === 'SESSION_EXPIRED') return { kind: call.mutation && call.unanswered === 0 ? 'restamp' : 'fail' }
  // A transfer blocks writes for a while, so only the caller should decide on another attempt.
  if (code === 'OUTCOME_UNKNOWN' && call.body.kind === 'transfer') return { kind: 'fail' }
  if (!isRetried(code)) return { kind: 'fail' }
  if (send !== call.current) return { kind: 'wait' }
  if (code === 'OUT_OF_ORDER') return { kind: 'follow' }
  if (code === 'RANGE_MOVED' || (code === 'NOT_LEADER' && namesLeader())) return { kind: 'again' }
  return { kind: 'pause', atLeastMs: refusal.retryAfterMs ?? 0 }
}

/** Whether another node may succeed, so that this one is avoided in the next attempt. */
export function blames({ code }: ReplyError): boolean {
  return code === 'NOT_LEADER' || code === 'RANGE_MOVED' || code === 'UNAVAILABLE'
}
