import { INDEX_TAG } from '../../../src/app/model/entity/indexes/rows.js'
import type { StoredCommit } from '../../../src/app/model/entity/log/commit.js'
import {
  type DeadLetterMessage,
  type EntityKey,
  entityName,
  type RowKey,
  type ShardRecord,
  type Snapshot,
  shardOfRow,
} from '../../../src/app/model/entity/rows.js'
import { decode } from '../../../src/app/model/entity/values/values.js'
import { decodeKey } from '../../../src/client/data/keys.js'
import type { Key } from '../../../src/common/base/ids.js'
import { KEYSPACES, storedKey } from '../../../src/common/base/keyspace.js'
import { versionMs } from '../../../src/common/base/version.js'
import type { StateRecord } from '../../../src/store/kv/types.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { type Account, type Movement, newAccount, reducersOf } from './model.js'

export interface LedgerCommit extends StoredCommit {
  readonly revision: number
  /**
   * When the commit was written and deleted, according to store versions. `trimmedMs` is Infinity if it still exists.
   */
  readonly writtenMs: number
  readonly trimmedMs: number
}

export interface Log {
  readonly key: EntityKey
  readonly commits: LedgerCommit[]
  readonly snapshots: Map<number, Snapshot>
}

/** Everything that the store has ever applied for the app, including rows that were later trimmed or overwritten. */
export class Ledger {
  /** The log of each entity, keyed by `type/id`. */
  readonly logs = new Map<string, Log>()
  readonly shardRecords: (readonly ShardRecord[])[] = []
  readonly deadLetters = new Map<string, DeadLetterMessage>()
  /** The entities that are currently suspended. */
  readonly suspended: EntityKey[] = []
  readonly inTimerIndex: string[] = []
  readonly #cluster: SimCluster
  readonly #states = new Map<string, Account['shown'][]>()

  constructor(cluster: SimCluster) {
    this.#cluster = cluster
    for (const key of cluster.records.keysWithPrefix(storedKey(KEYSPACES.tuple, ''))) this.#addRow(key)
    for (const { commits } of this.logs.values()) commits.sort((a, b) => a.revision - b.revision)
  }

  commitsOf(name: string): readonly LedgerCommit[] {
    return this.logs.get(name)?.commits ?? []
  }

  /**
   * Returns an account's visible state as it was acknowledged at each revision. Each event is replayed with the reducer
   * of the release that emitted it, independently of the host code and the stored deltas.
   */
  shownBy(name: string): readonly Account['shown'][] {
    const known = this.#states.get(name)
    if (known !== undefined) return known
    const state = newAccount()
    const states = [copyOf(state.shown)]
    for (const { revision, events = [] } of this.commitsOf(name)) {
      for (const [event, data] of copyOf(events)) {
        const reducers = reducersOf(event === 'moved' ? (data as Movement).release : 1)
        reducers[event as keyof typeof reducers](state, data as never)
      }
      states[revision] = copyOf(state.shown)
    }
    this.#states.set(name, states)
    return states
  }

  #addRow(stored: Key): void {
    const key = decodeKey(stored) as RowKey
    const shard = shardOfRow(key)
    const [, id, ...rest] = key as [unknown, (string | [string])?, ...RowKey]
    if (shard.type === undefined || (shard.number as unknown) === INDEX_TAG) return
    const records = this.#cluster.records.recordsOf(stored)
    const { value } = records.at(-1)!
    if (id === undefined) this.shardRecords.push(records.map((record) => decode<ShardRecord>(record.value!)))
    else if (typeof id === 'string' && rest.length > 0) this.#addLogRow({ shard, id }, rest, records)
    else if (value === null) return
    else if (typeof id === 'string') this.suspended.push({ shard, id })
    else if (id[0] === 'deadLetters') this.deadLetters.set(decode<DeadLetterMessage>(value).message.id, decode(value))
    else if (id[0] === 'timers') this.inTimerIndex.push(`${shard.type}/${rest[1]}`)
  }

  #addLogRow(key: EntityKey, [negatedRevision, isSnapshot]: RowKey, [first, ...later]: readonly StateRecord[]): void {
    const revision = -(negatedRevision as number)
    const name = entityName(key)
    const log: Log = this.logs.get(name) ?? { key, commits: [], snapshots: new Map() }
    this.logs.set(name, log)
    // The log cleaner may write the very snapshot that a commit has just written.
    const changes = later.filter(
      ({ value }) => isSnapshot === undefined || value === null || Buffer.compare(value, first!.value!) !== 0,
    )
    // Retention empties the last commit of an idle log, which counts as trimming it.
    const isRewritten = changes.some(({ value }) => value !== null && decode<StoredCommit>(value).erased === undefined)
    if (isRewritten) this.#cluster.report(`row ${revision} of ${name} was written twice`)
    if (isSnapshot !== undefined) return void log.snapshots.set(revision, decode(first!.value!))
    const trimmedMs = later[0] === undefined ? Number.POSITIVE_INFINITY : versionMs(later[0].version)
    log.commits.push({
      revision,
      writtenMs: versionMs(first!.version),
      trimmedMs,
      ...decode<StoredCommit>(first!.value!),
    })
  }
}

function copyOf<T>(value: T): T {
  return JSON.parse(JSON.stringify(value))
}
