/** Turns what a handler has thrown into the outcome or the error that its caller sees. */

import { formatArgument } from '../../../../common/base/arguments.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { ValidationError } from '../../../../common/base/schema.js'
import type { EntityDefinition } from '../definition.js'
import { safeguardsOf } from '../isolation/safeguards.js'
import type { SharingScope } from '../isolation/shared-objects.js'
import type { AppLimits } from '../limits.js'
import { type EntityKey, entityName } from '../rows.js'
import { SchemaMismatchError } from '../values/checked-hash.js'
import { decode, encodeChecked } from '../values/values.js'
import { stackFramesOf } from './error-tree.js'
import { maskSecrets } from './masking.js'
import { messageOf, type Outcome, RejectedError, rejectionOutcome } from './outcome.js'

const HANDLER_ADVICE = 'commands and views reject a call by throwing RejectedError'
const STACK_LENGTH_MAX = 2_000

/** The entity on which a command or view runs. */
export interface CalledEntity {
  readonly definition: EntityDefinition
  readonly key: EntityKey
  readonly limits: AppLimits
  readonly exists: boolean
}

/** The command or view that was asked for. The type may have none of this name. */
interface CalledHandler {
  readonly kind: 'command' | 'view'
  readonly name: string
  /** Identifies the run of a command, for the check for shared objects. */
  readonly scope?: SharingScope
  /** Whether a failed outcome has the stack frames of the error. They are for operators, and must not reach a visitor. */
  readonly keepsStack?: boolean
}

interface ErrorOutcome {
  readonly outcome: Outcome
  /** Null if nobody is at fault, as with a rejection. */
  readonly failure: HoldfastError | null
}

/** Returns the outcome of a command or view that has thrown. A rejection that cannot be stored becomes a failure. */
export function outcomeOfError(entity: CalledEntity, handler: CalledHandler, error: unknown): ErrorOutcome {
  const { definition, key, limits } = entity
  const { kind, name, scope, keepsStack } = handler
  if (error instanceof RejectedError) {
    try {
      safeguardsOf(definition).expectUnshared('the rejection', error.details, scope)
      // Encode the rejection at the same nesting depth as in its commit, because encoding the commit must not fail.
      return decode(encodeChecked('the rejection', { outcome: rejectionOutcome(error), failure: null }, limits))
    } catch (encodingError) {
      return outcomeOfError(entity, { kind, name }, encodingError)
    }
  }
  if (error instanceof SchemaMismatchError)
    return { outcome: { failed: error.code, message: error.message }, failure: null }
  const handlers = kind === 'command' ? definition.commands : definition.views
  const isCallerAtFault = !handlers.has(name) || error instanceof ValidationError
  const failure = isCallerAtFault
    ? (error as HoldfastError)
    : handlerError(key, `the ${kind} ${formatArgument(name)}`, error)
  const outcome = { failed: failure.code, message: failure.message.toWellFormed() }
  const stack = keepsStack && !isCallerAtFault ? storedFramesOf(rootCauseOf(failure)) : undefined
  return { outcome: stack === undefined ? outcome : { ...outcome, stack }, failure }
}

/** Returns the error without the library's wrappers around it. Its stack trace leads to the user's code. */
export function rootCauseOf(error: unknown): unknown {
  return error instanceof HoldfastError && error.cause !== undefined ? rootCauseOf(error.cause) : error
}

function storedFramesOf(error: unknown): string | undefined {
  const frames = stackFramesOf(error)
  return frames.length === 0 ? undefined : maskSecrets(frames.join('\n')).slice(0, STACK_LENGTH_MAX).toWellFormed()
}

/** Reports that the handler which `what` names has thrown. `hint` is added unless the error is one of our own. */
export function handlerError(key: EntityKey, what: string, error: unknown, hint = HANDLER_ADVICE): HoldfastError {
  const code = error instanceof HoldfastError && error.code === 'TOO_LARGE' ? 'TOO_LARGE' : 'COMMAND_FAILED'
  const advice = error instanceof HoldfastError ? '' : `; fix the code (${hint})`
  const message = `${what} of ${entityName(key)} failed, and changed nothing: ${messageOf(error)}${advice}`
  return new HoldfastError(code, message, { cause: error })
}
