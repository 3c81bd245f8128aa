import { assertNever } from '../../../common/base/assert.js'
import type { ErrorCode } from '../../../common/base/errors.js'
import { formatKey } from '../../../common/base/format-key.js'
import type { Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import type { FailedCondition } from '../../../common/protocol/conditions.js'
import type { Reply, ReplyError } from '../../../common/protocol/requests.js'
import type { Route } from '../../../common/protocol/routes.js'
import { ONE_PART_PER_RANGE } from '../../kv/transactions/two-phase.js'
import type { Outcome } from '../../kv/types.js'

// Builds the replies and errors that the store sends to clients.

/**
 * The result of a proposed command: the state machine's outcome if it was applied here, or else an error, such as a
 * loss of leadership.
 */
export type ProposalResult = Outcome | { readonly kind: 'failed'; readonly error: ReplyError }

export function failure(
  code: ErrorCode,
  message: string,
  more: { retryAfterMs?: number; routes?: readonly Route[] } = {},
): ReplyError {
  return { code, message, retryAfterMs: more.retryAfterMs ?? null, routes: more.routes ?? [], failed: [] }
}

/** Time after which a client should retry after OVERLOADED. */
const RETRY_AFTER_MS = 20

export function overloaded(message: string): ReplyError {
  return failure('OVERLOADED', message, { retryAfterMs: RETRY_AFTER_MS })
}

export const EXPIRY_PENDING = failure('UNAVAILABLE', 'a key has expired, but could not be deleted yet')

export function failed(error: ReplyError): ProposalResult {
  return { kind: 'failed', error }
}

export function errorReply(id: number, error: ReplyError, version: Version = NO_VERSION): Reply {
  return { kind: 'error', id, version, error }
}

/** Describes the key's actual version. The CLI and clients in other languages see it only in the error message. */
function describeCurrentVersion({ key, version }: FailedCondition): string {
  return version === NO_VERSION ? `${formatKey(key)} is absent` : `${formatKey(key)} has version ${version}`
}

/** Converts a proposal's result to a client reply. `movedRoutes` is called only if the client's route may be outdated. */
export function outcomeReply(id: number, result: ProposalResult, movedRoutes: () => readonly Route[]): Reply {
  switch (result.kind) {
    case 'written':
      if (result.before !== undefined) return { ...result, id }
      return { kind: 'written', id, version: result.version, results: result.results }
    case 'split':
      return { kind: 'split', id, version: result.version, child: result.child }
    case 'done':
    case 'allocated':
      return { kind: 'written', id, version: result.version, results: [] }
    case 'conditionFailed': {
      const { failed, version } = result
      const error = failure(
        'CONDITION_FAILED',
        `a condition did not hold, nothing was written: ${describeCurrentVersion(failed[0]!)}`,
      )
      return errorReply(id, { ...error, failed }, version)
    }
    case 'rangeMoved':
      return errorReply(
        id,
        failure(
          'RANGE_MOVED',
          'the range was split or merged after the client cached its route; retry with the new route',
          {
            routes: movedRoutes(),
          },
        ),
      )
    case 'outOfOrder':
      return errorReply(
        id,
        failure('OUT_OF_ORDER', 'an earlier write to this key from the same client has not been executed yet'),
      )
    case 'overtaken':
    case 'sessionExpired':
      return errorReply(
        id,
        failure(
          'SESSION_EXPIRED',
          'the session has expired, so the range cannot tell whether this request was already executed',
        ),
        result.version,
      )
    case 'overdue':
      return errorReply(id, EXPIRY_PENDING)
    case 'pushed':
      return { kind: 'pushed', id, version: result.version, commit: result.commit }
    case 'locked':
      return errorReply(id, overloaded('a transaction has locked one of the keys'))
    case 'tooManyTransactions':
      return errorReply(id, overloaded('the range has too many open transactions'))
    case 'tooLate':
      return errorReply(
        id,
        failure('CONFLICT', 'the transaction has missed the last version at which it could commit'),
        result.version,
      )
    case 'partsMerged':
      return errorReply(
        id,
        failure('CONFLICT', 'two ranges of the transaction were merged during its commit', { routes: movedRoutes() }),
        result.version,
      )
    case 'retryLater':
      return errorReply(id, failure('UNAVAILABLE', result.reason))
    case 'lost':
      return errorReply(
        id,
        failure(
          'DATA_LOSS',
          'the write depends on corrupt data that has no other copy; overwrite the key or restore from a backup',
        ),
      )
    case 'invalid': {
      const routes = result.reason === ONE_PART_PER_RANGE ? movedRoutes() : []
      return errorReply(id, failure('INVALID_ARGUMENT', result.reason, { routes }))
    }
    case 'failed':
      return errorReply(id, result.error)
    default:
      return assertNever(result)
  }
}
