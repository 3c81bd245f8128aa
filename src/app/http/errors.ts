/**
 * Turns errors into HTTP responses, and hides the messages that could reveal private data. A `RejectedError` is a
 * refusal by the app's own code, and a `HoldfastError` is any other failure.
 */

import { valueToJson } from '../../client/data/value-json.js'
import { isKeyDenial } from '../../common/access/grants.js'
import { type ErrorCode, errorCatalogue, HoldfastError } from '../../common/base/errors.js'
import { ValidationError } from '../../common/base/schema.js'
import { maskDetails, maskSecrets } from '../model/entity/calls/masking.js'
import { messageOf, RejectedError } from '../model/entity/calls/outcome.js'
import { ThrottledError } from '../model/entity/calls/visitor.js'

/** An error with an explicit HTTP status, for cases in which the code does not determine it. */
export class HttpError extends HoldfastError {
  readonly status: number

  constructor(status: number, code: ErrorCode, message: string) {
    super(code, message)
    this.status = status
  }
}

export async function notFound(): Promise<never> {
  const runs = 'POST /-/runs/NAME, PUT /-/runs/NAME/ID or POST /-/runs/NAME/ID/signals/SIGNAL'
  const routes = `POST /TYPE/ID/COMMAND, GET /TYPE/ID/VIEW, ${runs}`
  throw new HoldfastError(
    'NOT_FOUND',
    `there is no such route; only what the expose option lists is served, at routes such as ${routes}`,
  )
}

export interface ErrorResponse {
  readonly status: number
  readonly body: { code: string; message: string; mayHaveBeenApplied: boolean; details?: unknown; isRejection?: true }
}

const statuses: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  FAILED_PRECONDITION: 400,
  UNAUTHENTICATED: 401,
  PERMISSION_DENIED: 403,
  NOT_FOUND: 404,
  CONDITION_FAILED: 409,
  TOO_LARGE: 413,
  OUTCOME_UNKNOWN: 504,
}

/** These messages may quote an exception, which could reveal entity state or another caller's arguments. */
const QUOTES_EXCEPTIONS: readonly ErrorCode[] = ['COMMAND_FAILED', 'SUSPENDED', 'INTERNAL']
/** These may quote stored keys, such as the key of the user who already has an email address. */
const QUOTES_KEYS: readonly ErrorCode[] = ['CONDITION_FAILED', 'CONFLICT', 'DATA_LOSS']

/** Whether the message must be hidden from clients. */
function hasPrivateMessage(error: RejectedError | HoldfastError): boolean {
  return error instanceof HoldfastError && (QUOTES_EXCEPTIONS.includes(error.code) || QUOTES_KEYS.includes(error.code))
}

/** Returns the error to tell a client about, and logs the original if the client does not get its message. */
export function toKnownError(error: unknown, logError: (error: unknown) => void): RejectedError | HoldfastError {
  // If the store denies a key, it is the server that lacks a permission, and not its client.
  const isKnown = error instanceof RejectedError || (error instanceof HoldfastError && !isKeyDenial(error))
  // The reason for a suspension was already logged by the entity's host.
  if (!isKnown || (hasPrivateMessage(error) && error.code !== 'SUSPENDED')) logError(error)
  return isKnown ? error : new HoldfastError('INTERNAL', messageOf(error))
}

/** Maps an error to its HTTP status and JSON body. */
export function toErrorResponse(error: RejectedError | HoldfastError): ErrorResponse {
  const { code } = error
  const message = hasPrivateMessage(error) ? "see the server's log" : maskSecrets(error.message)
  if (error instanceof RejectedError) {
    const details = error.details === undefined ? undefined : valueToJson(maskDetails(error.details))
    const mayHaveBeenApplied = 'mayHaveBeenApplied' in error && error.mayHaveBeenApplied === true
    const body = { code, message, mayHaveBeenApplied, details }
    // A route that does not exist has the status 404 too, so the body tells a missing entity or run from that.
    return code === 'NOT_FOUND' ? { status: 404, body: { ...body, isRejection: true } } : { status: 409, body }
  }
  const details = error instanceof ValidationError ? { issues: error.issues } : undefined
  return { status: statusOf(error), body: { code, message, mayHaveBeenApplied: error.mayHaveBeenApplied, details } }
}

function statusOf(error: HoldfastError): number {
  if (error instanceof HttpError) return error.status
  const status = statuses[error.code] ?? (errorCatalogue[error.code].retry === 'never' ? 500 : 503)
  return error instanceof ThrottledError ? 429 : status
}

/** Whether a request was refused for the load of the whole app, and not for a limit of its client. */
export function isShed(error: unknown): boolean {
  return error instanceof HoldfastError && error.code === 'OVERLOADED' && error.retryAfterMs !== undefined
}
