/**
 * Reads how far the indexes of an entity type are built. It needs no running host.
 *
 * An index is ready once every shard record says so, and is current if the latest release of the app declares it.
 */
import type { Holdfast } from '../../../../client/types.js'
import {
  type IndexCatalog,
  isCurrentIndex,
  isInUse,
  type RegisteredIndex,
} from '../../../model/entity/indexes/catalog.js'
import { type IndexProgress, isMigrating, isRefreshing } from '../../../model/entity/indexes/progress.js'
import { indexKeys } from '../../../model/entity/indexes/rows.js'
import type { IndexStatus } from '../../../model/index-types.js'
import { readShardRecords, type StoredEntityType } from '../inspect/lists.js'

const BLOCKERS_MAX = 100

export async function readIndexStatuses(db: Holdfast, type: StoredEntityType): Promise<IndexStatus[]> {
  const catalog = await db.get<IndexCatalog>(indexKeys.catalog(type.app, type.type))
  if (catalog === undefined || !isInUse(catalog)) return []
  const shards = (await readShardRecords(db, type)).map((record) => record?.indexes)
  return catalog.indexes.map((index) => statusOf(index, catalog, shards))
}

/** Says how far a build is, and what to do if it is blocked. */
export function describeBuild({ shards, readyShards, entities, blockedBy: [blocker] }: IndexStatus): string {
  const others = readyShards < shards ? `, and the others have indexed ${entities} entities` : ''
  const progress = `${readyShards} of ${shards} shards are complete${others}`
  if (blocker === undefined) return progress
  const advice = 'The build continues once a command or a deploy has corrected that entity, or it is deleted'
  return `${progress}. It is blocked by the entity ${blocker.id}: ${blocker.error}. ${advice}`
}

/** Returns what a table of indexes shows beside the state. It is empty for a current index that is ready. */
export function describeIndexState(status: IndexStatus): string {
  const notes = [
    status.state !== 'ready' && describeBuild({ ...status, blockedBy: [] }),
    status.isRefreshing && 'entries are being refreshed after a deploy',
    !status.isCurrent && 'kept for a rollback',
  ]
  return notes.filter(Boolean).join('; ')
}

export function describeNotReady(type: string, status: IndexStatus): string {
  const remedy = status.isCurrent ? "Retry later, or await the index's ready()" : 'Deploy a release that declares it'
  const advice = status.state === 'blocked' ? '' : `. ${remedy}`
  return `the index ${status.name} of ${type} is not ready: ${describeBuild(status)}${advice}`
}

function statusOf(
  index: RegisteredIndex,
  catalog: IndexCatalog,
  shards: readonly (IndexProgress | undefined)[],
): IndexStatus {
  const { name, id, on, include } = index
  const builds = shards.flatMap((shard) => shard?.builds.filter((build) => build.id === id) ?? [])
  const blockedBy = builds.flatMap((build) => build.blockedBy ?? []).slice(0, BLOCKERS_MAX)
  const readyShards = shards.filter((shard) => shard?.ready.includes(id) && !isMigrating(shard)).length
  const unfinished = blockedBy.length > 0 ? 'blocked' : 'building'
  return {
    name,
    id,
    on,
    include,
    state: readyShards === shards.length ? 'ready' : unfinished,
    isCurrent: isCurrentIndex(catalog, index),
    isRefreshing: shards.some((shard) => shard !== undefined && isRefreshing(shard, catalog)),
    shards: shards.length,
    readyShards,
    entities: builds.reduce((sum, { entities }) => sum + entities, 0),
    blockedBy,
  }
}

/** Returns the warning for an index that is read during a refresh. */
export function describeRefresh(index: string): string {
  const problem = `${index} is still being compared with the migrated states, and has the earlier values meanwhile`
  return `${problem}; if this release changes a function or constant that a migration uses for an indexed field, rebuild it in the console`
}
