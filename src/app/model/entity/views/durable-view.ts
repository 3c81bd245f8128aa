/**
 * Evaluates views of the durable state. A user's view must not be able to change the state, so it reads either through
 * proxies, which cost time for each value read, or from a frozen copy, which costs memory.
 */

import { type CalledEntity, outcomeOfError } from '../calls/handler-errors.js'
import type { Outcome } from '../calls/outcome.js'
import { handlerOf } from '../definition.js'
import { protectPrototypes } from '../isolation/built-ins.js'
import { ReadOnlyAccess } from '../isolation/read-only.js'
import { expectUnshared } from '../isolation/shared-objects.js'
import { expectEntity } from '../lifecycle/existence.js'
import type { AppLimits } from '../limits.js'
import type { EntityState } from '../state/entity-state.js'
import { decode, encode, encodeChecked } from '../values/values.js'
import { callView, type ViewCall } from './view.js'

/** Once a query has read this many values through proxies, later ones get a frozen copy of the state. */
const FROZEN_READS_MIN = 200

/** Evaluates a view and returns its encoded `Outcome`, which shares nothing with the state. */
export function evaluateQuery(entity: CalledEntity, state: EntityState, call: ViewCall): Uint8Array {
  const { definition, limits } = entity
  try {
    const view = handlerOf(definition, 'views', call.view)
    expectEntity(entity)
    const run = (value: unknown) => callView(view, value, call)
    if (!definition.isUserCode) return encodeReply(run(state.value), limits)
    if (state.frozen !== null) return encodeReply(state.frozen.evaluate(run), limits)
    return readThroughProxies(state, run, limits)
  } catch (error) {
    return encode(reportError(entity, call, error))
  }
}

/**
 * Evaluates a view for watchers. The value is frozen, and shares its unchanged parts with `previous`. Its size is not
 * checked, because that would take time in proportion to it.
 */
export function evaluateWatch(entity: CalledEntity, state: EntityState, call: ViewCall, previous: unknown): Outcome {
  // A frozen copy follows the state by means of deltas, which built-in types do not have.
  if (!entity.definition.isUserCode) return decode(evaluateQuery(entity, state, call))
  try {
    const view = handlerOf(entity.definition, 'views', call.view)
    expectEntity(entity)
    return { reply: state.startFrozenCopy().evaluate((value) => callView(view, value, call), previous) }
  } catch (error) {
    return reportError(entity, call, error)
  }
}

function reportError(entity: CalledEntity, call: ViewCall, error: unknown): Outcome {
  const { outcome, failure } = outcomeOfError(entity, { kind: 'view', name: call.view }, error)
  if (failure === null) call.onRejection?.()
  else call.onFailure?.(failure)
  return outcome
}

function readThroughProxies(state: EntityState, run: (value: unknown) => unknown, limits: AppLimits): Uint8Array {
  const access = new ReadOnlyAccess()
  const reply = protectPrototypes(() => run(access.wrap(state.value)))
  access.finish()
  const outcome = encodeReply(reply, limits)
  expectUnshared('its value', reply)
  if (access.operations >= FROZEN_READS_MIN) state.startFrozenCopy()
  return outcome
}

function encodeReply(reply: unknown, limits: AppLimits): Uint8Array {
  return encodeChecked('its value', { reply }, limits)
}
