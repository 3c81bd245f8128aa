/**
 * Stores an outbox that is too large for its entity's snapshots. A few pending messages are part of
 * each snapshot, which needs no extra rows. Further messages go into overflow rows, which are written with the commit
 * that sends them, and shrink with each commit that settles one.
 */

import type { AppLimits } from '../limits.js'
import type { Commit } from '../log/commit.js'
import type { PendingWork } from '../pending/pending-work.js'
import { type EntityKey, keys, type PendingMessage, type RowWrite, type Snapshot } from '../rows.js'
import { encode } from '../values/values.js'

/** Small messages share a row of about this size, so that the rows of the largest commit fit into one store batch. */
const ROW_BYTES_TARGET = 4 * 1024

/** Applies a commit to the pending work, and appends the changes of overflow rows to `rows`. */
export function applyWithOverflow(
  { key, pending, limits }: { readonly key: EntityKey; readonly pending: PendingWork; readonly limits: AppLimits },
  commit: Commit,
  rows: RowWrite[],
): void {
  const settled = pending.settledBy(commit.cause)
  const changed = commit.sends === undefined ? [] : assignRows(commit.sends, pending, limits)
  if (settled?.overflowRow !== undefined) changed.push(settled)
  pending.apply(commit)
  for (const message of changed) {
    const { revision, overflowRow } = message
    const remaining = pending.messagesInRowOf(message)
    rows.push({
      key: keys.index(key.shard, 'outbox', key.id, revision, overflowRow!),
      value: remaining.length === 0 ? null : encode(remaining),
      dedupKey: `outbox ${revision} ${overflowRow} ${key.id}`,
    })
  }
}

/** Assigns a commit's messages to overflow rows, unless they fit into snapshots. Returns one message of each row. */
function assignRows(sends: readonly PendingMessage[], pending: PendingWork, limits: AppLimits): PendingMessage[] {
  const inlineBytes = sends.reduce((sum, { bytes }) => sum + bytes, pending.inlineMessageBytes)
  if (!limits.exceeds('outboxInlineBytesMax', inlineBytes)) return []
  const firsts: PendingMessage[] = []
  let shared = { row: 0, bytes: ROW_BYTES_TARGET }
  for (const message of sends) {
    // A large message gets its own row, so that it is not rewritten whenever a small neighbor is settled.
    if (message.bytes >= ROW_BYTES_TARGET) {
      firsts.push(message)
      message.overflowRow = firsts.length
    } else {
      if (shared.bytes >= ROW_BYTES_TARGET) {
        firsts.push(message)
        shared = { row: firsts.length, bytes: 0 }
      }
      shared.bytes += message.bytes
      message.overflowRow = shared.row
    }
  }
  return firsts
}

/** Returns the stored form of a snapshot, which only counts the messages that are in overflow rows. */
export function withoutOverflow(snapshot: Snapshot): Snapshot {
  const messages = snapshot.messages.filter(({ overflowRow }) => overflowRow === undefined)
  const overflowCount = snapshot.messages.length - messages.length
  return overflowCount === 0 ? snapshot : { ...snapshot, messages, overflowCount }
}

/** Returns the messages in the order in which they were sent. */
export function inSendOrder(messages: readonly PendingMessage[]): PendingMessage[] {
  return messages.toSorted((a, b) => a.revision - b.revision || positionOf(a) - positionOf(b))
}

function positionOf({ id }: PendingMessage): number {
  return Number(id.slice(id.lastIndexOf('.') + 1))
}
