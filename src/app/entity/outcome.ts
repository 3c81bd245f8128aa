import { type ErrorCode, HoldfastError } from '../../common/base/errors.js'

/** Thrown by a command to say no, and thrown to its caller in turn. Nothing has changed. */
export class RejectedError extends Error {
  override readonly name = 'Refused'
  /** Chosen by the command, such as 'NOT_YOUR_TURN'. */
  readonly code: string
  /** Any value that can be stored. A string is also part of the message. */
  readonly details: unknown

  constructor(code: string, details?: unknown) {
    super(typeof details === 'string' ? `${code}: ${details}` : code)
    this.code = code
    this.details = details
  }
}

/** How a call or a view ended. */
export type Outcome =
  | { readonly reply?: unknown }
  | { readonly rejected: string; readonly details?: unknown }
  | { readonly failed: ErrorCode; readonly message: string }

const MESSAGE_LENGTH_MAX = 1_000
const CAUSES_MAX = 3

/** Returns the reply, or throws the refusal or the failure. */
export function unwrapOutcome(outcome: Outcome): unknown {
  if ('rejected' in outcome) throw new RejectedError(outcome.rejected, outcome.details)
  if ('failed' in outcome) throw new HoldfastError(outcome.failed, outcome.message)
  return outcome.reply
}

export function rejectionOutcome({ code, details }: RejectedError): Outcome {
  return details === undefined ? { rejected: code } : { rejected: code, details }
}

/** The text of anything thrown, in a form that can be stored. */
export function messageOf(error: unknown): string {
  try {
    return textOf(error, CAUSES_MAX).slice(0, MESSAGE_LENGTH_MAX).toWellFormed()
  } catch {
    return 'an object without a text'
  }
}

function textOf(error: unknown, causes: number): string {
  if (error instanceof HoldfastError) return error.message
  const text = String(error)
  if (text === '[object Object]') return JSON.stringify(error)
  const cause = causes > 0 ? (error as Error | null)?.cause : undefined
  return cause === undefined ? text : `${text} (${textOf(cause, causes - 1)})`
}
