/** Reads the outboxes of entities directly from the store, so no host is needed. */
import type { Holdfast } from '../../../../client/types.js'
import type { WaitingMessage } from '../../../model/app-types.js'
import { PendingWork } from '../../../model/entity/pending/pending-work.js'
import { type EntityKey, keys, parseTimerKey, type RowKey, shardNumber } from '../../../model/entity/rows.js'
import { readEntity } from '../../base/log.js'
import { readShardRecords, type StoredEntityType, shardsOf } from './lists.js'

const PAGE_ROWS = 256

/** Returns the outbox of an entity, which may have been deleted, oldest message first. */
export async function readWaitingMessages(db: Holdfast, key: EntityKey): Promise<WaitingMessage[]> {
  const { tail } = await readEntity(db, key)
  const pending = PendingWork.after(tail)
  return [...pending.messages.values()].map(({ id, type, to, name, args, issuedAt }) => {
    return { id, from: key.id, type, to, name, args, sentAt: issuedAt }
  })
}

/** Yields the waiting messages of the entity `id`, or of all entities of a type, sender by sender. */
export async function* listWaitingMessages(
  db: Holdfast,
  stored: StoredEntityType,
  id?: string,
): AsyncGenerator<WaitingMessage> {
  const { app, type, shards } = stored
  const senders = id === undefined ? possibleSenders(db, stored) : [id]
  for await (const sender of senders)
    yield* await readWaitingMessages(db, { shard: { app, type, number: shardNumber(sender, shards) }, id: sender })
}

/**
 * Yields the ids of all entities that have waiting messages, and of some that only have timers.
 *
 * No index lists the outboxes, so this uses each shard's timer index, which has the time from which an entity may have
 * work due. A message is due as soon as it is sent, and none was sent after the shard's last commit. So every sender
 * has an entry at or before `lastCommitAt`.
 */
async function* possibleSenders(db: Holdfast, stored: StoredEntityType): AsyncGenerator<string> {
  const records = await readShardRecords(db, stored)
  for (const shard of shardsOf(stored)) {
    const lastCommitAt = records[shard.number]?.lastCommitAt
    if (lastCommitAt === undefined) continue
    const end = keys.index(shard, 'timers', lastCommitAt + 1)
    // An entity's entry can move to a later time while we read, and would then appear on a second page.
    const seen = new Set<string>()
    for (let start: RowKey | null = keys.index(shard, 'timers'); start !== null;) {
      const rows = db.scan({ start, end, limit: PAGE_ROWS, keysOnly: true })
      const page: RowKey[] = await Array.fromAsync(rows, ({ key }) => key as RowKey)
      for (const id of page.map((key) => parseTimerKey(key).id)) {
        if (!seen.has(id)) yield id
        seen.add(id)
      }
      // Appending null gives the smallest key after the last one.
      start = page.length < PAGE_ROWS ? null : [...page.at(-1)!, null]
    }
  }
}
