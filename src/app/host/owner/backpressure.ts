import type { Call, EntityMachine } from '../../entity/machine.js'
import { type Commit, entityName } from '../../entity/rows.js'
import { type Failure, failure } from '../messages.js'

/** How long a refusal postpones log trimming. The sender retries much sooner, and each refusal renews the hold. */
const LOG_HOLD_MS = 30_000

/**
 * Decides which work must wait for an entity's outbox to drain (decision 0050).
 *
 * A handler cannot be undone cheaply, so we must predict whether it will send: a command or timer waits if it has sent
 * a message since the entity was loaded. Other handlers keep working, so a chat room can still remove the member whose
 * inbox causes the backlog.
 */
export class Backpressure {
  /** Until this cluster time the log must not be trimmed, because a refused call needs it for deduplication. */
  holdsLogUntilMs = 0
  readonly #sendingCommands = new Set<string>()
  readonly #sendingTimers = new Set<string>()

  /** Notes the handler of a commit that has sent messages. */
  onSent({ call, fired }: Commit): void {
    if (call !== undefined) this.#sendingCommands.add(call.name)
    if (fired !== undefined) this.#sendingTimers.add(handlerNameOf(fired))
  }

  /**
   * For a message, the limit is raised by the size of its sender's outbox. So the entity with the largest outbox is
   * never refused, and entities that send to each other cannot deadlock.
   */
  blocksCall(machine: EntityMachine, { name }: Call, senderOutboxBytes = 0): boolean {
    return mustWait(machine, this.#sendingCommands.has(name), senderOutboxBytes)
  }

  /** Timers have twice the limit, so that callers that keep the outbox full do not starve them. */
  blocksTimer(machine: EntityMachine, name: string): boolean {
    return mustWait(machine, this.#sendingTimers.has(handlerNameOf(name)), machine.limits.outboxBytesTarget)
  }

  /**
   * Postpones log trimming if a refused call is about to become older than the retention. Without the log since
   * `issuedAt`, the entity could not tell that the call has never run, and would answer its retry with OUTCOME_UNKNOWN.
   */
  onRefused({ definition }: EntityMachine, { issuedAt }: Call, nowMs: number): void {
    if (issuedAt + definition.retentionMs < nowMs + LOG_HOLD_MS) this.holdsLogUntilMs = nowMs + LOG_HOLD_MS
  }
}

/** Returns the retryable reply to a request that has to wait for the outbox, which must not be empty. */
export function outboxFull({ key, pending }: EntityMachine): Failure {
  const { type, to } = pending.messages.values().next().value!
  const problem = `the outbox of ${entityName(key)} is full, and its oldest message is for ${type}/${to}`
  const advice = 'retry later, and check that this receiver has a host and is not suspended'
  return failure({ code: 'OVERLOADED', message: `${problem}; ${advice}` })
}

function mustWait(machine: EntityMachine, hasSent: boolean, extraBytes: number): boolean {
  const { limits, pending } = machine
  return (
    (hasSent || machine.isOutboxExhausted) && limits.exceeds('outboxBytesTarget', pending.messageBytes - extraBytes)
  )
}

function handlerNameOf(timer: string): string {
  return timer.split(':', 1)[0]!
}
