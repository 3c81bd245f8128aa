/**
 * Keeps a late retry of a call from creating an erased entity or run again (decision 0142).
 *
 * Normally the entity's log shows that the call has already run. If the log is erased before its retention has passed,
 * a tombstone takes its place. It has only a hash of the id, and the time of the log's last commit. Calls that were
 * issued before that time are refused. The tombstone expires when the log would have.
 *
 * The shard's record also has one such time for all its ids, `erasedAt`. Raising that at once would be simpler, but
 * would refuse the calls in flight that create other entities.
 */
import { createHash } from 'node:crypto'
import type { Holdfast } from '../../../../client/types.js'
import {
  type EntityKey,
  keys,
  NO_VALUE,
  parseTombstoneKey,
  type RowKey,
  type RowWrite,
} from '../../../model/entity/rows.js'

/** Returns the key under which the traces of an erased log are stored. */
export function withHashedId({ shard, id }: EntityKey): EntityKey {
  return { shard, id: createHash('sha256').update(id).digest('base64url') }
}

export function tombstoneKey(hashed: EntityKey, lastCommitMs: number): RowKey {
  return keys.index(hashed.shard, 'tombstones', hashed.id, lastCommitMs)
}

/** Returns a tombstone, and the entry that tells the log cleaner when to delete it. */
export function tombstoneRows(entity: EntityKey, lastCommitMs: number): RowWrite[] {
  const hashed = withHashedId(entity)
  return [
    { key: tombstoneKey(hashed, lastCommitMs), value: NO_VALUE },
    { key: keys.index(hashed.shard, 'retention', lastCommitMs, hashed.id, null), value: NO_VALUE },
  ]
}

/** Returns the time of the last commit that the entity's tombstones stand for, or 0 if it has none. */
export async function readTombstoneMs(db: Holdfast, entity: EntityKey): Promise<number> {
  const prefix = keys.index(entity.shard, 'tombstones', withHashedId(entity).id)
  for await (const { key } of db.scan({ prefix, reverse: true, limit: 1, keysOnly: true }))
    return parseTombstoneKey(key).ms
  return 0
}
