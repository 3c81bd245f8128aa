import { assertNever } from '../../common/base/assert.js'
import type { Outcome } from './types.js'

// An outcome is the result of applying one command. Each range keeps recent outcomes in its session table, so that a
// retried request gets its original result instead of being executed twice.

/** The outcomes that the session table stores, and returns when the same request is retried. */
export type RecordedOutcome = Extract<
  Outcome,
  { kind: 'written' | 'conditionFailed' | 'split' | 'done' | 'allocated' | 'overtaken' }
>

/**
 * Strips the current values from a failed condition before its outcome is stored. Outcomes are retained for minutes, so
 * the large values of a few hot keys could take gigabytes. A retry gets only the versions.
 */
export function withoutValues(outcome: RecordedOutcome): RecordedOutcome {
  if (outcome.kind !== 'conditionFailed' || outcome.failed.every(({ value }) => value === null)) return outcome
  return { ...outcome, failed: outcome.failed.map((each) => ({ ...each, value: null })) }
}

/** Rejections are not recorded: nothing was executed, so the same request may succeed later or in another range. */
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
    case 'overdue':
    case 'pushed':
    case 'locked':
    case 'tooLate':
    case 'partsMerged':
    case 'tooManyTransactions':
    case 'retryLater':
    case 'lost':
    case 'invalid':
      return false
    default:
      return assertNever(outcome)
  }
}
