import type { PendingMessage } from '../rows.js'

interface Link {
  readonly message: PendingMessage
  previous: Link | undefined
  next: Link | undefined
}

type Target = Pick<PendingMessage, 'type' | 'queue'>

/**
 * Links a sender's undelivered starts for each queue, in the order in which they were sent. They go to different runs,
 * so the outbox does not otherwise keep them in order. Any of them can leave the middle, as when it is discarded.
 */
export class QueuedStarts {
  /** By message id. */
  readonly #links = new Map<string, Link>()
  /** The newest start for each queue, and the size of all of them, by `nameOf`. */
  readonly #queues = new Map<string, { last: Link; bytes: number }>()

  /** Returns the start that must reach the queue just before this one. */
  before({ id }: PendingMessage): PendingMessage | undefined {
    return this.#links.get(id)?.previous?.message
  }

  bytesFor(target: Target): number {
    return this.#queues.get(nameOf(target))?.bytes ?? 0
  }

  add(message: PendingMessage): void {
    const { last: previous, bytes = 0 } = this.#queues.get(nameOf(message)) ?? {}
    const link: Link = { message, previous, next: undefined }
    if (previous !== undefined) previous.next = link
    this.#links.set(message.id, link)
    this.#queues.set(nameOf(message), { last: link, bytes: bytes + message.bytes })
  }

  remove(message: PendingMessage): void {
    const { previous, next } = this.#links.get(message.id)!
    const queue = this.#queues.get(nameOf(message))!
    this.#links.delete(message.id)
    queue.bytes -= message.bytes
    if (previous !== undefined) previous.next = next
    if (next !== undefined) next.previous = previous
    else if (previous !== undefined) queue.last = previous
    else this.#queues.delete(nameOf(message))
  }
}

function nameOf({ type, queue }: Target): string {
  return `${type}/${queue}`
}
