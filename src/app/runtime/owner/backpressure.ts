/**
 * Refuses the transitions that send to a full receiver.
 *
 * Only running a handler shows where it sends. So the handler runs behind a `SendGate`, which undoes the transition if
 * one of its receivers is full. The caller of a refused command retries, and a refused timer waits.
 *
 * The limit is per receiver, or one without a host would stop the messages to all others. A refusal is not committed,
 * so the same idempotency key can succeed later. A call to a stalled receiver fails at once, because the caller's later
 * calls wait behind it. A receiver that refuses a message postpones trimming its log, which it needs to tell that the
 * retry is no duplicate. That postponement is lost if the receiver moves.
 */
import type { Call, EntityMachine } from '../../model/entity/machine.js'
import { type Receiver, receiverName } from '../../model/entity/messages/message-queues.js'
import type { SendGate } from '../../model/entity/messages/send-gate.js'
import { parseTimerName } from '../../model/entity/pending/timers.js'
import { entityName } from '../../model/entity/rows.js'
import { type Failure, failure } from '../base/messages.js'

/**
 * A refused timer is tried again after `first`, in case it no longer sends. So that many such timers do not all run at
 * once, each one that is already waiting adds `each`.
 */
const TIMER_RETRY_MS = { first: 5_000, each: 50 }

/** Makes the gates for one entity's handlers, and remembers which of them have been refused. */
export class Backpressure {
  /**
   * The handlers that have been refused before. Only before these is the state copied, so that undoing their transition
   * needs no reload. For any other, the copy would most likely be wasted.
   */
  readonly #refusedHandlers = new Set<string>()
  readonly #waitingTimers = new Map<string, { readonly receiver: Receiver; readonly retryAtMs: number }>()

  /**
   * If the call is itself a message, the limit is raised by `senderBacklogBytes`, which is what its sender has queued
   * for this entity. A transition is then refused only if this entity's backlog is larger than its sender's. That
   * cannot be true all the way around a cycle, so entities that send to each other cannot deadlock.
   */
  gateForCall(machine: EntityMachine, { name }: Call, senderBacklogBytes = 0): SendGate | undefined {
    return this.#gate(machine, `command ${name}`, senderBacklogBytes)
  }

  /** Timers have twice the limit, so that callers that keep a receiver full do not starve them. */
  gateForTimer(machine: EntityMachine, name: string): SendGate | undefined {
    this.#waitingTimers.delete(name)
    return this.#gate(machine, timerHandlerOf(name), machine.limits.outboxBytesTarget)
  }

  /** Returns the time before which a timer must not be tried, as long as no message is settled. */
  timerReadyAtMs(machine: EntityMachine, name: string): number {
    const waiting = this.#waitingTimers.get(name)
    const mustWait = waiting !== undefined && isFull(machine, waiting.receiver, machine.limits.outboxBytesTarget)
    return mustWait ? waiting.retryAtMs : 0
  }

  onTimerRefused({ pending }: EntityMachine, name: string, receiver: Receiver, nowMs: number): void {
    this.#refusedHandlers.add(timerHandlerOf(name))
    for (const each of this.#waitingTimers.keys()) if (!pending.timers.has(each)) this.#waitingTimers.delete(each)
    const retryAtMs = nowMs + TIMER_RETRY_MS.first + TIMER_RETRY_MS.each * this.#waitingTimers.size
    this.#waitingTimers.set(name, { receiver, retryAtMs })
  }

  onCallRefused({ definition }: EntityMachine, { name }: Call): void {
    if (definition.commands.has(name)) this.#refusedHandlers.add(`command ${name}`)
  }

  #gate(machine: EntityMachine, handler: string, extraBytes: number): SendGate | undefined {
    const { limits, pending } = machine
    if (pending.messageBytes - extraBytes <= limits.outboxBytesTarget) return undefined
    return {
      isFull: (receiver) => isFull(machine, receiver, extraBytes),
      expectsRefusal: this.#refusedHandlers.has(handler),
    }
  }
}

export function isFull({ limits, pending }: EntityMachine, receiver: Receiver, extraBytes = 0): boolean {
  return limits.exceeds('outboxBytesTarget', pending.queues.backlogOf(receiver) - extraBytes)
}

/** Returns the reply to a request that would send to a full receiver. */
export function outboxFull({ key, pending }: EntityMachine, receiver: Receiver): Failure {
  const { limitingName, count } = describeBacklog(pending.queues, receiver)
  const sender = entityName(key)
  const problem = `${sender} cannot send to ${receiverName(receiver)} now, because ${count} of its messages wait for ${limitingName}`
  const advice = `retry later, and check that the receiver has a host and is not suspended. See: holdfast outbox list ${sender} --app ${key.shard.app}`
  return failure({ code: 'OVERLOADED', message: `${problem}; ${advice}` })
}

function describeBacklog(queues: EntityMachine['pending']['queues'], receiver: Receiver) {
  const own = queues.queueOf(receiver)
  if (own !== undefined && 2 * own.bytes >= queues.backlogOf(receiver))
    return { limitingName: 'it', count: own.messages.size }
  let count = 0
  for (const { messages } of queues.byType.get(receiver.type)?.receivers.values() ?? []) count += messages.size
  return { limitingName: `receivers of the type ${receiver.type}`, count }
}

function timerHandlerOf(timer: string): string {
  return `timer ${parseTimerName(timer).handler}`
}
