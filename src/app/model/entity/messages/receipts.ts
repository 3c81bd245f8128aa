/**
 * Receipts give a message a definite outcome, however late it is delivered.
 *
 * An entity recognizes a repeated call by its log, which is trimmed. A receipt is a copy of the outcome that is written
 * with the commit, and stays until the sender has recorded the outcome and releases it. So a call that is older than
 * the log and has no receipt either never ran, or is a stray duplicate that nobody waits for. The entity rejects it as
 * expired, and a sender that is still waiting sends it again under a new id.
 *
 * Keeping all logs while any run has an undelivered message would save the row, but one suspended entity would then
 * stop all trimming. A receipt includes the reply, and outlives even its entity's deletion while the sender has no
 * host.
 */
import { type EntityKey, keys, type MessageContent, type PendingMessage, type RowKey, type RowWrite } from '../rows.js'

/** The code of that rejection. */
export const MESSAGE_EXPIRED = '$MESSAGE_EXPIRED'

export function receiptKey({ shard, id }: EntityKey, callId: string): RowKey {
  return keys.index(shard, 'receipts', id, callId)
}

/** Returns the write that stores an encoded outcome, or that deletes the receipt if `outcome` is null. */
export function receiptRow(entity: EntityKey, callId: string, outcome: Uint8Array | null): RowWrite {
  return { key: receiptKey(entity, callId), value: outcome, dedupKey: `receipt ${callId}` }
}

/** Returns the message that deletes the receipt of a settled message. */
export function releaseOf({ type, to, id }: PendingMessage): MessageContent {
  return { type, to, name: ':release', args: [id], receipt: 'release' }
}
