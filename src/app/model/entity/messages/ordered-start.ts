/** The two messages with which an entity starts a run under an ordered limit. See workflow/effects/tickets.ts. */
import type { Deploy } from '../deploy.js'
import type { MessageContent, Ticket } from '../rows.js'

/** Where and when a message is sent. */
export interface MessageOrigin {
  /** Tells the message from all others that are sent at the same time. */
  readonly name: string
  readonly nowMs: number
  readonly deploy?: Deploy | undefined
}

export interface OrderedStart {
  /** Goes with the start, to the run. */
  readonly ticket: Ticket
  /** Follows the start, and goes to the limiter. */
  readonly enqueue: MessageContent
}
