import { AsyncResource } from 'node:async_hooks'
import type { LeveledLogger } from '../../../../common/base/logger.js'
import { messageOf, type Outcome, RejectedError, rejectionOutcome } from '../../../model/entity/calls/outcome.js'
import type { Handler } from '../../../model/entity/definition.js'
import { validate } from '../../../model/entity/values/schema.js'
import { expectSynchronous } from '../../../model/entity/values/values.js'
import type { RunSchemas } from '../../../model/workflow/api/run-schemas.js'
import { CancelledError } from '../../../model/workflow/errors/cancelled-error.js'
import { describeFailure, toStepError } from '../../../model/workflow/errors/failure.js'
import { invalid, type StepSpec } from '../../../model/workflow/graphs/graph.js'
import { addressKey, addressOfWait } from '../../../model/workflow/reducers/inbox.js'
import type { UpdateAnswer } from '../../../model/workflow/reducers/turn-actions.js'
import { cloneRunValue, encodeRunValue } from '../../../model/workflow/rows/large-values.js'
import { runAsRoot } from './call-sites.js'
import { unwatched } from './globals.js'
import { lostBranchOf, type Scope } from './scopes.js'
import type { StepTarget } from './step-target.js'

const ANSWER_BYTES_MAX = 64 * 1024

export type HandlerSpec = Omit<StepSpec, 'inputs'>

/** A signal or an update. `step` is the listener that has received it, and `update` is the id of an update. */
export interface ReceivedSignal {
  readonly name: string
  readonly step: string
  readonly update: string | undefined
  /** Unknown in a run that Holdfast 0.8 has begun. */
  readonly arrivedAt: number | undefined
}

export interface Callbacks {
  readonly handler: Handler
  readonly validator?: Handler | undefined
}

interface HandlersDeps extends Pick<StepTarget, 'guard' | 'scopes'> {
  readonly log: LeveledLogger
  /** Whether an error of an update's handler refuses that update. Any other error is a bug. */
  isRefusal(step: string, error: unknown): boolean
  onHandlerError(error: unknown, message: ReceivedSignal): void
  addAnswer(answer: UpdateAnswer): void
  addRejection(step: string): void
}

interface Registration extends Callbacks {
  readonly spec: HandlerSpec
  readonly scope: Scope
  /** The handler runs in this async context, and so in the same `ctx.race` branch or `ctx.nonCancellable` as `set`. */
  readonly context: AsyncResource
}

/**
 * Implements `ctx.onSignal` and `ctx.onUpdate` for one execution (decision 0122). A replay does not compare which handlers
 * are set, so a deploy can add one. `Listeners` tells the run about them.
 */
export class Handlers {
  /** The number of calls that have not ended. */
  running = 0
  /** How many of those are for signals. */
  runningForSignals = 0
  /** Of the messages that handlers have taken, the one that arrived last. */
  latest = { name: '', arrivedAt: Number.NEGATIVE_INFINITY }
  /** A validator is running. A replay skips it, so it must not use `ctx`. */
  isValidating = false
  /** The run is stopping, and has cancelled the handlers outside `ctx.nonCancellable`. */
  areCancelled = false
  readonly #target: HandlersDeps
  readonly #schemas: RunSchemas | undefined
  /** The current handler for each signal or update, by `addressOfWait`. */
  readonly #byAddress = new Map<string, Registration>()

  constructor(target: HandlersDeps, schemas: RunSchemas | undefined) {
    this.#target = target
    this.#schemas = schemas
  }

  /** Describes the handlers that take further messages. */
  get active(): HandlerSpec[] {
    return [...this.#byAddress.values()].filter((each) => this.#isActive(each)).map(({ spec }) => spec)
  }

  /** Returns a function that removes the handler. */
  set(given: HandlerSpec, callbacks: Callbacks): () => void {
    const scope = this.#target.scopes.current
    const spec: HandlerSpec = { ...given, ...(scope.isNonCancellable && { isNonCancellable: true }) }
    const address = addressOfWait(spec)
    const registration = { ...callbacks, spec, scope, context: new AsyncResource('holdfast') }
    this.#byAddress.set(address, registration)
    return () =>
      this.#target.guard(labelOf(spec), () => {
        if (this.#byAddress.get(address) === registration) this.#byAddress.delete(address)
      })
  }

  isActiveFor(address: string): boolean {
    const registration = this.#byAddress.get(address)
    return registration !== undefined && this.#isActive(registration)
  }

