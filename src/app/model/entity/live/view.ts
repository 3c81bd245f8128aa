/** A live view is a read-only function of an entity's real-time state, which clients watch. */
import { formatArgument } from '../../../../common/base/arguments.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { ValidationError } from '../../../../common/base/schema.js'
import { messageOf, RejectedError } from '../calls/outcome.js'
import type { EntityDefinition } from '../definition.js'
import { protectPrototypes } from '../isolation/built-ins.js'
import { freeze, isWriteError, lend } from '../isolation/freeze.js'
import { type EntityKey, entityName } from '../rows.js'
import { SchemaMismatchError } from '../values/checked-hash.js'
import { callView, type ViewCall } from '../views/view.js'
import { liveViewOf } from './definition.js'

/** One live view of one entity, as one caller sees it. */
export interface LiveViewTarget extends ViewCall {
  readonly definition: EntityDefinition
  readonly key: EntityKey
}

/**
 * Evaluates a live view on a frozen state. The result is frozen too, and shares its unchanged parts with `previous`.
 *
 * @throws RejectedError if the view does, or else a HoldfastError if it fails.
 */
export function evaluateLiveView(target: LiveViewTarget, state: object, previous?: unknown): unknown {
  const view = liveViewOf(target.definition, target.view)
  try {
    return protectPrototypes(() => freeze(callView(view, lend(state), target), previous, 'its value'))
  } catch (error) {
    if (error instanceof RejectedError || error instanceof ValidationError || error instanceof SchemaMismatchError)
      throw error
    const what = `the live view ${formatArgument(target.view)} of ${entityName(target.key)}`
    const advice = isWriteError(error) ? '; only the tick may change the live state, so work on a copy' : ''
    throw new HoldfastError('COMMAND_FAILED', `${what} failed: ${messageOf(error)}${advice}`, { cause: error })
  }
}
