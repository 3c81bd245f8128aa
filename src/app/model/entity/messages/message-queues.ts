import type { PendingMessage } from '../rows.js'
import { QueuedStarts } from './queued-starts.js'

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

/** Names an entity that messages are sent to. `queue` is set for the start of a run that joins its workflow's queue. */
export type Receiver = Pick<PendingMessage, 'type' | 'to' | 'queue'>

/** Divides an outbox by receiver. No queue is ever empty. */
export class MessageQueues {
  readonly byType = new Map<string, TypeQueues>()
  /** Null until there is one. */
  #starts: QueuedStarts | null = null

  get starts(): Pick<QueuedStarts, 'before'> | null {
    return this.#starts
  }

  add(message: PendingMessage): void {
    const ofType = this.byType.get(message.type) ?? { bytes: 0, receivers: new Map<string, ReceiverQueue>() }
    const queue = ofType.receivers.get(message.to) ?? { bytes: 0, messages: new Set() }
    this.byType.set(message.type, ofType)
    ofType.receivers.set(message.to, queue)
    ofType.bytes += message.bytes
    queue.bytes += message.bytes
    queue.messages.add(message)
    if (message.queue === undefined) return
    this.#starts ??= new QueuedStarts()
    this.#starts.add(message)
  }

  remove(message: PendingMessage): void {
    const ofType = this.byType.get(message.type)!
    const queue = ofType.receivers.get(message.to)!
    ofType.bytes -= message.bytes
    queue.bytes -= message.bytes
    queue.messages.delete(message)
    if (message.queue !== undefined) this.#starts!.remove(message)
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
   *
   * The starts for one key of a workflow's queue wait for each other, and so count as those for one receiver.
   */
  backlogOf(receiver: Receiver): number {
    const own = Math.max(this.queueOf(receiver)?.bytes ?? 0, this.#starts?.bytesFor(receiver) ?? 0)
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
