/** Converts between outcomes and what handlers return or throw. */

import { brandClass } from '../../../../common/base/brand.js'
import { type ErrorCode, HoldfastError, withKnownCode } from '../../../../common/base/errors.js'
import { type ErrorTree, errorTreeOf, memberList, propertyOf } from './error-tree.js'
import { maskDetails, maskSecrets } from './masking.js'
import { ThrottledError } from './visitor.js'

/**
 * Thrown by a command or view to reject a call for a business reason. The entity is left unchanged, and the caller
 * receives a `RejectedError` with the same code and details. A deployed app's secrets are masked in the details.
 *
 * @example
 * ```ts
 * if (amount > ctx.state.balance) throw new RejectedError('INSUFFICIENT_FUNDS', { balance: ctx.state.balance })
 * ```
 */
export class RejectedError extends Error {
  /** Always `'RejectedError'`. */
  override readonly name = 'RejectedError'
  /** An application-defined code, such as `'NOT_YOUR_TURN'`. */
  readonly code: string
  /** Any value that can be stored. A string, or an object's `message`, is also appended to the error message. */
  readonly details: unknown

  constructor(code: string, details?: unknown) {
    super(describeRejection(code, details))
    this.code = code
    this.details = details
  }
}
brandClass(RejectedError, 'RejectedError')

/** Builds an error's message from its code and details. */
export function describeRejection(code: string, details: unknown): string {
  const text = typeof details === 'string' ? details : (details as { message?: unknown } | null)?.message
  return typeof text === 'string' ? `${code}: ${text}` : code
}

/**
 * The rejection of a request to an entity that does not exist. It does not end a watch. A rejection that the view
 * itself throws ends any watch except a socket's, whatever its code.
 */
export class MissingEntityError extends RejectedError {
  constructor(details: unknown) {
    super('NOT_FOUND', details)
  }
}
brandClass(MissingEntityError, 'MissingEntityError')

/**
 * The result of a command or view: a reply, a rejection, or a failure. `isMissing` marks a `MissingEntityError`. Only the
 * command step of a run gets a `stack`, with the frames of the error that the entity's code has thrown.
 */
export type Outcome =
  | { readonly reply?: unknown }
  | { readonly rejected: string; readonly details?: unknown; readonly isMissing?: true }
  | { readonly failed: ErrorCode; readonly message: string; readonly isThrottled?: true; readonly stack?: string }

const MESSAGE_LENGTH_MAX = 1_000
/** Room for the brackets around an error's members and cause, and for the number of omitted members. */
const PUNCTUATION_LENGTH = 20

/** Returns the reply of a successful outcome. Otherwise throws a `RejectedError` or a `HoldfastError`. */
export function unwrapOutcome(outcome: Outcome): unknown {
  if ('isMissing' in outcome) throw new MissingEntityError(outcome.details)
  if ('rejected' in outcome) throw new RejectedError(outcome.rejected, outcome.details)
  if ('isThrottled' in outcome) throw new ThrottledError(outcome.message)
  if (!('failed' in outcome)) return outcome.reply
  const { code, message } = withKnownCode(outcome.failed, outcome.message)
  throw new HoldfastError(code, message)
}

export function rejectionOutcome(error: RejectedError): Outcome {
  const { code, details } = error
  if (error instanceof MissingEntityError) return { rejected: code, details, isMissing: true }
  return details === undefined ? { rejected: code } : { rejected: code, details: maskDetails(details) }
}

/**
 * Describes any thrown value, with its causes and members, as a well-formed string of bounded length, which is safe to
 * store.
 */
export function messageOf(error: unknown): string {
  return textOf(errorTreeOf(error), MESSAGE_LENGTH_MAX).slice(0, MESSAGE_LENGTH_MAX).toWellFormed()
}

/** Describes a thrown value without the errors that it refers to. The length is not bounded. */
export function ownTextOf(error: unknown): string {
  try {
    if (error instanceof HoldfastError) return error.message
    const text = String(error)
    if (text === '[object Object]') return JSON.stringify(error) ?? text
    if (text.startsWith('DataCloneError')) return `${text} To copy a part of an entity's state, use cloneValue()`
    const code = propertyOf(error, 'code')
    return typeof code === 'string' && !text.includes(code) ? `${text} (code ${code})` : text
  } catch {
    const message = propertyOf(error, 'message')
    return typeof message === 'string' ? message : 'an object that cannot be converted to a string'
  }
}

/** The parts share `length`, so that one long message does not crowd out the others. */
function textOf({ error, cause, members, omitted }: ErrorTree, length: number): string {
  const ownText = maskSecrets(ownTextOf(error))
  // The message of a HoldfastError already explains its cause.
  const hasCause = cause !== undefined && propertyOf(error, 'name') !== 'HoldfastError'
  const parts = members.length + Number(hasCause)
  if (parts === 0) return ownText.slice(0, length) + memberList([], omitted)
  const text = ownText.slice(0, length / 2)
  const share = Math.max(0, (length - text.length - PUNCTUATION_LENGTH) / parts - 2)
  const memberTexts = members.map((member) => textOf(member, share))
  return text + memberList(memberTexts, omitted) + (hasCause ? ` (${textOf(cause, share)})` : '')
}
