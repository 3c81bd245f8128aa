import type { Key } from '../../../src/common/base/ids.js'
import { KEYSPACES, storedKey } from '../../../src/common/base/keyspace.js'
import { versionMs } from '../../../src/common/base/version.js'
import { decodeKey } from '../../../src/client/data/keys.js'
import type { Commit, EntityKey, ShardKey, ShardRecord, RowKey, DeadLetterMessage, Snapshot } from '../../../src/app/entity/rows.js'
import { entityName } from '../../../src/app/entity/rows.js'
import { decode } from '../../../src/app/entity/values.js'
import type { StateRecord } from '../../../src/store/kv/types.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { type Account, newAccount, reducers } from './model.js'

export interface Written extends Commit {
  readonly revision: number
  /** The times of the versions that wrote and deleted it; Infinity: it is kept. */
  readonly writtenMs: number
  readonly trimmedMs: number
}

export interface Log {
  readonly key: EntityKey
  readonly commits: Written[]
  readonly snapshots: Map<number, Snapshot>
}

/** All that the store has ever applied for the app, also what was trimmed or overwritten since. */
export class Ledger {
  /** By `kind/id`. */
  readonly logs = new Map<string, Log>()
  readonly heads: (readonly ShardRecord[])[] = []
  readonly aside = new Map<string, DeadLetterMessage>()
  /** The entities that are parked now, and those that have a wake row now. */
  readonly parked: EntityKey[] = []
  readonly waking: string[] = []
  readonly #cluster: SimCluster
  readonly #states = new Map<string, Account['shown'][]>()

  constructor(cluster: SimCluster) {
    this.#cluster = cluster
    for (const key of cluster.records.keysWith(storedKey(KEYSPACES.tuple, ''))) this.#take(key)
    for (const { commits } of this.logs.values()) commits.sort((a, b) => a.revision - b.revision)
  }

  commitsOf(name: string): readonly Written[] {
    return this.logs.get(name)?.commits ?? []
  }

  /** What an account shows after each number of commits, folded without the code of hosts. */
  shownBy(name: string): readonly Account['shown'][] {
    const known = this.#states.get(name)
    if (known !== undefined) return known
    const state = newAccount()
    const states = [copyOf(state.shown)]
    for (const { events = [] } of this.commitsOf(name)) {
      for (const [event, data] of copyOf(events)) reducers[event as keyof typeof reducers](state, data as never)
      states.push(copyOf(state.shown))
    }
    this.#states.set(name, states)
    return states
  }

  #take(stored: Key): void {
    const [[, ...shard], id, ...rest] = decodeKey(stored) as unknown as [['$app', ...ShardKey], (string | [string])?, ...RowKey]
    if (shard[1] === undefined) return
    const records = this.#cluster.records.recordsOf(stored)
    const { value } = records.at(-1)!
    if (id === undefined) this.heads.push(records.map((record) => decode<ShardRecord>(record.value!)))
    else if (typeof id === 'string' && rest.length > 0) this.#takeLog({ shard, id }, rest, records)
    else if (value === null) return
    else if (typeof id === 'string') this.parked.push({ shard, id })
    else if (id[0] === 'deadLetters') this.aside.set(rest[1] as string, decode(value))
    else if (id[0] === 'timers') this.waking.push(`${shard[1]}/${rest[1]}`)
  }

  #takeLog(key: EntityKey, [minusN, isSnapshot]: RowKey, [first, ...later]: readonly StateRecord[]): void {
    const revision = -(minusN as number)
    const name = entityName(key)
    const log: Log = this.logs.get(name) ?? { key, commits: [], snapshots: new Map() }
    this.logs.set(name, log)
    if (later.some(({ value }) => value !== null)) this.#cluster.report(`row ${revision} of ${name} was written twice`)
    if (isSnapshot !== undefined) return void log.snapshots.set(revision, decode(first!.value!))
    const trimmedMs = later[0] === undefined ? Number.POSITIVE_INFINITY : versionMs(later[0].version)
    log.commits.push({ revision, writtenMs: versionMs(first!.version), trimmedMs, ...decode<Commit>(first!.value!) })
  }
}

function copyOf<T>(value: T): T {
  return JSON.parse(JSON.stringify(value))
}
