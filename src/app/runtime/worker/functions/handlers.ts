import type { LeveledLogger } from '../../../../common/base/logger.js'
import type { Handler } from '../../../model/entity/definition.js'
import { messageOf, type Outcome, RejectedError, rejectionOutcome } from '../../../model/entity/outcome.js'
import { validate } from '../../../model/entity/schema.js'
import type { RunSchemas } from '../../../model/workflow/api/run-schemas.js'
import { CancelledError } from '../../../model/workflow/errors/cancelled-error.js'
import { describeFailure, toStepError } from '../../../model/workflow/errors/failure.js'
import type { NodeSpec } from '../../../model/workflow/graphs/graph.js'
import { addressOfWait } from '../../../model/workflow/reducers/inbox.js'
import type { UpdateAnswer } from '../../../model/workflow/reducers/turn-actions.js'
import { encodeRunValue } from '../../../model/workflow/rows/large-values.js'
import type { StepTarget } from './step-target.js'

const ANSWER_BYTES_MAX = 64 * 1024

/** The outcome of a handler's waiting step. `update` is the id of the update, or undefined for a signal. */
export interface Received {
  readonly value: unknown
  readonly update: string | undefined
}

/** What the handlers need from the function's `Execution`. */
interface HandlersDeps extends StepTarget {
  readonly log: LeveledLogger
  isOpen(step: string): boolean
  onHandlerError(error: unknown): void
  addAnswer(answer: UpdateAnswer): void
  addRejection(step: string): void
}

interface Registration {
  readonly spec: Omit<NodeSpec, 'inputs'>
  readonly handler: Handler
  /** The name of the step that waits for the next signal. */
  step: string
}

/**
 * Implements `ctx.onSignal` and `ctx.onUpdate` for one execution of a workflow function (decision 0122). An *update* is
 * a signal whose sender gets the handler's answer.
 *
 * A handler is built from ordinary steps. It has one open step that waits for the next signal. When that step receives
 * one, the next such step is added at once, and then the handler is called. So a replay calls handlers in the same
 * order. Calls of `guard` turn an error, or a use of `ctx` at the wrong time, into a fault that stops the execution.
 */
export class Handlers {
  /** The number of calls that have not ended. */
  running = 0
  readonly #target: HandlersDeps
  readonly #schemas: RunSchemas | undefined
  /** The current handler for each signal or update, by `addressOfWait`. */
  readonly #byAddress = new Map<string, Registration>()

  constructor(target: HandlersDeps, schemas: RunSchemas | undefined) {
    this.#target = target
    this.#schemas = schemas
  }

  /** Returns a function that removes the handler. */
  set(spec: Registration['spec'], handler: Handler): () => void {
    const earlier = this.#byAddress.get(addressOfWait(spec))
    if (earlier !== undefined) this.#stopWaiting(earlier)
    const registration = { spec, handler, step: '' }
    this.#byAddress.set(addressOfWait(spec), registration)
    this.#wait(registration)
    return () => this.#target.guard(labelOf(registration), () => this.#stopWaiting(registration))
  }

  /**
   * Adds a step that waits for the next signal. If it is cancelled, no further one follows. The handler runs in the
   * async context of `set`, and so in the same `ctx.race` branch or `ctx.nonCancellable` as the code that has set it.
   */
  #wait(registration: Registration): void {
    const { name, promise } = this.#target.addStep(registration.spec, [])
    registration.step = name
    promise.then(
      (received) => this.#call(registration, received as Received),
      () => {},
    )
  }

  #stopWaiting({ step }: Registration): void {
    if (this.#target.isOpen(step)) this.#target.closeWait({ name: step, status: 'cancelled' })
  }

  async #call(registration: Registration, { value, update }: Received): Promise<void> {
    const target = this.#target
    const { handler, spec, step } = registration
    const guard = (action: () => void) => target.guard(labelOf(registration), action)
    guard(() => this.#wait(registration))
    this.running++
    let outcome: Uint8Array | undefined
    try {
      const returned = handler(value)
      // Await only a promise, so that a synchronous handler counts as finished before any code that it has woken runs.
      const reply = returned instanceof Promise ? await returned : returned
      if (update !== undefined) outcome = this.#encodeReply(spec.target, reply)
    } catch (error) {
      if (update !== undefined) guard(() => target.addRejection(step))
      if (update !== undefined) outcome = this.#encodeError(spec.target, error)
      else if (!isCancellation(error)) target.onHandlerError(error)
    }
    this.running--
    // The guard also notices a signal's handler that has awaited something other than a step.
    guard(() => {
      if (update !== undefined && outcome !== undefined) target.addAnswer({ update, outcome })
    })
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

/** Whether an error is a `CancelledError`, or an `AggregateError` of `Promise.any` that contains one. */
export function isCancellation(error: unknown): boolean {
  return error instanceof CancelledError || (error instanceof AggregateError && error.errors.some(isCancellation))
}

function encodeAnswer(outcome: Outcome): Uint8Array {
  return encodeRunValue('the answer', outcome, ANSWER_BYTES_MAX)
}

function labelOf({ spec }: Registration): string {
  return `${spec.isUpdate ? 'onUpdate' : 'onSignal'}('${spec.target}')`
}
