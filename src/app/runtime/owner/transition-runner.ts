import { backoffMs } from '../../../common/base/backoff.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { EntityMachine, Transition } from '../../model/entity/machine.js'
import type { Receiver } from '../../model/entity/messages/message-queues.js'
import { ReceiverFullError, type SendGate } from '../../model/entity/messages/send-gate.js'
import { entityName, type Suspension } from '../../model/entity/rows.js'
import type { Operation, OperationOutcome } from '../base/operations.js'
import type { Invocation } from '../base/ports.js'
import type { ActiveEntity } from './active-entity.js'
import { failureCauseOf } from './failure-cause.js'
import { loggerFor, logHandlerError } from './log-messages.js'

/** The backoff before retrying a failed timer handler, tick or driver transition. */
export const HANDLER_BACKOFF = { initialMs: 1_000, maxMs: 30_000 }

export interface TransitionAttempt {
  /** Runs the handler on the machine. It returns null if there is nothing to commit. */
  readonly take: () => Transition | null
  /** Set if a handler of the user runs, which can be quarantined. */
  readonly invocation?: Invocation | undefined
  /** Under which name that handler is counted. */
  readonly operation?: Omit<Operation, 'type'> | undefined
  /** Called if a handler of the user has failed. Whoever has asked for the transition decides when to try again. */
  readonly onFailure?: (error: HoldfastError) => void
  /** If the transition sends to a receiver that the gate considers full, it is undone, and `onRefused` is called. */
  readonly gate?: SendGate | undefined
  readonly onRefused?: (receiver: Receiver) => void
}

interface AttemptResult {
  readonly outcome: OperationOutcome
  readonly error?: HoldfastError
}

/** An entity whose parts take transitions. */
export interface TransitioningEntity extends ActiveEntity {
  readonly transitions: TransitionRunner
}

interface SuspendableEntity extends ActiveEntity {
  suspend(suspension: Suspension): void
}

/**
 * Takes the transitions of an entity that have no waiting caller. They are caused by timers, ticks, presence, settled
 * messages and drivers. Unlike a call, such a transition commits nothing if it fails.
 *
 * A failure of the user's code never suspends the entity, because any caller could provoke one with bad arguments. If
 * a built-in type keeps failing, its state is damaged. It backs off, and is eventually suspended.
 */
export class TransitionRunner {
  /** The cluster time before which the entity fires no timers, because a transition of a built-in type has failed. */
  backoffUntilMs = 0
  readonly #entity: SuspendableEntity
  #failuresInARow = 0

  constructor(entity: SuspendableEntity) {
    this.#entity = entity
  }

  /**
   * Takes and records a transition. Returns false if it has failed or was refused, after which the entity may be
   * reloading.
   */
  attempt(machine: EntityMachine, attempt: TransitionAttempt): boolean {
    const { type, isUserCode } = machine.definition
    const { clock, operations } = this.#entity.shard.host.ports
    const startedMs = clock.monotonicMs()
    const { outcome, error } = this.#take(machine, attempt)
    if (isUserCode && attempt.operation !== undefined) {
      const { kind, name } = attempt.operation
      const cause = error && failureCauseOf(this.#entity, error)
      operations.record({ kind, type, name }, outcome, clock.monotonicMs() - startedMs, cause)
    }
    return outcome === 'ok'
  }

  endBackoff(): void {
    this.#failuresInARow = 0
    this.backoffUntilMs = 0
  }

  #take(machine: EntityMachine, { take, invocation, onFailure, gate, onRefused }: TransitionAttempt): AttemptResult {
    const entity = this.#entity
    try {
      const quarantineError = invocation && entity.guard.quarantineErrorOf(invocation)
      if (quarantineError) throw quarantineError
      const transition = entity.guard.run(() => machine.withGate(gate, take), invocation)
      if (transition !== null) entity.record(machine, transition)
      this.#failuresInARow = 0
      return { outcome: 'ok' }
    } catch (error) {
      if (error instanceof ReceiverFullError) onRefused?.(error.receiver)
      else if (error instanceof HoldfastError) this.#onFailure(machine, error, onFailure)
      else throw error
      entity.reloadIfStale()
      return error instanceof ReceiverFullError ? { outcome: 'refused' } : { outcome: 'failed', error }
    }
  }

  #onFailure(machine: EntityMachine, error: HoldfastError, onUserFailure: TransitionAttempt['onFailure']): void {
    const { shard, key } = this.#entity
    const { random } = shard.host.ports
    const logger = loggerFor(shard, key.id)
    logHandlerError(logger, error)
    if (machine.definition.isUserCode) return onUserFailure?.(error)

    this.backoffUntilMs = shard.nowMs() + backoffMs(random, this.#failuresInARow, HANDLER_BACKOFF)
    shard.setAlarm(key.id, this.backoffUntilMs)
    this.#failuresInARow++
    const failures = this.#failuresInARow
    if (!machine.limits.exceeds('failuresMax', failures + 1)) return
    logger.log('error', `${entityName(key)} is suspended after ${failures} failures in a row`)
    this.#entity.suspend({ reason: `${failures} failures in a row, the last: ${error.message}`.toWellFormed() })
  }
}
