/** The last stage of erasing an entity. It deletes the remaining rows, and leaves a trace that stops late retries. */

import { keys, type RowWrite, suspensionRows } from '../../../model/entity/rows.js'
import type { Activation } from '../activation.js'
import { countErasedEntity } from './erased-ids.js'
import { tombstoneRows } from './tombstones.js'

/**
 * What keeps a late retry from creating an erased entity again. A `tombstone` names the entity, by a hash of its id.
 * `erasedAt` is one time for the whole shard, and suits a log that is so old that no call in flight can precede its end.
 */
export type ErasureTrace = 'tombstone' | 'erasedAt'

/**
 * Removes the last rows of an entity in one batch. The entity must be loaded and settled. Calls that arrive meanwhile
 * wait, and then see a new entity.
 *
 * @param rows - The deletes of what remains of its log, and any other writes that must be atomic with them.
 */
export function eraseEntity(activation: Activation, rows: readonly RowWrite[], trace: ErasureTrace): void {
  const { shard, key, guard } = activation
  const { timeMs, listing, revision, pending, definition } = activation.requireMachine()
  const writes = [...rows]
  if (pending.wakeAt !== null)
    writes.push({ key: keys.index(key.shard, 'timers', pending.wakeAt, key.id), value: null })
  if (guard.quarantine !== null) writes.push(...suspensionRows(key, null))
  if (trace === 'tombstone') writes.push(...tombstoneRows(key, timeMs))
  writes.push(...countErasedEntity(activation))
  shard.failures.onProgress(key.id, null)

  const stats = shard.commits.add(writes, listing && { id: key.id, before: listing, after: null })
  if (!definition.log.reusesRevisions) stats.purgedRevision = Math.max(stats.purgedRevision, revision)
  if (trace === 'tombstone') stats.tombstonedAt = Math.max(stats.tombstonedAt, timeMs)
  else stats.erasedAt = Math.max(stats.erasedAt, timeMs)
  activation.onErased(timeMs)
}
