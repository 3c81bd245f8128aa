/** Reads what the store has ever applied for the app, and checks where rows are stored. */
import { ROWS_TAG } from '../../../src/app/model/entity/collections/rows.js'
import type { StoredCommit } from '../../../src/app/model/entity/log/commit.js'
import type { RowKey } from '../../../src/app/model/entity/rows.js'
import { decode } from '../../../src/app/model/entity/values/values.js'
import { decodeKey } from '../../../src/client/data/keys.js'
import { KEYSPACES, storedKey } from '../../../src/common/base/keyspace.js'
import type { StateRecord } from '../../../src/store/kv/types.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { BOX, PLAIN } from './model.js'
import { COLLECTIONS } from './programs.js'

interface StoredKey {
  readonly key: RowKey
  /** Null for the rows of collections, which lie outside the shards. */
  readonly inShard: RowKey | null
  readonly records: readonly StateRecord[]
}

export interface LoggedCommit extends StoredCommit {
  readonly id: string
  readonly revision: number
  /** The store's version of the commit. */
  readonly version: number
}

function storedKeysOf({ records }: SimCluster, type: string): StoredKey[] {
  return records.keysWithPrefix(storedKey(KEYSPACES.tuple, '')).flatMap((stored) => {
    const key = decodeKey(stored) as RowKey
    const [[, , typeOfKey, shard], ...rest] = key as unknown as [RowKey, ...RowKey]
    if (typeOfKey !== type || (typeof shard !== 'number' && shard !== ROWS_TAG)) return []
    return [{ key, inShard: typeof shard === 'number' ? rest : null, records: records.recordsOf(stored) }]
  })
}

/** Returns every commit of a box, including those that have been trimmed or erased, in the order of revisions. */
export function readCommits(cluster: SimCluster): LoggedCommit[] {
  const commits = storedKeysOf(cluster, BOX).flatMap(({ inShard, records }) => {
    const [id, negatedRevision, ...rest] = inShard ?? []
    const written = records.find(({ value }) => value !== null)
    if (typeof id !== 'string' || typeof negatedRevision !== 'number' || rest.length > 0 || !written) return []
    return [{ ...decode<StoredCommit>(written.value!), id, revision: -negatedRevision, version: written.version }]
  })
  return commits.sort((a, b) => a.revision - b.revision)
}

/** Returns the keys of the rows that are stored now, whether or not readers can see them. */
export function storedRows(cluster: SimCluster): RowKey[] {
  const isStoredRow = ({ inShard, records }: StoredKey) => inShard === null && records.at(-1)!.value !== null
  return storedKeysOf(cluster, BOX)
    .filter(isStoredRow)
    .map(({ key }) => key)
}

export function* auditStore(cluster: SimCluster, commits: readonly LoggedCommit[]): Generator<string> {
  const versions = new Set(commits.map(({ version }) => version))
  for (const { key, inShard, records } of storedKeysOf(cluster, BOX)) {
    const written = records.filter(({ value }) => value !== null)
    if (inShard === null && written.some(({ version }) => !versions.has(version)))
      yield `the row ${JSON.stringify(key)} was written without a commit`
    // The texts of rows look like <7>. A snapshot that held them would grow with the collection.
    const isSnapshot = typeof inShard?.[0] === 'string' && inShard.length === 3
    if (isSnapshot && written.some(({ value }) => /<\d+>/.test(JSON.stringify(decode(value!)))))
      yield `the snapshot ${JSON.stringify(key)} contains rows`
  }
  const trace = new RegExp(['collections', 'generations', 'droppedRows', ...COLLECTIONS].join('|'))
  for (const { key, inShard, records } of storedKeysOf(cluster, PLAIN)) {
    const texts = [JSON.stringify(key), ...records.map(({ value }) => Buffer.from(value ?? []).toString('latin1'))]
    if (inShard === null || texts.some((text) => trace.test(text)))
      yield `a type without collections has stored something for them in ${JSON.stringify(key)}`
  }
}
