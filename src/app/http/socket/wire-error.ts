import type { WireError } from '../../../browser/protocol.js'
import { errorCatalogue, HoldfastError } from '../../../common/base/errors.js'
import { isShed, toErrorResponse, toKnownError } from '../errors.js'
import type { ServiceState } from '../exchange.js'

/** Describes an error as HTTP does, and adds what a client needs in order to decide whether to try again. */
export function toWireError(shared: ServiceState, thrown: unknown, op?: string): WireError {
  const error = toKnownError(thrown, shared.logError)
  const { body } = toErrorResponse(error)
  if (!(error instanceof HoldfastError)) return body
  return { ...body, isRetryable: isRetryable(error.code, op), ...(isShed(error) && { isShed: true }) }
}

function isRetryable(code: keyof typeof errorCatalogue, op: string | undefined): boolean {
  const isWatch = op === 'watch' || op === 'live' || op === 'watchRun' || op === 'watchList'
  // A suspension lasts until an operator acts. Only a watch can wait that long.
  if (code === 'SUSPENDED') return isWatch
  // During a deploy, a web page may be newer than its server.
  if (code === 'NOT_FOUND' && (isWatch || op === 'input')) return true
  return errorCatalogue[code].retry !== 'never'
}
