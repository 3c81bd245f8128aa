import type { HoldfastError } from '../../../common/base/errors.js'
import type { Outcome } from '../../model/entity/calls/outcome.js'
import type { EntityKey, QuarantinedInput } from '../../model/entity/rows.js'
import {
  inputOf,
  normalizeInvocation,
  type TimeLimit,
  type ViewCall,
  type ViewInvocation,
} from '../../model/entity/views/view.js'
import { type OperationOutcome, OTHER, outcomeOfFailure } from '../base/operations.js'
import type { Invocation } from '../base/ports.js'
import { failureCauseOf } from './failure-cause.js'
import { logHandlerError } from './log-messages.js'
import { quarantineError } from './quarantine.js'
import type { ShardServices } from './services.js'

/** A watched view that fails is tried again every second, for each of its arguments, which would flood the log. */
const VIEW_LOG_INTERVAL_MS = 60_000

/** The invocations of an entity that have blocked a host, and that are therefore not run again. */
export interface Quarantine {
  readonly inputs: readonly QuarantinedInput[]
  /** The cluster time at which it expires. */
  readonly untilMs: number
}

/** What the guard uses of its `Activation`. */
interface GuardedEntity {
  readonly key: EntityKey
  readonly shard: Pick<ShardServices, 'definition' | 'host'>
  /** Tells the host's `MemoryManager` that the state is about to be decoded. */
  onStateUsed(): void
}

/**
 * Protects the host from the handlers of one entity. They run in a clean async context and under the watchdog, and
 * those that have blocked a host before are refused or get a time limit (decision 0048).
 */
export class HandlerGuard {
  /** Every load of the entity sets this. */
  quarantine: Quarantine | null = null
  readonly #entity: GuardedEntity
  #nextViewLogMs = 0

  constructor(entity: GuardedEntity) {
    this.#entity = entity
  }

  /** Runs code that uses the entity's durable state. `invocation` tells the watchdog what to quarantine if it hangs. */
  run<T>(action: () => T, invocation?: Invocation): T {
    const { shard, key } = this.#entity
    this.#entity.onStateUsed()
    return shard.host.ports.userCode.runEntity(key, action, invocation)
  }

  /**
   * Runs code that does not need the durable state, such as a schema or a live view.
   *
   * @throws HoldfastError `COMMAND_FAILED` if the invocation is quarantined.
   */
  runUnlessQuarantined<T>(action: () => T, invocation: Invocation): T {
    const { shard, key } = this.#entity
    const error = this.quarantineErrorOf(invocation)
    if (error !== null) throw error
    return shard.host.ports.userCode.runEntity(key, action, invocation)
  }

  /** Runs a view of the durable state. Returns a failed outcome instead if it is quarantined. */
  runView<T>(request: ViewInvocation, evaluate: (call: ViewCall) => T): T | Outcome {
    const view = this.#entity.shard.definition.views.get(request.view)
    const input = inputOf(normalizeInvocation(view, request))
    const handler = `the view ${request.view}`
    const timeLimit = this.timeLimitOf(handler)
    const invocation = { handler, input, timeLimit }
    const error = this.quarantineErrorOf(invocation)
    if (error !== null) {
      this.countView(request, 'failed', null, error)
      return { failed: error.code, message: error.message }
    }
    let outcome: OperationOutcome = 'ok'
    let thrown: HoldfastError | undefined
    const onRejection = () => {
      outcome = 'rejected'
    }
    const onFailure = (failure: HoldfastError) => {
      outcome = outcomeOfFailure(failure)
      thrown = failure
      this.maybeLogViewFailure(failure)
    }
    const { clock } = this.#entity.shard.host.ports
    const startedMs = clock.monotonicMs()
    const result = this.run(() => evaluate({ ...request, timeLimit, onRejection, onFailure }), invocation)
    this.countView(request, outcome, clock.monotonicMs() - startedMs, thrown)
    return result
  }

  /** Counts an evaluation of a view of the durable state. A caller can ask for any name. */
  countView(
    { view }: ViewInvocation,
    outcome: OperationOutcome,
    durationMs: number | null,
    error?: HoldfastError,
  ): void {
    const { host, definition } = this.#entity.shard
    if (!definition.isUserCode) return
    const name = definition.views.has(view) ? view : OTHER
    const cause = error && failureCauseOf(this.#entity, error)
    host.ports.operations.record({ kind: 'view', type: definition.type, name }, outcome, durationMs, cause)
  }

  /** Logs the failure of a view, unless its caller is at fault, or this entity has logged one recently. */
  maybeLogViewFailure(failure: HoldfastError): void {
    const { host, definition } = this.#entity.shard
    const nowMs = host.ports.clock.monotonicMs()
    if (!definition.isUserCode || failure.code !== 'COMMAND_FAILED' || nowMs < this.#nextViewLogMs) return
    this.#nextViewLogMs = nowMs + VIEW_LOG_INTERVAL_MS
    logHandlerError(host.ports.logger, failure)
  }

  /** Returns the error with which a quarantined invocation fails, or null if it may run. */
  quarantineErrorOf(invocation: Invocation): HoldfastError | null {
    return this.quarantine && quarantineError(this.#entity.key, this.quarantine.inputs, invocation)
  }

  /** A handler that has blocked a host runs with a time limit from then on, so that it need not be disabled. */
  timeLimitOf(handler: string): TimeLimit | undefined {
    const { host, definition } = this.#entity.shard
    // The code of built-in types is ours, and is not written to be interrupted.
    if (!definition.isUserCode) return undefined
    // After a failover, the provisional quarantine is known before the watchdog has listed the handler.
    const isQuarantined = this.quarantine?.inputs.some((each) => each.handler === handler)
    const hasBlockedHost = isQuarantined || host.blockingHandlers.has(definition.type, handler)
    return hasBlockedHost ? host.ports.userCode.timeLimit : undefined
  }
}
