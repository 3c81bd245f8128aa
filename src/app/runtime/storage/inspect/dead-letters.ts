import type { Holdfast } from '../../../../client/types.js'
import { invalidArgument } from '../../../../common/base/arguments.js'
import type { DeadLetter, ListDeadLettersOptions } from '../../../model/app-types.js'
import { deadLetterKey, parseMessageId } from '../../../model/entity/message.js'
import { type DeadLetterMessage, keys, parseIdIndexKey, shardNumber } from '../../../model/entity/rows.js'
import { type StoredEntityType, shardsOf } from './lists.js'

/** Yields the dead-lettered messages that the entities of a type have sent, shard by shard. */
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
    const start = last && shard.number === first ? [...deadLetterKey({ shard, id: last.id }, last), null] : prefix
    for await (const { key, value } of db.scan<DeadLetterMessage>({ start, end: [...prefix, 0] })) {
      const { message, ...cause } = value
      const { id, type, to, name, args, issuedAt } = message
      yield { id, from: parseIdIndexKey(key).id, type, to, name, args, sentAt: issuedAt, ...cause }
    }
  }
}
