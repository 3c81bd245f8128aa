/**
 * Computes when an entity's commits expire. Each shard has a retention index, ordered by time, which tells the log
 * cleaner when to visit which entity.
 */

import type { EntityDefinition } from '../definition.js'
import { type EntityKey, hash, keys, NO_VALUE, type RowWrite } from '../rows.js'

/** How long the log of a deleted entity is kept if its type has `retention: 'forever'`. */
const DELETED_LOG_RETENTION_MS = 86_400_000
/** A busy entity has this many entries in the retention index, and its log is trimmed this often per retention. */
const INTERVALS_PER_RETENTION = 4

/** Returns the age at which commits expire. With `retention: 'forever'`, it applies only to deleted entities. */
export function commitLifetimeMs({ retentionMs }: Pick<EntityDefinition, 'retentionMs'>): number {
  return Number.isFinite(retentionMs) ? retentionMs : DELETED_LOG_RETENTION_MS
}

/**
 * Returns the time of the retention index entry that covers a commit: the end of the interval that contains `timeMs`.
 * Each entity has its own interval boundaries, so that entries become due evenly over time.
 */
export function retentionIndexTime(definition: EntityDefinition, id: string, timeMs: number): number {
  const intervalMs = Math.ceil(commitLifetimeMs(definition) / INTERVALS_PER_RETENTION)
  return timeMs + intervalMs - ((timeMs + hash(id)) % intervalMs)
}

/** Returns the write that puts an entry into the retention index, or deletes it if `value` is null. */
export function retentionIndexRow({ shard, id }: EntityKey, ms: number, value: Uint8Array | null = NO_VALUE): RowWrite {
  return { key: keys.index(shard, 'retention', ms, id), value, dedupKey: `retention ${ms} ${id}` }
}
