/**
 * A shorter `retentionHold` counts from its deploy, so that a typo or a rollback does not delete a consumer's backlog at
 * once. The earlier hold stays in force until the new one has passed.
 */
import type { EntityTypeRow } from '../entity/rows.js'

/** The part of a consumer's registration that says how long its source keeps commits for it. */
interface Hold extends Pick<EntityTypeRow, 'retentionHoldMs'> {
  /** A longer hold that `retentionHoldMs` has replaced, and until when it stays in force. */
  readonly earlierHold?: { readonly ms: number | null; readonly untilMs: number }
}

/** Returns the hold that is in force at a cluster time. It is infinite for `'forever'`. */
export function holdMsAt({ retentionHoldMs, earlierHold }: Hold, nowMs: number): number {
  const ms = earlierHold !== undefined && nowMs < earlierHold.untilMs ? earlierHold.ms : retentionHoldMs
  return ms ?? Number.POSITIVE_INFINITY
}

/** Returns what a consumer's registration must keep of its `stored` hold, when it gets that of `next`. */
export function earlierHoldOf(stored: Hold, next: Hold, nowMs: number): Pick<Hold, 'earlierHold'> {
  const ms = holdMsAt(stored, nowMs)
  const nextMs = holdMsAt(next, nowMs)
  return nextMs < ms ? { earlierHold: { ms: Number.isFinite(ms) ? ms : null, untilMs: nowMs + nextMs } } : {}
}
