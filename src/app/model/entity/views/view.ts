/** How durable and live views are declared and called. Every path goes through this file (decision 0094). */
import { formatArgument, invalidArgument } from '../../../../common/base/arguments.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import type { Schema } from '../../../../common/base/schema.js'
import { type EncodedArguments, parseArguments } from '../values/schema.js'
import { encode, expectSynchronous } from '../values/values.js'

/** The internal form of a `View`. */
export interface ViewDefinition {
  readonly name: string
  readonly handler: (...args: unknown[]) => unknown
  /** If false, the view cannot see its caller, so all callers share one value. */
  readonly isPerCaller: boolean
  readonly schemas: readonly Schema[] | undefined
}

/** A view as one caller asks for it. */
export interface ViewInvocation extends EncodedArguments {
  readonly view: string
  readonly caller: string | null
}

/** Calls a command or view, and throws if it has to interrupt it. */
export type TimeLimit = (call: () => unknown) => unknown

/** An invocation that is about to run. */
export interface ViewCall extends ViewInvocation {
  /** Set for a view that has blocked a host. */
  readonly timeLimit?: TimeLimit | undefined
  /** Gets the error of a durable view that has failed. Unlike the outcome, it has the stack trace. */
  readonly onFailure?: (error: HoldfastError) => void
  /** Called if a durable view has no value, but nobody is at fault. */
  readonly onRejection?: () => void
}

/** Validates the option `views` or `live.views`, which `option` names. */
export function viewMap(
  option: string,
  views: object,
  schemas: ReadonlyMap<string, readonly Schema[]>,
): ReadonlyMap<string, ViewDefinition> {
  const definitions = new Map<string, ViewDefinition>()
  for (const [name, view] of Object.entries(views)) {
    const isPerCaller = typeof view === 'object' && Object.keys(view ?? {}).join() === 'perCaller'
    const handler: unknown = isPerCaller ? view.perCaller : view
    if (typeof handler !== 'function')
      throw invalidArgument(`${option}.${name}`, view, 'a function, or { perCaller: function }')
    definitions.set(name, { name, handler: handler.bind(views), isPerCaller, schemas: schemas.get(name) })
  }
  return definitions
}

/** Validates the arguments of a view, and runs it on a read-only state. */
export function callView(view: ViewDefinition, state: unknown, invocation: ViewCall): unknown {
  const { caller, timeLimit } = invocation
  const values = parseArguments(view.name, view.schemas, invocation)
  const first = view.isPerCaller ? { state, caller } : state
  const call = () => view.handler(first, ...values)
  return expectSynchronous('it', timeLimit === undefined ? call() : timeLimit(call))
}

/** Drops the caller unless the view can see it, so that invocations with the same value are equal. */
export function normalizeInvocation(view: ViewDefinition | undefined, invocation: ViewInvocation): ViewInvocation {
  return view?.isPerCaller ? invocation : { ...invocation, caller: null }
}

/** Returns what identifies a normalized invocation in the quarantine of its view. */
export function inputOf({ caller, args }: ViewInvocation): Uint8Array {
  return caller === null ? args : encode([caller, args])
}

/**
 * Checks that a view can be exposed. Clients can pass only the arguments that have a schema, so any other parameter would
 * always be undefined. This also stops a view that expects the caller there.
 *
 * @param option - Where the view's schemas belong.
 */
export function expectExposable(type: string, view: ViewDefinition, option: string): void {
  if (view.handler.length - 1 <= (view.schemas?.length ?? 0)) return
  const problem = `the view ${formatArgument(view.name)} of ${type} can't be exposed, because a parameter has no schema`
  const forCaller = `If it is meant for the caller, write ${view.name}: { perCaller: ({ state, caller }) => … }`
  const forArguments = `If clients may choose its value, list one schema per argument in ${option}.${view.name}`
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}. ${forCaller}. ${forArguments}`)
}
