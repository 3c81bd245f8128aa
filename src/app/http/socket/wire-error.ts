import type { WireError } from '../../../browser/protocol.js'
import { errorCatalogue } from '../../../common/base/errors.js'
import { RejectedError } from '../../entity/outcome.js'
import { toErrorResponse, toKnownError } from '../errors.js'
import type { ServiceState } from '../exchange.js'

/** Describes an error as HTTP does, and adds what a client needs in order to decide whether to try again. */
export function toWireError(shared: ServiceState, thrown: unknown, op?: string): WireError {
  const error = toKnownError(thrown, shared.logError)
  const { body } = toErrorResponse(error)
  if (error instanceof RejectedError) return { ...body, isRejection: true }
  // A suspension lasts until an operator acts, which only a watch has the time for.
  const isRetryable =
    error.code === 'SUSPENDED' ? op === 'watch' || op === 'live' : errorCatalogue[error.code].retry !== 'never'
  return { ...body, isRetryable }
}
