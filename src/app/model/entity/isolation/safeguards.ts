/**
 * How a machine runs the code of an entity type. User code runs isolated, so that a mistake in it fails the transition
 * and cannot corrupt the state. The code of built-in types is trusted, and runs directly on the state.
 */
import type { EntityDefinition } from '../definition.js'
import type { AppLimits } from '../limits.js'
import { decode, encodeChecked } from '../values/values.js'
import { protectPrototypes } from './built-ins.js'
import { reduce } from './draft.js'
import { ReadOnlyAccess } from './read-only.js'
import { expectUnshared, type SharingScope } from './shared-objects.js'

/** The precautions that are taken around a type's handlers, reducers and migrations. */
export interface Safeguards {
  /** Calls a function that runs the type's code. */
  run<T>(code: () => T): T
  /** Returns the proxies through which one handler reads the state, or null if it gets the state itself. */
  readOnlyAccess(): ReadOnlyAccess | null
  /** Throws if a value that the code hands over contains an object that another entity has used too. */
  expectUnshared(what: string, value: unknown, scope?: SharingScope): void
  /** Checks the data of an emitted event. */
  acceptEvent(data: unknown, limits: AppLimits, scope: SharingScope): AcceptedEvent
  /** Runs a reducer. Returns the encoded delta, or null if there is none to store. */
  readonly reduce: typeof reduce
  /** Whether `reduce` reports every change as a delta. If not, a load runs the reducers again. */
  readonly recordsDeltas: boolean
}

interface AcceptedEvent {
  /** Each call returns a value that is safe to keep. */
  readonly copy: () => unknown
  /** The encoded size of the data, or 0 if it was not encoded. */
  readonly bytes: number
}

const NO_DATA: AcceptedEvent = { copy: () => undefined, bytes: 0 }

/** A deploy can change a user's reducers, so the log records what they did. */
const ISOLATED: Safeguards = {
  run: protectPrototypes,
  readOnlyAccess: () => new ReadOnlyAccess(),
  expectUnshared,
  acceptEvent(data, limits, scope) {
    if (data === undefined) return NO_DATA
    const bytes = encodeChecked('an event', data, limits)
    expectUnshared('an event', data, scope)
    return { copy: () => decode(bytes), bytes: bytes.length }
  },
  reduce,
  recordsDeltas: true,
}

/** Built-in code keeps the state storable, emits only values that were decoded, and never mutates them. */
const DIRECT: Safeguards = {
  run: (code) => code(),
  readOnlyAccess: () => null,
  expectUnshared() {},
  acceptEvent: (data) => ({ copy: () => data, bytes: 0 }),
  reduce(state, _cost, reducer) {
    reducer(state)
    return null
  },
  recordsDeltas: false,
}

/**
 * Returns how a type's code is run. The definition does not hold this object itself, because it may come from another
 * copy of the SDK, whose proxies this copy would not recognize.
 */
export function safeguardsOf({ isUserCode }: EntityDefinition): Safeguards {
  return isUserCode ? ISOLATED : DIRECT
}
