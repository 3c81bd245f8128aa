import { assertNever } from '../../common/base/assert.js'
import type { Outcome } from './types.js'

/** Outcomes that are kept, and returned to a retry of the same request. */
export type RecordedOutcome = Exclude<
  Outcome,
  { kind: 'outOfOrder' | 'rangeMoved' | 'sessionExpired' | 'retryLater' | 'lost' | 'invalid' }
>

/**
 * The outcome as kept in session tables, journals and snapshots: without the values that a failed condition returns.
 * Kept for minutes, large values of a few hot keys would take gigabytes. A retry gets the versions only.
 */
export function withoutValues(outcome: RecordedOutcome): RecordedOutcome {
  if (outcome.kind !== 'conditionFailed' || outcome.failed.every(({ value }) => value === null)) return outcome
  return { ...outcome, failed: outcome.failed.map((each) => ({ ...each, value: null })) }
}

/** Refusals are not remembered: nothing was executed, so the same request may succeed later or in another range. */
export function isRecordable(outcome: Outcome): outcome is RecordedOutcome {
  switch (outcome.kind) {
    case 'written':
    case 'conditionFailed':
    case 'split':
    case 'done':
    case 'allocated':
    case 'overtaken':
      return true
    case 'outOfOrder':
    case 'rangeMoved':
    case 'sessionExpired':
    case 'retryLater':
    case 'lost':
    case 'invalid':
      return false
    default:
      return assertNever(outcome)
  }
}
