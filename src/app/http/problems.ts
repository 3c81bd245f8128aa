import { type ErrorCode, errorCatalogue, HoldfastError } from '../../common/base/errors.js'
import { valueToJson } from '../../client/data/value-json.js'
import { RejectedError } from '../entity/outcome.js'

/** An error whose code alone does not tell the status. */
export class HttpError extends HoldfastError {
  readonly status: number

  constructor(status: number, code: ErrorCode, message: string) {
    super(code, message)
    this.status = status
  }
}

export interface Problem {
  readonly status: number
  readonly body: { code: string; message: string; mayHaveBeenApplied: boolean; details?: unknown }
}

const statuses: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  UNAUTHENTICATED: 401,
  PERMISSION_DENIED: 403,
  TOO_LARGE: 413,
  OUTCOME_UNKNOWN: 504,
}

/** Whether its message may quote an exception, and so hidden state, or the arguments of another caller. */
export function isPrivate(error: RejectedError | HoldfastError): boolean {
  return error instanceof HoldfastError && ['COMMAND_FAILED', 'SUSPENDED', 'INTERNAL'].includes(error.code)
}

export function problemOf(error: RejectedError | HoldfastError): Problem {
  const { code } = error
  const message = isPrivate(error) ? "see the server's log" : error.message
  if (error instanceof RejectedError) {
    const details = error.details === undefined ? undefined : valueToJson(error.details)
    return { status: 409, body: { code, message, mayHaveBeenApplied: false, details } }
  }
  const usual = statuses[error.code] ?? (errorCatalogue[error.code].retry === 'never' ? 500 : 503)
  const status = error instanceof HttpError ? error.status : usual
  return { status, body: { code, message, mayHaveBeenApplied: error.mayHaveBeenApplied } }
}
