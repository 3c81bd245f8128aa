/** What an entity adds to the start of a run that must keep its order. See workflow/effects/tickets.ts. */
import type { Deploy } from '../deploy.js'
import type { MessageContent } from '../rows.js'

/** Where and when a message is sent. */
export interface MessageOrigin {
  /** Tells the message from all others that are sent at the same time. */
  readonly name: string
  readonly nowMs: number
  readonly sender: { readonly deploy?: Deploy; readonly appFormat?: () => number }
}

export interface OrderedStart {
  /** Goes with the start, to the run. */
  readonly start: Pick<MessageContent, 'ticket' | 'queue'>
  /** Follows the start, and goes to the limiter. The queue of a workflow has none. */
  readonly enqueue?: MessageContent
}
