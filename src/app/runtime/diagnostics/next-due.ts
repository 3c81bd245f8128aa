/**
 * Derives when an app next needs a host from the rows that are committed together with its work. A host therefore never
 * has to announce when it wants to be woken, which it could not do if it crashed.
 *
 * Runners call this, and may be older than the hosts that have written the rows. So these rows only gain optional fields.
 */

import type { Holdfast } from '../../../client/types.js'
import type { IndexCatalog } from '../../model/entity/indexes/catalog.js'
import { hasIndexWork } from '../../model/entity/indexes/progress.js'
import {
  type EntityTypeRow,
  keys,
  type LifetimeKind,
  parseBusyKey,
  parseRetentionKey,
  parseStatusKey,
  parseTimerKey,
  type RowKey,
  type ShardKey,
  type ShardRecord,
} from '../../model/entity/rows.js'
import { protectedUntilMs } from '../../model/entity/shard/lifetimes.js'
import { lanesIn } from '../../model/entity/shard/listing.js'
import { functionVersionOf } from '../../model/workflow/api/task-label.js'
import { isFinished } from '../../model/workflow/state/run.js'
import { needsExpiryBackfill } from '../owner/changed-lifetimes.js'
import type { Registry } from '../routing/registry.js'
import { readConsumerProgress } from '../storage/inspect/consumers.js'
import { readShardRecords, shardsOf } from '../storage/inspect/lists.js'
import { openRunsIn } from '../storage/inspect/run-code.js'

/** Expired data waits this long, so that one start of a host deletes a good amount of it. */
const RETENTION_SLACK_MS = 3_600_000
/** A consumer commits its offset whenever it runs, so each start to trim its own small log causes another one. */
const CONSUMER_SLACK_MS = 7 * 86_400_000
const CONCURRENT_SHARDS = 64

/** An entity type, workflow or consumer, as a release declares it. */
export interface DeclaredType extends EntityTypeRow {
  readonly type: string
  /** The age at which commits or finished runs are deleted, or null if they never are. */
  readonly retentionMs: number | null
  /** The `retention` of an entity type. It is missing if that is `'forever'`, and in releases of 0.8.0. */
  readonly historyMs?: number
  /** The idle time after which an entity is deleted, or null if it never is. */
  readonly expireAfterMs: number | null
}

/** What the hosts of a release can do. */
interface DeclaredWork {
  readonly types: readonly DeclaredType[]
  readonly tasks: readonly { readonly id: string }[]
}

/** An app's earliest work. `atMs` is a cluster time, 0 for work that is ready, or Infinity if there is no work. */
export interface Due {
  readonly atMs: number
  readonly reason: string
}

const NOTHING_DUE: Due = { atMs: Number.POSITIVE_INFINITY, reason: 'it has no pending work' }

/** What the indexes of a shard held, no earlier than the batch that `stamp` identifies. */
interface ShardWork {
  readonly stamp: string
  readonly due: Due
  /** The time from which the oldest data that can expire counts its age. */
  readonly oldestMs: number
  /** Until this time, the longer retention of an earlier release keeps all that data. */
  readonly protectedUntilMs: number
  /** The generation with whose code all open runs have been replayed. It is Infinity without open runs. */
  readonly replayedGeneration: number
}

/** Reads the pending work of one app. It scans only the shards that have changed since its last read. */
export class DueReader {
  readonly #db: Holdfast
  readonly #app: string
  readonly #shards = new Map<string, ShardWork>()

  constructor(db: Holdfast, app: string) {
    this.#db = db
    this.#app = app
  }

