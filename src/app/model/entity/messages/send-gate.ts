/** Applies backpressure to a handler's messages. The host decides which receivers are full, and the machine enforces it. */
import { HoldfastError } from '../../../../common/base/errors.js'
import type { AppLimits } from '../limits.js'
import type { Commit } from '../log/commit.js'
import type { PendingWork } from '../pending/pending-work.js'
import { type Receiver, receiverName } from './message-queues.js'

/** Limits where one handler may send. See `EntityMachine.withGate`. */
export interface SendGate {
  isFull(receiver: Receiver): boolean
  /** If set, the state is encoded first, so that a refused transition can be undone without a reload. */
  readonly expectsRefusal: boolean
}

/** Thrown instead of taking a transition that would send to a full receiver. */
export class ReceiverFullError extends Error {
  override readonly name = 'ReceiverFullError'
  readonly receiver: Receiver

  constructor({ type, to, queue }: Receiver) {
    super(`${receiverName({ type, to })} is full`)
    this.receiver = { type, to, ...(queue && { queue }) }
  }
}

interface SendingEntity {
  readonly limits: AppLimits
  readonly pending: PendingWork
  readonly isOutboxExhausted: boolean
}

/** @throws ReceiverFullError if the gate refuses one of a commit's messages. */
export function expectRoomToSend(sender: SendingEntity, gate: SendGate, { sends }: Commit): void {
  const refused = sends?.find((message) => sender.isOutboxExhausted || gate.isFull(message))
  if (refused !== undefined) throw new ReceiverFullError(refused)
}

/**
 * Returns the error for a call to an entity whose outbox exceeds its hard limit. If the gate says that the caller can
 * wait without risking a deadlock, the error tells it to wait. Any other call fails, which stops a runaway cycle of
 * messages.
 */
export function outboxExhaustedError({ limits, pending }: SendingEntity, gate: SendGate | undefined): Error {
  const fullest = pending.queues.fullest()
  if (gate?.isFull(fullest)) return new ReceiverFullError(fullest)
  const advice = 'look for a cycle of entities that sends more messages than it receives'
  return new HoldfastError('TOO_LARGE', `its outbox holds more than ${limits.outboxBytesMax} bytes; ${advice}`)
}
