import { RejectedError } from '../../src/app/model/entity/calls/outcome.js'
import type { StepError } from '../../src/app/model/workflow/api/types.js'
import { failureLines } from '../../src/app/model/workflow/errors/failure.js'
import { RunOutcomeError } from '../../src/app/model/workflow/errors/run-outcome-error.js'
import { valueToJson } from '../../src/client/data/value-json.js'
import { errorCatalogue, HoldfastError } from '../../src/common/base/errors.js'
import { EXIT_NOT_FOUND, EXIT_UNAVAILABLE, EXIT_USAGE } from './exit-codes.js'
import { printable } from './printable.js'
import type { Terminal } from './terminal.js'

/** Prints an error and returns its exit code. */
export function reportFailure(terminal: Terminal, error: unknown, json: boolean): number {
  if (error instanceof RejectedError || error instanceof RunOutcomeError) return reportRejection(terminal, error, json)
  if (error instanceof HoldfastError) {
    terminal.note(
      json ? `${JSON.stringify({ error: errorToJson(error) })}\n` : `error: ${error.message} (${error.code})\n`,
    )
    return errorCatalogue[error.code].exit
  }
  const message = error instanceof Error ? error.message : String(error)
  if (isSystemError(error)) {
    terminal.note(`error: ${message}\n`)
    // An error with a path means that a file named by the user cannot be opened, which is a usage error. Other errors,
    // such as a full disk, are not.
    return 'path' in error ? EXIT_USAGE : EXIT_UNAVAILABLE
  }
  terminal.note(`error: ${error instanceof Error ? (error.stack ?? message) : message}\n`)
  return errorCatalogue.INTERNAL.exit
}

function reportRejection(terminal: Terminal, rejection: RejectedError | RunOutcomeError, json: boolean): number {
  const { code } = rejection
  const details = rejection.details === undefined ? undefined : valueToJson(rejection.details)
  const text = rejectionText(rejection, details)
  terminal.note(`${json ? JSON.stringify({ rejected: { code, details } }) : `rejected: ${text}`}\n`)
  return code === 'NOT_FOUND' ? EXIT_NOT_FOUND : errorCatalogue.FAILED_PRECONDITION.exit
}

function rejectionText({ code, message }: RejectedError | RunOutcomeError, details: unknown): string {
  if (code === 'NOT_A_QUEUED_ID') return printable(message)
  if (code === 'FAILED' && isFailure(details) && typeof details.step === 'string')
    return failureLines(details, `FAILED: ${details.step && `${details.step}: `}`)
      .map(printable)
      .join('\n')
  const isSentence = typeof details === 'string' && !/\p{Cc}/u.test(details)
  return isSentence ? message : `${code} ${JSON.stringify(details) ?? ''}`.trimEnd()
}

/** An entity's command can reject with the same code as a failed run, and with any details. */
function isFailure(value: unknown): value is StepError {
  const { name, message, stack = '', cause } = Object(value) as Record<string, unknown>
  return [name, message, stack].every((field) => typeof field === 'string') && (cause === undefined || isFailure(cause))
}

function errorToJson(error: HoldfastError): Record<string, unknown> {
  const { code, message, mayHaveBeenApplied, retryAfterMs } = error
  return { code, message, mayHaveBeenApplied, ...(retryAfterMs === undefined ? {} : { retryAfterMs }) }
}

function isSystemError(error: unknown): error is Error {
  return error instanceof Error && 'syscall' in error
}
