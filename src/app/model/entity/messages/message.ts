/** Adds the messages that an entity sends to its commit, and builds and parses their ids. */

import { invalidArgument } from '../../../../common/base/arguments.js'
import { type EntityDefinition, isId } from '../definition.js'
import type { Commit } from '../log/commit.js'
import { type EntityKey, entityName, keys, type MessageContent, type PendingMessage, type RowKey } from '../rows.js'
import { encode } from '../values/values.js'

/** Identifies a message among all the messages of its sender: the commit that sent it, and its index in that commit. */
export interface MessagePosition {
  readonly revision: number
  readonly position: number
}

/** Adds a message to the commit that an entity is building. */
export function addMessage(
  {
    definition,
    key,
    state,
    nextRevision: revision,
  }: {
    readonly definition: EntityDefinition
    readonly key: EntityKey
    readonly state: unknown
    readonly nextRevision: number
  },
  commit: Commit,
  content: MessageContent,
): PendingMessage {
  commit.sends ??= []
  // If an earlier log with this id may have had the same revisions, only the timestamp keeps the message id unique.
  const sender = definition.log.reusesRevisions ? `${entityName(key)}@${commit.timeMs}` : entityName(key)
  const id = `${sender}#${revision}.${commit.sends.length}`
  // The message contains its own size. Measure it with a placeholder that takes as many bytes as any real size would.
  const message = { id, revision, issuedAt: commit.timeMs, bytes: 2 ** 24, ...content }
  const traceparent = definition.traceparentOf?.(state) ?? commit.traceparent
  if (traceparent !== undefined) Object.assign(message, { traceparent })
  message.bytes = encode(message).length
  commit.sends.push(message)
  return message
}

/**
 * Splits a message id into its sender and its position.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if it is malformed.
 */
export function parseMessageId(messageId: string): MessagePosition & { readonly type: string; readonly id: string } {
  const match = typeof messageId === 'string' ? /^([^/]+)\/(.+)#(\d{1,15})\.(\d{1,9})$/s.exec(messageId) : null
  const [, type, id, revision, position] = match ?? []
  if (!isId(id)) throw invalidArgument('the message id', messageId, "the id of a dead letter, as in 'room/lobby#17.0'")
  return { type: type!, id: id!, revision: Number(revision), position: Number(position) }
}

export function deadLetterKey({ shard, id }: EntityKey, { revision, position }: MessagePosition): RowKey {
  return keys.index(shard, 'deadLetters', id, revision, position)
}