  hasHandlerFor(message: ReceivedSignal): boolean {
    return this.#byAddress.has(addressOf(message))
  }

  /** Calls the validator of an update, if there is one. Returns whether it has refused the update. */
  maybeRefuse(message: ReceivedSignal, data: unknown): boolean {
    const { validator, context } = this.#byAddress.get(addressOf(message))!
    if (validator === undefined) return false
    this.isValidating = true
    try {
      // A replay skips the validator, so it must not draw from the turn's random values.
      const returned = context.runInAsyncScope(() => unwatched(() => validator(cloneRunValue(data))))
      expectSynchronous(`the validator of the update ${message.name}`, returned)
      // A validator that is written as a predicate would otherwise let everything through.
      if (returned === false) throw invalid('the validator returned false; throw RejectedError to refuse an update')
      return false
    } catch (error) {
      this.refuse(message, error)
      return true
    } finally {
      this.isValidating = false
    }
  }

  refuse({ name, step, update }: ReceivedSignal, error: unknown): void {
    this.#target.addRejection(step)
    this.#target.addAnswer({ update: update!, outcome: this.#encodeError(name, error) })
  }

  deliver(message: ReceivedSignal, data: unknown): void {
    const { name, arrivedAt } = message
    if (arrivedAt !== undefined && arrivedAt > this.latest.arrivedAt) this.latest = { name, arrivedAt }
    const registration = this.#byAddress.get(addressOf(message))!
    registration.context.runInAsyncScope(() => runAsRoot(() => this.#call(registration, message, data)))
  }

  removeAll(): void {
    this.#byAddress.clear()
  }

  #isActive({ scope }: Registration): boolean {
    return lostBranchOf(scope) === undefined && (scope.isNonCancellable || !this.areCancelled)
  }

  async #call({ handler, spec }: Registration, message: ReceivedSignal, data: unknown): Promise<void> {
    const target = this.#target
    const { name, step, update } = message
    const guard = (action: () => void) => target.guard(labelOf(spec), action)
    this.running++
    if (update === undefined) this.runningForSignals++
    try {
      const returned = handler(data)
      // Await only a promise, so that a synchronous handler counts as finished before any code that it has woken runs.
      const reply = returned instanceof Promise ? await returned : returned
      // The guard also notices a signal's handler that has awaited something other than a step.
      guard(() => {
        if (update !== undefined) target.addAnswer({ update, outcome: this.#encodeReply(name, reply) })
      })
    } catch (error) {
      if (update !== undefined && target.isRefusal(step, error)) guard(() => this.refuse(message, error))
      else if (!isCancellation(error)) target.onHandlerError(error, message)
    }
    this.running--
    if (update === undefined) this.runningForSignals--
  }

  #encodeReply(name: string, reply: unknown): Uint8Array {
    try {
      return encodeAnswer({ reply: validate('the answer', this.#schemas?.updates.get(name)?.output, reply) })
    } catch (error) {
      return this.#encodeError(name, error)
    }
  }

  #encodeError(name: string, error: unknown): Uint8Array {
    if (isCancellation(error)) return encodeAnswer({ rejected: 'CANCELLED', details: messageOf(error) })
    if (error instanceof RejectedError) {
      try {
        return encodeAnswer(rejectionOutcome(error))
      } catch (encodingError) {
        return this.#encodeError(name, encodingError)
      }
    }
    this.#target.log.warn(`the handler of the update ${name} failed: ${messageOf(error)}`)
    return encodeAnswer({ rejected: 'FAILED', details: toStepError(name, describeFailure(error)) })
  }
}

export function isCancellation(error: unknown): boolean {
  return error instanceof CancelledError || (error instanceof AggregateError && error.errors.some(isCancellation))
}

/** Whether an error is of a class that JavaScript itself throws for a mistake in the code. */
export function isProgrammingError(error: unknown): boolean {
  return [TypeError, ReferenceError, RangeError, SyntaxError].some((type) => error instanceof type)
}

function encodeAnswer(outcome: Outcome): Uint8Array {
  return encodeRunValue('the answer', outcome, ANSWER_BYTES_MAX)
}

function addressOf({ name, update }: ReceivedSignal): string {
  return addressKey({ name, isUpdate: update !== undefined })
}

function labelOf({ isUpdate, target }: HandlerSpec): string {
  return `${isUpdate ? 'onUpdate' : 'onSignal'}('${target}')`
}
