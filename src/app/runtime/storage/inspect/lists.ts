/**
 * Lists apps, their hosts and entity types, and the ids of entities, directly from the store, so no host is needed.
 *
 * Each shard has a shard record with its owner and its counters, and built-in indexes, such as `all` and `suspended`,
 * whose keys are `[shard, [indexName], …]`.
 */

import type { Holdfast } from '../../../../client/types.js'
import { parseAppKey } from '../../../../common/base/app-keys.js'
import { RANGE_BY_RANGE } from '../../../../common/base/range-by-range.js'
import { isName } from '../../../model/entity/definition.js'
import {
  type EntityTypeRow,
  type HostRow,
  keys,
  parseIdIndexKey,
  type RowKey,
  type ShardIndex,
  type ShardKey,
  type ShardRecord,
  shardNumber,
} from '../../../model/entity/rows.js'
import { hostLabel } from '../../../model/entity/shard/host-name.js'
import { LIMITER } from '../../../model/limit/protocol.js'
import { SCHEDULER } from '../../../model/schedule/scheduler.js'
import { isEntityTypeRow, readChecked } from '../../base/row-shapes.js'
import { readAppRegistry } from '../../routing/directory.js'
import { HOST_EXPIRY_MS } from '../../routing/failure-detector.js'
import { readRegistry } from '../../routing/registry.js'

/** Counting the rows of an index stops here, which bounds its cost. */
export const COUNTED_ROWS_MAX = 1_000

/** What is needed to find the rows of an entity type, workflow or consumer. `shards` is their number. */
export interface StoredEntityType {
  readonly app: string
  readonly type: string
  readonly shards: number
}

/** A type with all that its hosts have registered. */
export type RegisteredType = StoredEntityType & EntityTypeRow

/** Lists the registered entity types, workflows and consumers of the given apps. */
export async function readEntityTypes(db: Holdfast, apps: readonly string[]): Promise<RegisteredType[]> {
  const ofApp = async (app: string) =>
    [...(await readRegistry(db, app)).entityTypes].map(([type, row]) => ({ ...row, app, type }))
  return (await Promise.all(apps.map(ofApp))).flat()
}

/** Lists the hosts of the given apps. `seenMs` is the age of a host's last heartbeat at `nowMs`. */
export async function readHosts(db: Holdfast, apps: readonly string[], nowMs: number) {
  const ofApp = async (app: string) => {
    const { hosts, entityTypes } = await readAppRegistry(db, app)
    return [...hosts].map(([host, { writtenMs, silentSinceMs, activations, ...row }]) => {
      const seenMs = Math.max(0, nowMs - writtenMs)
      return {
        ...row,
        app,
        host: hostLabel(host),
        up: silentSinceMs === null && seenMs <= HOST_EXPIRY_MS,
        seenMs,
        entities: activations,
        serves: hostedTypeLabels(row, entityTypes),
      }
    })
  }
  return (await Promise.all(apps.map(ofApp))).flat()
}

export function shardsOf({ app, type, shards }: StoredEntityType): ShardKey[] {
  return Array.from({ length: shards }, (_, number) => ({ app, type, number }))
}

/** Returns the records by shard number. A shard that no host has ever owned has none. */
export function readShardRecords(db: Holdfast, type: StoredEntityType): Promise<(ShardRecord | undefined)[]> {
  return db.getMany<ShardRecord>(shardsOf(type).map(keys.shardRecord), RANGE_BY_RANGE)
}

/** Returns the highest version of an entity type that has claimed any of its shards, or 0. */
export async function readClaimedVersion(db: Holdfast, app: string, type: string): Promise<number> {
  const stored = await readChecked<EntityTypeRow>(db, keys.entityTypes(app, type), isEntityTypeRow)
  const records = stored === undefined ? [] : await readShardRecords(db, { app, type, shards: stored.value.shards })
  return Math.max(0, ...records.map((record) => record?.schemaVersion ?? 0))
}

/** Reads the first keys of one of a shard's indexes. */
export async function readIndexKeys(
  db: Holdfast,
  shard: ShardKey,
  index: ShardIndex,
  limit = COUNTED_ROWS_MAX,
): Promise<RowKey[]> {
  const rows = db.scan({ prefix: keys.index(shard, index), limit, keysOnly: true })
  return Array.fromAsync(rows, ({ key }) => key as RowKey)
}

/**
 * Returns labels such as `cart@2` for the types that a host serves. Only a user's entity types show a version. The
 * version of a workflow or another built-in type only describes Holdfast's storage format, and would confuse.
 */
function hostedTypeLabels(
  { entityTypes }: Pick<HostRow, 'entityTypes'>,
  registered: ReadonlyMap<string, EntityTypeRow>,
) {
  // Every host of a workflow has the limiter, whether or not the app uses limits.
  const listed = entityTypes.filter(({ type }) => type !== LIMITER.type)
  return listed.map(({ type, schemaVersion }) => {
    const isVersioned = registered.get(type)?.category === 'entity' && schemaVersion > 1
    return isVersioned ? `${type}@${schemaVersion}` : typeLabel(type)
  })
}

/** Returns the name under which users see a type. The two built-in types get plain words. */
export function typeLabel(type: string): string {
  if (type === LIMITER.type) return 'limits'
  return type === SCHEDULER.type ? 'schedules' : type
}

/** Lists the names of all apps that have ever had a host. */
export async function readApps(db: Holdfast): Promise<string[]> {
  const names: string[] = []
  for await (const { key } of db.scan({ prefix: keys.apps(), keysOnly: true })) {
    const app = Array.isArray(key) ? parseAppKey(key).app : null
    if (isName(app)) names.push(app)
  }
  return names
}

/**
 * Yields the ids of all entities of a type, or of the suspended ones, shard by shard. `after` resumes after that id.
 */
export async function* entityIds(
  db: Holdfast,
  type: StoredEntityType,
  index: 'all' | 'suspended',
  after?: string,
): AsyncGenerator<string> {
  const first = after === undefined ? 0 : shardNumber(after, type.shards)
  for (const shard of shardsOf(type).slice(first)) {
    const prefix = keys.index(shard, index)
    // Appending null gives the smallest key that follows the key of `after`. Numbers sort after strings, so 0 is beyond
    // all ids.
    const start = after !== undefined && shard.number === first ? [...prefix, after, null] : prefix
    for await (const { key } of db.scan({ start, end: [...prefix, 0], keysOnly: true })) yield parseIdIndexKey(key).id
  }
}
