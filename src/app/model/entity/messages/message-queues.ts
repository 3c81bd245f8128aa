import type { PendingMessage } from '../rows.js'

/**
 * A weight, and not a cap on the number of receivers. The backlog for one receiver may be a fifth as large as the
 * backlog for all receivers of its type together.
 */
const RECEIVERS_PER_TYPE = 5

/** The undelivered messages for one receiver, in the order in which they were sent. */
export interface ReceiverQueue {
  bytes: number
  readonly messages: Set<PendingMessage>
}

/** The queues of all receivers of one type, by id. */
interface TypeQueues {
  bytes: number
  readonly receivers: Map<string, ReceiverQueue>
}

/** Names an entity that messages are sent to. */
export type Receiver = Pick<PendingMessage, 'type' | 'to'>

/** Divides an outbox by receiver. No queue is ever empty. */
export class MessageQueues {
  readonly byType = new Map<string, TypeQueues>()

  add(message: PendingMessage): void {
    const ofType = this.byType.get(message.type) ?? { bytes: 0, receivers: new Map<string, ReceiverQueue>() }
    const queue = ofType.receivers.get(message.to) ?? { bytes: 0, messages: new Set() }
    this.byType.set(message.type, ofType)
    ofType.receivers.set(message.to, queue)
    ofType.bytes += message.bytes
    queue.bytes += message.bytes
    queue.messages.add(message)
  }

  remove(message: PendingMessage): void {
    const ofType = this.byType.get(message.type)!
    const queue = ofType.receivers.get(message.to)!
    ofType.bytes -= message.bytes
    queue.bytes -= message.bytes
    queue.messages.delete(message)
    if (queue.messages.size === 0) ofType.receivers.delete(message.to)
    if (ofType.receivers.size === 0) this.byType.delete(message.type)
  }

  queueOf({ type, to }: Receiver): ReceiverQueue | undefined {
    return this.byType.get(type)?.receivers.get(to)
  }

  /**
   * Returns the size that counts toward a receiver's limit: its own bytes, and a fifth of those for other receivers of
   * its type. So a type with any number of ids is bounded, and yet blocked receivers leave room for healthy ones. This is
   * the dynamic threshold of shared-memory switches (Choudhury and Hahne 1998).
   */
  backlogOf(receiver: Receiver): number {
    const own = this.queueOf(receiver)?.bytes ?? 0
    const others = (this.byType.get(receiver.type)?.bytes ?? 0) - own
    return own + Math.floor(others / RECEIVERS_PER_TYPE)
  }

  /** Returns the receiver with the largest backlog. The outbox must not be empty. */
  fullest(): Receiver {
    const all = [...this.byType].flatMap(([type, { receivers }]) => [...receivers.keys()].map((to) => ({ type, to })))
    return all.reduce((a, b) => (this.backlogOf(b) > this.backlogOf(a) ? b : a))
  }
}

export function receiverName({ type, to }: Receiver): string {
  return `${type}/${to}`
}
