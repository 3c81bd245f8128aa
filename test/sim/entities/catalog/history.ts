import type { StoredCommit, StoredEvent } from '../../../../src/app/model/entity/log/commit.js'
import type { RowKey } from '../../../../src/app/model/entity/rows.js'
import { decode } from '../../../../src/app/model/entity/values/values.js'
import { decodeKey } from '../../../../src/client/data/keys.js'
import { KEYSPACES, storedKey } from '../../../../src/common/base/keyspace.js'
import type { SimCluster } from '../../../../src/testing/simulator/cluster.js'
import { ITEM, type Item, newItem } from './model.js'

/** One commit of an item, and the state that the model gives it. */
export interface ItemCommit {
  readonly id: string
  readonly shard: number
  readonly revision: number
  /** The store's version of the commit. */
  readonly version: number
  /** The reply of a command that succeeded. */
  readonly token: number | null
  readonly events: readonly StoredEvent[]
  /** Null while the item does not exist. A commit that changes nothing has the same object as the one before it. */
  readonly state: Item | null
}

type LoggedCommit = StoredCommit & Pick<ItemCommit, 'id' | 'shard' | 'revision' | 'version'>

/**
 * Returns every commit of an item that the store has ever applied, in the order of versions. The states are computed
 * from the commands and events alone, without the stored snapshots, deltas and entries.
 */
export function readHistory(cluster: SimCluster): ItemCommit[] {
  const states = new Map<string, Item | null>()
  const commits = [...loggedCommits(cluster)].sort((a, b) => a.version - b.version || a.revision - b.revision)
  return commits.map(({ id, shard, revision, version, call, outcome = {}, events = [] }) => {
    const token = 'reply' in outcome ? (outcome.reply as number) : null
    let state = states.get(id) ?? null
    if (token !== null) state = call?.name === 'remove' ? null : (state ?? newItem())
    for (const [, edit] of events) state = { ...state!, ...(edit as Partial<Item>) }
    states.set(id, state)
    return { id, shard, revision, version, token, events, state }
  })
}

/** All items at one version of the store. */
export interface Snapshot {
  readonly version: number
  readonly items: ReadonlyMap<string, Item>
}

export function snapshotsOf(history: readonly ItemCommit[]): Snapshot[] {
  const snapshots: Snapshot[] = [{ version: 0, items: new Map() }]
  for (const { id, version, state } of history) {
    const before = snapshots.at(-1)!
    const items = new Map(before.items)
    if (state === null) items.delete(id)
    else items.set(id, state)
    // The commits of one batch become visible together.
    if (version === before.version) snapshots.pop()
    snapshots.push({ version, items })
  }
  return snapshots
}

function* loggedCommits({ records }: SimCluster): Generator<LoggedCommit> {
  for (const key of records.keysWithPrefix(storedKey(KEYSPACES.tuple, ''))) {
    const [[, , type, shard], id, negatedRevision, ...rest] = decodeKey(key) as unknown as [RowKey, ...RowKey]
    if (type !== ITEM || typeof shard !== 'number' || typeof id !== 'string') continue
    const written = records.recordsOf(key).find(({ value }) => value !== null)
    if (typeof negatedRevision !== 'number' || rest.length > 0 || written === undefined) continue
    yield { ...decode<StoredCommit>(written.value!), id, shard, revision: -negatedRevision, version: written.version }
  }
}