  /** Considers only the declared types, because no host could do the work of a dropped one. */
  async nextDue(declared: DeclaredWork, { entityTypes, indexes }: Registry, generation: number): Promise<Due> {
    let due = NOTHING_DUE
    for (const declaredType of declared.types) {
      const stored = entityTypes.get(declaredType.type)
      if (stored === undefined) continue
      const type = { ...declaredType, shards: stored.shards }
      if (type.category === 'consumer') due = earliest(due, await this.#readConsumer(type))
      const catalog = indexes.get(type.type)
      if (catalog !== undefined) due = earliest(due, await this.#readIndexes(type, catalog))
      const hasFunction = declared.tasks.some(({ id }) => functionVersionOf(type.type, id) !== null)
      const replaying = { atMs: 0, reason: `replaying the open runs of ${type.type}` }
      const keptMs = lifetimeMs(type, declared, entityTypes)
      const reason = `deleting expired data of ${type.type}`
      const shards = shardsOf({ ...type, app: this.#app })
      while (shards.length > 0 && due.atMs > 0) {
        const works = await Promise.all(
          shards.splice(0, CONCURRENT_SHARDS).map((shard) => this.#readShard(type, shard)),
        )
        for (const work of works.filter((each) => each !== null)) {
          const atMs = Math.max(work.oldestMs + keptMs, work.protectedUntilMs + RETENTION_SLACK_MS)
          due = earliest(due, work.due, { atMs, reason })
          if (hasFunction && work.replayedGeneration < generation) due = earliest(due, replaying)
        }
      }
    }
    return due
  }

  /** A blocked build is not due. Only a call or a deploy can end it, and either starts a host. */
  async #readIndexes(type: DeclaredType, catalog: IndexCatalog): Promise<Due> {
    const records = await readShardRecords(this.#db, { ...type, app: this.#app })
    const isDue = catalog.dropped.length > 0 || records.some((record) => hasIndexWork(record?.indexes, catalog))
    return isDue ? { atMs: 0, reason: `updating the indexes of ${type.type}` } : NOTHING_DUE
  }

  async #readConsumer(consumer: DeclaredType): Promise<Due> {
    const { status, hasWork } = await readConsumerProgress(this.#db, { ...consumer, app: this.#app })
    if (status.deadLetters.length > 0)
      return { atMs: 0, reason: `retrying the dead letters of the consumer ${consumer.type}` }
    return hasWork ? { atMs: 0, reason: `the lag of the consumer ${consumer.type}` } : NOTHING_DUE
  }

  /** Reads the record before the indexes, because index entries move only from the record into rows. */
  async #readShard(declared: DeclaredType, shard: ShardKey): Promise<ShardWork | null> {
    const { type, category, expireAfterMs, historyMs } = declared
    const record = await this.#db.get<ShardRecord>(keys.shardRecord(shard))
    if (record === undefined) return null
    const stamp = `${record.claimId} ${record.sequence} ${expireAfterMs} ${historyMs}`
    const name = `${shard.type}/${shard.number}`
    const known = this.#shards.get(name)
    if (known?.stamp === stamp) return known
    const finished = Object.keys(record.counts ?? {}).filter((name) => !/[@#]/.test(name) && isFinished(name))
    const [timer, isBusy, expiring, ...ended] = await Promise.all([
      this.#first(keys.index(shard, 'timers'), parseTimerKey),
      this.#hasTasks(shard, record),
      this.#first(keys.index(shard, 'retention'), parseRetentionKey),
      ...finished.map((status) => this.#first(keys.index(shard, 'status', status), parseStatusKey)),
    ])
    const due = earliest(
      isBusy ? { atMs: 0, reason: `the tasks of the workflow ${type}` } : NOTHING_DUE,
      lacksExpiryTimers(record, expireAfterMs)
        ? { atMs: 0, reason: `applying the new expireAfter of ${type}` }
        : NOTHING_DUE,
      lacksRetentionEntries(record, historyMs)
        ? { atMs: 0, reason: `applying the new retention of ${type}` }
        : NOTHING_DUE,
      timer ? dueOfTimerEntry(timer, { type, category }) : NOTHING_DUE,
    )
    const oldestMs = Math.min(...[expiring, ...ended].flatMap((entry) => entry?.ms ?? []))
    const protectedUntil = (kind: LifetimeKind, entry: { ms: number } | null) =>
      entry === null ? Number.POSITIVE_INFINITY : protectedUntilMs(record.lifetimes, kind, entry.ms)
    const untilMs = Math.min(protectedUntil('remains', expiring), ...ended.map((run) => protectedUntil('history', run)))
    const work = { stamp, due, oldestMs, protectedUntilMs: untilMs, replayedGeneration: replayedGenerationOf(record) }
    this.#shards.set(name, work)
    return work
  }

  async #hasTasks(shard: ShardKey, record: ShardRecord): Promise<boolean> {
    const { counts, bufferedEntries = [] } = record
    if (lanesIn(record).length > 0 || record.owesTurns) return true
    if (bufferedEntries.some(([index]) => index === 'busy')) return true
    return counts !== undefined && (await this.#first(keys.index(shard, 'busy'), parseBusyKey)) !== null
  }

  /** Parses the first key that has the prefix. */
  async #first<T>(prefix: RowKey, parse: (key: RowKey) => T): Promise<T | null> {
    for await (const { key } of this.#db.scan({ prefix, limit: 1, keysOnly: true })) return parse(key as RowKey)
    return null
  }
}

function replayedGenerationOf(record: ShardRecord): number {
  if (openRunsIn(record) === 0) return Number.POSITIVE_INFINITY
  return record.replayCheck?.unchecked === 0 ? record.replayCheck.generation : 0
}

function dueOfTimerEntry(
  { ms: atMs, id }: { ms: number; id: string },
  { type, category }: Pick<DeclaredType, 'type' | 'category'>,
): Due {
  if (category === 'scheduler') return { atMs, reason: 'a schedule' }
  return { atMs, reason: `${atMs === 0 ? 'the callers who are present in' : 'a timer or message of'} ${type}/${id}` }
}

/** Whether a release has added or shortened `expireAfter`, and no host has set the timers of existing entities yet. */
function lacksExpiryTimers(record: ShardRecord, expireAfterMs: number | null): boolean {
  return expireAfterMs !== null && Boolean(record.lastCommitAt) && needsExpiryBackfill({ expireAfterMs }, record)
}

/** Whether a release has shortened `retention`, and no host has listed the logs of existing entities for it yet. */
function lacksRetentionEntries(
  { lifetimes, lastCommitAt }: ShardRecord,
  historyMs = Number.POSITIVE_INFINITY,
): boolean {
  if (lifetimes === undefined || !lastCommitAt) return false
  return lifetimes.reindexFromMs !== undefined || historyMs < (lifetimes.retentionMs ?? Number.POSITIVE_INFINITY)
}

/** Returns the age at which a type's data wakes its app. A dropped consumer may hold it for its `retentionHold`. */
function lifetimeMs(
  { type, category, retentionMs }: DeclaredType,
  { types }: DeclaredWork,
  registered: Registry['entityTypes'],
) {
  const holdsMs = [...registered]
    .filter(([name, { source }]) => source === type && !types.some((each) => each.type === name))
    .map(([, { retentionHoldMs }]) => retentionHoldMs ?? Number.POSITIVE_INFINITY)
  const slackMs = category === 'consumer' ? CONSUMER_SLACK_MS : RETENTION_SLACK_MS
  return (retentionMs ?? Number.POSITIVE_INFINITY) + Math.max(0, ...holdsMs) + slackMs
}

function earliest(...candidates: Due[]): Due {
  return candidates.reduce((first, each) => (each.atMs < first.atMs ? each : first))
}
