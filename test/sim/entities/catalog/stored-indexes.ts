/** Inspects the rows of indexes in everything that the store has applied. */
import { isDeepStrictEqual } from 'node:util'
import {
  EMPTY_CATALOG,
  type IndexCatalog,
  type RegisteredIndex,
} from '../../../../src/app/model/entity/indexes/catalog.js'
import { INDEX_TAG, indexKeys } from '../../../../src/app/model/entity/indexes/rows.js'
import { type RowKey, shardNumber } from '../../../../src/app/model/entity/rows.js'
import { decode } from '../../../../src/app/model/entity/values/values.js'
import { decodeKey } from '../../../../src/client/data/keys.js'
import { KEYSPACES, storedKey } from '../../../../src/common/base/keyspace.js'
import { encodeTuple } from '../../../../src/common/base/tuple.js'
import type { StateRecord } from '../../../../src/store/kv/types.js'
import type { SimCluster } from '../../../../src/testing/simulator/cluster.js'
import { APP } from '../model.js'
import type { World } from '../world.js'
import { expectedRows } from './expected-rows.js'
import { type ItemCommit, snapshotsOf } from './history.js'
import { ITEM } from './model.js'

/** All versions of one row, oldest first. */
type Versions = readonly StateRecord[]

export function readCatalog(cluster: SimCluster): IndexCatalog {
  return catalogs(cluster).at(-1) ?? EMPTY_CATALOG
}

/** Returns the ids of the indexes that have any row now. */
export function storedIndexIds(cluster: SimCluster): Set<unknown> {
  const ids = new Set<unknown>()
  for (const { key, versions } of allRows(cluster)) {
    const [group, table, id] = key
    if (!versions.at(-1)?.value) continue
    if (group[3] === INDEX_TAG) ids.add(group[4])
    else if (Array.isArray(table) && table[0] === 'entries') ids.add(id)
  }
  return ids
}

/**
 * Checks that a shard's entries matched the model at every version at which it declared them complete. So this finds a
 * wrong page even if no reader happened to ask for it.
 */
export function* auditEntries({ cluster, plan }: World, history: readonly ItemCommit[]): Generator<string> {
  const indexes = new Map(catalogs(cluster).flatMap((catalog) => catalog.indexes.map((index) => [index.id, index])))
  const entries = allRows(cluster).filter(({ key }) => key.length === 1 && key[0][3] === INDEX_TAG)
  for (let shard = 0; shard < plan.shards; shard++) {
    const commits = history.filter((commit) => commit.shard === shard)
    const ofShard = entries.filter(({ key }) => shardNumber(key[0].at(-1) as string, plan.shards) === shard)
    for (const index of indexes.values()) {
      const readiness = versionsOf(cluster, indexKeys.readiness({ app: APP, type: ITEM }, index.id, shard))
      const ofIndex = ofShard.filter(({ key }) => key[0][4] === index.id).map(({ versions }) => versions)
      yield* auditShard(index, { readiness, entries: ofIndex }, commits)
    }
  }
}

function* auditShard(
  index: RegisteredIndex,
  { readiness, entries }: { readonly readiness: Versions; readonly entries: readonly Versions[] },
  commits: readonly ItemCommit[],
): Generator<string> {
  const snapshots = snapshotsOf(commits)
  for (const at of new Set([...readiness, ...entries.flat(), ...commits].map(({ version }) => version))) {
    const valueOfRow = (row: Versions) => row.findLast(({ version }) => version <= at)?.value ?? null
    if (valueOfRow(readiness) === null) continue
    const actual = entries.map(valueOfRow).flatMap((value) => (value === null ? [] : [decode(value)]))
    const expected = expectedRows(snapshots.findLast(({ version }) => version <= at)!.items, index, {})
    if (isDeepStrictEqual(actual, expected)) continue
    const what = `at version ${at}, a shard was ready in ${JSON.stringify(index)}`
    return yield `${what}, but had\n${JSON.stringify(actual)}\ninstead of\n${JSON.stringify(expected)}`
  }
}

function catalogs(cluster: SimCluster): IndexCatalog[] {
  return versionsOf(cluster, indexKeys.catalog(APP, ITEM)).map(({ value }) => decode(value!))
}

function versionsOf({ records }: SimCluster, key: RowKey): Versions {
  return records.recordsOf(storedKey(KEYSPACES.tuple, encodeTuple(key)))
}

/** Returns the rows in the order of their keys. */
function allRows({ records }: SimCluster): { key: [RowKey, ...RowKey]; versions: Versions }[] {
  return [...records.keysWithPrefix(storedKey(KEYSPACES.tuple, ''))]
    .sort()
    .map((key) => ({ key: decodeKey(key) as unknown as [RowKey, ...RowKey], versions: records.recordsOf(key) }))
}
