/**
 * Turns errors into HTTP responses, and hides the messages that could reveal private data. A `RejectedError` is a
 * refusal by the app's own code, a `RunOutcomeError` says why a run has no result, and a `HoldfastError` is any other failure.
 */

import { valueToJson } from '../../client/data/value-json.js'
import { isKeyDenial } from '../../common/access/grants.js'
import { type ErrorCode, errorCatalogue, HoldfastError } from '../../common/base/errors.js'
import { ValidationError } from '../../common/base/schema.js'
import { maskDetails, maskSecrets } from '../model/entity/calls/masking.js'
import { messageOf, RejectedError } from '../model/entity/calls/outcome.js'
import { ThrottledError } from '../model/entity/calls/visitor.js'
import { RunOutcomeError } from '../model/workflow/errors/run-outcome-error.js'
import type { FailureCause, OperationOutcome } from '../runtime/base/operations.js'

/** An error with an explicit HTTP status, for cases in which the code does not determine it. */
export class HttpError extends HoldfastError {
  readonly status: number

  constructor(status: number, code: ErrorCode, message: string) {
    super(code, message)
    this.status = status
  }
}

/** Turns a request away for a reason that is not the app's fault, although its code could also mean one. */
export class RefusalError extends HoldfastError {}

export function stoppingError(): HoldfastError {
  return new RefusalError('UNAVAILABLE', 'the server is stopping; try again')
}

export async function notFound(): Promise<never> {
  const runs = 'POST /-/runs/NAME, PUT /-/runs/NAME/ID or POST /-/runs/NAME/ID/signals/SIGNAL'
  const routes = `POST /TYPE/ID/COMMAND, GET /TYPE/ID/VIEW, ${runs}`
  throw new HoldfastError(
    'NOT_FOUND',
    `there is no such route; only what the expose option lists is served, at routes such as ${routes}`,
  )
}

/** An error that a client may be told about. */
type KnownError = RejectedError | RunOutcomeError | HoldfastError

export interface ErrorResponse {
  readonly status: number
  /** Responses, event streams and sockets all send an error in this shape. */
  readonly body: {
    code: string
    message: string
    mayHaveBeenApplied: boolean
    details?: unknown
    isRejection?: true
    isRunOutcome?: true
  }
}

/** The errors whose code the author has chosen, or can expect. The code of any other could reveal a bug. */
const EXPECTED_ERROR_NAMES = ['RejectedError', 'RunOutcomeError', 'NonRetryableError', 'TimeoutError']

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
function hasPrivateMessage(error: KnownError): boolean {
  return error instanceof HoldfastError && (QUOTES_EXCEPTIONS.includes(error.code) || QUOTES_KEYS.includes(error.code))
}

/** Returns the error to tell a client about, and logs the original if the client does not get its message. */
export function toKnownError(error: unknown, logError: (error: unknown) => void): KnownError {
  if (error instanceof RunOutcomeError) return error
  // If the store denies a key, it is the server that lacks a permission, and not its client.
  const isKnown = error instanceof RejectedError || (error instanceof HoldfastError && !isKeyDenial(error))
  // The reason for a suspension was already logged by the entity's host.
  if (!isKnown || (hasPrivateMessage(error) && error.code !== 'SUSPENDED')) logError(error)
  return isKnown ? error : new HoldfastError('INTERNAL', messageOf(error))
}

/** Maps an error to its HTTP status and JSON body. */
export function toErrorResponse(error: KnownError): ErrorResponse {
  const { code } = error
  if (error instanceof RunOutcomeError) {
    const details = publicFailureOf(error.details)
    return { status: 409, body: { code, message: code, mayHaveBeenApplied: false, details, isRunOutcome: true } }
  }
  const message = hasPrivateMessage(error) ? "see the server's log" : maskSecrets(error.message)
  if (error instanceof RejectedError) {
    const details = error.details === undefined ? undefined : valueToJson(maskDetails(error.details))
    const mayHaveBeenApplied = 'mayHaveBeenApplied' in error && error.mayHaveBeenApplied === true
    const status = code === 'NOT_FOUND' ? 404 : 409
    return { status, body: { code, message, mayHaveBeenApplied, details, isRejection: true } }
  }
  const details = error instanceof ValidationError ? { issues: error.issues } : undefined
  return { status: statusOf(error), body: { code, message, mayHaveBeenApplied: error.mayHaveBeenApplied, details } }
}

/** Reduces the details of a failed run or update to its step and code, because a message could reveal private data. */
export function publicFailureOf(details: unknown): { step: unknown; code?: unknown } | undefined {
  const { step, name, code } = Object(details)
  if (step === undefined) return undefined
  return EXPECTED_ERROR_NAMES.includes(name) && code !== undefined ? { step, code: maskDetails(code) } : { step }
}

function statusOf(error: HoldfastError): number {
  if (error instanceof HttpError) return error.status
  const status = statuses[error.code] ?? (errorCatalogue[error.code].retry === 'never' ? 500 : 503)
  return error instanceof ThrottledError ? 429 : status
}

/** Classifies a request by the error that has ended it, in the same way for HTTP and for sockets. */
export function requestOutcomeOf(error: unknown): OperationOutcome {
  if (error instanceof RejectedError || error instanceof RunOutcomeError) return 'rejected'
  if (!(error instanceof HoldfastError) || isKeyDenial(error)) return 'failed'
  if (error instanceof RefusalError || error.code === 'OVERLOADED') return 'refused'
  return outcomeOfStatus(statusOf(error))
}

/**
 * Returns the cause with which a failed request to an exposed route makes an error group. A HoldfastError makes none: it
 * passes on the failure of a command, view or hook, which has a group of its own, or else no line of the app has failed.
 */
export function requestCauseOf(error: unknown): FailureCause | undefined {
  return error instanceof HoldfastError && !isKeyDenial(error) ? undefined : { error }
}

/** As in OpenTelemetry's conventions, only a status of 500 or more is a failure of the server. */
export function outcomeOfStatus(status: number): OperationOutcome {
  if (status >= 500) return 'failed'
  if (status === 429) return 'refused'
  return status >= 400 ? 'rejected' : 'ok'
}

/** Whether a request was refused for the load of the whole app, and not for a limit of its client. */
export function isShed(error: unknown): boolean {
  return error instanceof HoldfastError && error.code === 'OVERLOADED' && error.retryAfterMs !== undefined
}
