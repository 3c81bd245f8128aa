import type { Holdfast } from '../../../../client/types.js'
import { invalidArgument } from '../../../../common/base/arguments.js'
import type { DeadLetter, ListDeadLettersOptions } from '../../../model/app-types.js'
import { deadLetterKey, parseMessageId } from '../../../model/entity/messages/message.js'
import { type DeadLetterMessage, keys, parseIdIndexKey, shardNumber } from '../../../model/entity/rows.js'
import { type StoredEntityType, shardsOf } from './lists.js'

/**
 * Yields the dead letters that the entities of a type have sent: messages that failed or were rejected, and are kept
 * for an operator. It reads the store directly, one shard after the other.
 *
 * `after` is the id of the dead letter after which to resume. Such an id contains the type and id of its sender, and so
 * tells in which shard to start.
 */
export async function* readDeadLetters(
  db: Holdfast,
  stored: StoredEntityType,
  { after }: ListDeadLettersOptions = {},
): AsyncGenerator<DeadLetter> {
  const last = after === undefined ? undefined : parseMessageId(after)
  if (last !== undefined && last.type !== stored.type)
    throw invalidArgument('after', after, `the id of a dead letter of ${stored.type}`)
  const first = last === undefined ? 0 : shardNumber(last.id, stored.shards)
  for (const shard of shardsOf(stored).slice(first)) {
    const prefix = keys.index(shard, 'deadLetters')
    // Appending null gives the smallest key after `last`. Numbers sort after strings, so 0 is beyond all sender ids.
    const start = last && shard.number === first ? [...deadLetterKey({ shard, id: last.id }, last), null] : prefix
    for await (const { key, value } of db.scan<DeadLetterMessage>({ start, end: [...prefix, 0] })) {
      const { message, ...cause } = value
      const { id, type, to, name, args, issuedAt } = message
      yield { id, from: parseIdIndexKey(key).id, type, to, name, args, sentAt: issuedAt, ...cause }
    }
  }
}
