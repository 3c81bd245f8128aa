/** Decides what the sender of a message does once the receiver has responded. */

import { messageOf, type Outcome, RejectedError } from '../calls/outcome.js'
import type { HandlerContext } from '../context.js'
import type { EntityDefinition } from '../definition.js'
import type { DeadLetterMessage, EntityKey, PendingMessage, RowWrite } from '../rows.js'
import { decode, encode } from '../values/values.js'
import { deadLetterKey, parseMessageId } from './message.js'

/** What happens besides the message leaving the outbox. */
export type Settlement =
  | { readonly kind: 'delivered' }
  /** A handler of the sender learns the outcome. `what` names it in errors. */
  | { readonly kind: 'handled'; readonly what: string; readonly handler: (ctx: HandlerContext) => unknown }
  | { readonly kind: 'deadLettered'; readonly deadLetter: DeadLetterMessage }

interface SendingEntity {
  readonly definition: EntityDefinition
  readonly createdRevision: number | null
  readonly isOutboxExhausted: boolean
}

/**
 * A message that was rejected or has failed goes to `onRejected`. It is dead-lettered instead if there is no such handler,
 * its outcome is unknown, its sender has been deleted, an operator has resent it, or the outbox exceeds its hard limit.
 *
 * @param lastError - The last error of an `onRejected` that keeps failing. If given, the message is dead-lettered.
 */
export function decideSettlement(
  sender: SendingEntity,
  message: PendingMessage,
  outcome: Outcome,
  lastError: string | undefined,
): Settlement {
  const { onSettled, onRejected } = sender.definition
  if (onSettled !== undefined)
    return { kind: 'handled', what: 'a step', handler: (ctx) => onSettled(ctx as never, message as never, outcome) }
  const rejection = rejectionOf(outcome)
  if (rejection === null) return { kind: 'delivered' }

  const isSenderDeleted = sender.createdRevision === null || message.revision < sender.createdRevision
  const isUnknown = 'failed' in outcome && outcome.failed === 'OUTCOME_UNKNOWN'
  const hasHandler = onRejected !== undefined && lastError === undefined
  if (!hasHandler || isSenderDeleted || isUnknown || message.isResent || sender.isOutboxExhausted) {
    // `messageOf` truncates the texts, which together with the message might not fit into one row.
    const reason = messageOf(rejection.message) + (lastError === undefined ? '' : `; then ${lastError}`)
    return { kind: 'deadLettered', deadLetter: { message, code: messageOf(rejection.code), reason } }
  }
  // The handler gets a copy, because the message stays in the outbox if the handler changes it and then fails.
  const { type, to, name, args } = decode<PendingMessage>(encode(message))
  const handler = (ctx: HandlerContext) => onRejected(ctx, { type, to, name, args }, rejection)
  return { kind: 'handled', what: 'the onRejected handler', handler }
}

export function deadLetterRow(sender: EntityKey, deadLetter: DeadLetterMessage): RowWrite {
  return { key: deadLetterKey(sender, parseMessageId(deadLetter.message.id)), value: encode(deadLetter) }
}

/** Returns null if the message has succeeded. */
function rejectionOf(outcome: Outcome): RejectedError | null {
  if ('rejected' in outcome) return new RejectedError(outcome.rejected, outcome.details)
  return 'failed' in outcome ? new RejectedError(outcome.failed, outcome.message) : null
}
