/**
 * Reads the commits that a consumer has to handle, and stores the offsets at which a new consumer starts.
 *
 * Each partition of a consumer reads some of the source's shards. Its offset consists of a watch cursor and a position
 * in each shard, which has these fields:
 * - `after`: all commits up to this store version (a timestamp) are consumed.
 * - `partial`: of the commits with versions in `(after, partial.upTo]`, those up to the entity `partial.id` and its
 *   `partial.revision` are consumed too, in the order of `compareCommits`.
 * - `changes`: the number of consumed or missed changes.
 *
 * Every batch of commits also rewrites the shard record, which counts the shard's changes. So the record's version and
 * count are the position of a consumer that has everything.
 */
import type { Change, Holdfast } from '../../../../client/types.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { type ConsumerDefinition, sourceEntity } from '../../../model/consumer/consumer.js'
import {
  type ConsumerOffset,
  commitAt,
  compareCommits,
  isConsumed,
  partitionOf,
  type ShardPosition,
} from '../../../model/consumer/partition.js'
import { changesState, type StoredCommit } from '../../../model/entity/log/commit.js'
import {
  type KeySpan,
  keys,
  type RowKey,
  type ShardKey,
  type ShardRecord,
  shardOfRow,
} from '../../../model/entity/rows.js'
import { decode } from '../../../model/entity/values/values.js'
import type { AppPorts } from '../../base/ports.js'
import { shardsOf } from '../inspect/lists.js'
import { type Backlog, countBacklog, readCountedPage } from './backlog.js'
import { ChangeTracker } from './change-tracker.js'
import type { EncodedCommit, SourceItem } from './items.js'
import { readInitialStates, withStates } from './states.js'

export const START_POSITION: ShardPosition = { after: 0, changes: 0 }
/** Errors after which a watch cursor is unusable, so that the reader must catch up by scanning. */
const CURSOR_EXPIRED_CODES: readonly string[] = ['COMPACTED', 'WRONG_CLUSTER', 'DATA_LOSS']

/**
 * Reads the commits of a partition's source shards, starting at an offset. Normally it follows them with `db.watch`.
 *
 * Without a usable watch cursor it catches up by scanning. It first takes a new cursor, and then scans each shard up to
 * the version that the shard record has afterwards. Scan and watch therefore overlap without a gap, and the shard
 * positions filter out the duplicates. If that cursor has expired too by the end of the scan, the next scan reads only
 * the entities that have changed meanwhile.
 */
export class SourceReader {
  readonly #ports: AppPorts
  readonly #consumer: ConsumerDefinition
  readonly #shards: readonly ShardKey[]
  readonly #positions: Record<number, ShardPosition>
  readonly #watchCursor: string | null
  /**
   * Set from an acknowledgement until the backlog has been counted again. More may have been deleted while the partition
   * was stopped, and missing states are found one by one, so it would otherwise stop again at once.
   */
  #isLossAccepted: boolean

  constructor(
    ports: AppPorts,
    consumer: ConsumerDefinition,
    partition: ShardKey,
    { watchCursor, positions }: ConsumerOffset,
    { isLossAccepted }: { readonly isLossAccepted: boolean },
  ) {
    this.#ports = ports
    this.#consumer = consumer
    this.#shards = sourceShards(consumer, partition)
    this.#positions = { ...positions }
    this.#watchCursor = isLossAccepted ? null : watchCursor
    this.#isLossAccepted = isLossAccepted
  }

  async *read(signal: AbortSignal): AsyncGenerator<SourceItem[], never> {
    const { db } = this.#ports
    const { source, withState } = this.#consumer
    const { app } = this.#shards[0]!
    // A consumer with `from: 'state'` first gets the state of each existing entity. This leaves a stale
    // `initialAfterId` in `#positions`, which is harmless because all later positions are built without that field.
    for (const shard of this.#shards)
      for await (const items of readInitialStates(db, shard, this.#positionOf(shard.number)))
        yield this.#reported(items)
    const commits = this.#readCommits(signal)
    if (!withState) return yield* commits
    for await (const items of commits) yield* withStates(db, items, (id) => sourceEntity(app, source, id))
    throw new HoldfastError('INTERNAL', 'the commits of the source have ended')
  }

  async *#readCommits(signal: AbortSignal): AsyncGenerator<SourceItem[], never> {
    let previousTracker = null as ChangeTracker | null
    for (let from = this.#watchCursor; ; from = null) {
      if (from === null) {
        // Clear the stored cursor first. A watch cannot resume from a mid-scan position, and after a restart another
        // replica might still accept the old cursor.
        yield [{ watchCursor: null }]
        const start: string = previousTracker?.cursor ?? (await newWatchCursor(this.#ports.db, this.#shards))
        previousTracker = yield* this.#catchUpAll(start, previousTracker, signal)
        from = start
        yield [{ watchCursor: from }]
      }
      try {
        for await (const { changes, cursor } of this.#watch(from, signal)) {
          yield [...this.#itemsOf(changes), { watchCursor: cursor }]
          if (changes.length > 0 && previousTracker !== null && this.#hasPassed(previousTracker)) previousTracker = null
        }
      } catch (error) {
        if (!(error instanceof HoldfastError && CURSOR_EXPIRED_CODES.includes(error.code))) throw error
        if (error.code !== 'COMPACTED') previousTracker = null
      }
    }
  }

  #watch(from: string, signal: AbortSignal) {
    return this.#ports.db.watch<Uint8Array>({ ...spanOf(this.#shards), from, signal, raw: true })
  }

  /** Whether everything that a tracker has recorded is consumed, so that the tracker is no longer needed. */
  #hasPassed({ shards }: ChangeTracker): boolean {
    return [...shards].every(([shard, { end }]) => this.#positionOf(shard).after >= end.after)
  }

  /**
   * Scans all shards, so that a watch from the cursor `from` misses nothing. Returns the tracker of this scan, or null if
   * that never got beyond `from`.
   */
  async *#catchUpAll(
    from: string,
    previousTracker: ChangeTracker | null,
    signal: AbortSignal,
  ): AsyncGenerator<SourceItem[], ChangeTracker | null> {
    const tracker = new ChangeTracker(from, (stop) => this.#watch(from, stop), signal)
    try {
      const backlogs = yield* this.#countBacklogs(previousTracker, signal)
      for (const [shard, backlog] of backlogs) yield* this.#readBacklog(shard, backlog)
    } finally {
      tracker.stop()
    }
    return tracker.cursor === from ? null : tracker
  }

  /** Converts the rows of a watch to items, ordered by version. It skips those that a scan has already delivered. */
  *#itemsOf(changes: readonly Change<Uint8Array>[]): Generator<SourceItem> {
    const rows = changes.flatMap((change) => {
      const key = change.key as RowKey
      // The shard record is written in every batch of commits. The empty id sorts it after them.
      const commitId = key.length === 1 ? { id: '', revision: 0 } : commitAt(key)
      return change.deleted || commitId === null ? [] : [{ ...change, commitId, shard: shardOfRow(key).number }]
    })
    rows.sort((a, b) => a.version - b.version || compareCommits(a.commitId, b.commitId))
    for (const { shard, commitId, version, value } of rows) {
      if (isConsumed(this.#positionOf(shard), commitId, version)) continue
      if (commitId.id === '')
        yield this.#advanceTo(shard, { after: version, changes: decode<ShardRecord>(value).changes ?? 0 })
      // Several commits share the version of their batch, and the consumer may stop between them. So the position says
      // that everything before this version is consumed, and this version only up to this commit.
      else yield this.#commitItem(shard, { ...commitId, bytes: value }, version - 1, version)
    }
  }

  /**
   * Counts what is left in all shards, and reports all that they miss as one gap, which takes one acknowledgement. Given
   * the tracker of a previous scan, it looks only at the entities listed there.
   */
  async *#countBacklogs(
    previousTracker: ChangeTracker | null,
    signal: AbortSignal,
  ): AsyncGenerator<SourceItem[], Map<number, Backlog>> {
    const backlogs = new Map<number, Backlog>()
    // Start with the shard that is furthest behind, whose unread commits are likely to expire first.
    const oldestFirst = this.#shards.toSorted(
      (a, b) => this.#positionOf(a.number).after - this.#positionOf(b.number).after,
    )
    for (const shard of oldestFirst) {
      const changed = previousTracker?.shards.get(shard.number)
      if (previousTracker !== null && changed === undefined) continue
      const end = changed?.end ?? (await currentPosition(this.#ports.db, shard))
      const backlog = await countBacklog(
        this.#ports,
        shard,
        { start: this.#positionOf(shard.number), end, changed },
        signal,
      )
      if (backlog !== null) backlogs.set(shard.number, backlog)
    }
    const gaps = [...backlogs].filter(([, { missed }]) => missed > 0)
    if (gaps.length > 0) yield this.#reported([this.#gapItem(gaps)])
    this.#isLossAccepted = false
    return backlogs
  }

  async *#readBacklog(shard: number, { scans, end }: Backlog): AsyncGenerator<SourceItem[]> {
    for (const scan of scans) {
      for (const page of scan.pages) {
        const { commits, missed } = await readCountedPage(this.#ports, scan, page)
        if (missed > 0) yield [this.#gapItem([[shard, { missed }]])]
        yield commits.map((commit) => this.#commitItem(shard, commit, scan.start.after, scan.upTo))
      }
      yield [this.#advanceTo(shard, { after: scan.upTo, changes: this.#positionOf(shard).changes })]
    }
    yield [this.#advanceTo(shard, end)]
  }

  /** Adds the missed changes to the positions of their shards, so that no later count finds them missing again. */
  #gapItem(gaps: readonly (readonly [shard: number, { readonly missed: number }])[]): SourceItem {
    const positions = gaps.flatMap(([shard, { missed }]) => {
      const { after, partial, changes } = this.#positionOf(shard)
      return this.#advanceTo(shard, { after, ...(partial && { partial }), changes: changes + missed }).positions
    })
    return { positions, missed: gaps.reduce((sum, [, { missed }]) => sum + missed, 0) }
  }

  /** Leaves out the losses that an operator has just accepted. */
  #reported(items: SourceItem[]): SourceItem[] {
    return this.#isLossAccepted ? items.map(({ missed: _, ...item }) => item) : items
  }

  /**
   * Advances the position past a commit. The item carries the commit only if the handler is to get it. A change without
   * events goes only to a consumer `withState`. For others it just lowers the lag, which `changesStatus` announces.
   */
  #commitItem(shard: number, commit: EncodedCommit, after: number, upTo: number): SourceItem {
    const decoded = decode<StoredCommit>(commit.bytes)
    const changes = this.#positionOf(shard).changes + (changesState(decoded) ? 1 : 0)
    const partial = { upTo, id: commit.id, revision: commit.revision }
    const item = this.#advanceTo(shard, { after, partial, changes })
    if (!changesState(decoded)) return item
    const isDelivered = decoded.events !== undefined || this.#consumer.withState
    return isDelivered ? { ...item, commit } : { ...item, changesStatus: true }
  }

  #advanceTo(shard: number, position: ShardPosition): Required<Pick<SourceItem, 'positions'>> {
    this.#positions[shard] = position
    return { positions: [[shard, position]] }
  }

  #positionOf(shard: number): ShardPosition {
    return this.#positions[shard] ?? START_POSITION
  }
}

function sourceShards(
  { source, shards: partitions }: ConsumerDefinition,
  { app, number: partition }: ShardKey,
): ShardKey[] {
  const { type, shards } = source
  return shardsOf({ app, type, shards }).filter(
    (shard) => partitionOf(shard.number, { shards, partitions }) === partition,
  )
}

/** The offset at which a partition starts. */
interface Origin extends ConsumerOffset {
  readonly from?: ConsumerDefinition['from']
}

export async function readOrigin(db: Holdfast, key: RowKey): Promise<Origin> {
  return (await db.get<Origin>(key)) ?? { watchCursor: null, positions: {} }
}

/**
 * Stores the starting offsets (*origins*) of a consumer that is about to be registered. This happens before `createApp`
 * resolves, because the partitions may start much later.
 *
 * It overwrites any origins that an interrupted registration has left. The source keeps commits only for registered
 * consumers, so the commits after those older origins may be gone.
 */
export async function writeOrigins(db: Holdfast, app: string, definition: ConsumerDefinition): Promise<void> {
  const isUnregistered = { check: keys.entityTypes(app, definition.type), ifAbsent: true } as const
  for (const partition of shardsOf({ app, ...definition })) {
    const key = keys.origin(partition, definition.source.type, definition.shards)
    const value = await currentOrigin(db, definition, partition)
    await db.batch([isUnregistered, { put: key, value, codec: 'msgpack' }]).catch((error) => {
      if (!(error instanceof HoldfastError) || error.code !== 'CONDITION_FAILED') throw error
    })
  }
}

/** Throws `FAILED_PRECONDITION` if `from: 'state'` was added to a registered consumer, which it would leave incomplete. */
export async function expectSameOrigin(db: Holdfast, app: string, definition: ConsumerDefinition): Promise<void> {
  const { type, source, shards, from } = definition
  if (from !== 'state') return
  const origin = await readOrigin(db, keys.origin({ app, type, number: 0 }, source.type, shards))
  if (origin.from === 'state') return
  const problem = `the consumer ${type} has already started without from: 'state'`
  const advice = 'give it another name to start again, or use withState: true to get the states of later commits only'
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
}

async function currentOrigin(db: Holdfast, definition: ConsumerDefinition, partition: ShardKey): Promise<Origin> {
  const { from } = definition
  const shards = sourceShards(definition, partition)
  const watchCursor = await newWatchCursor(db, shards)
  const startOf = async (shard: ShardKey): Promise<[number, ShardPosition]> => {
    const position = await currentPosition(db, shard)
    // Every id sorts after the empty one, so this asks for the initial states of all entities. An unused shard has
    // none.
    return [shard.number, from === 'state' && position.after > 0 ? { ...position, initialAfterId: '' } : position]
  }
  return { from, watchCursor, positions: Object.fromEntries(await Promise.all(shards.map(startOf))) }
}

export async function currentPosition(db: Holdfast, shard: ShardKey): Promise<ShardPosition> {
  const record = await db.getEntry<ShardRecord>(keys.shardRecord(shard))
  return { after: record?.version ?? 0, changes: record?.value.changes ?? 0 }
}

async function newWatchCursor(db: Holdfast, shards: readonly ShardKey[]): Promise<string> {
  for await (const { cursor } of db.watch({ ...spanOf(shards), timeout: 10_000 })) return cursor
  throw new HoldfastError('INTERNAL', 'the watch ended without returning a cursor')
}

function spanOf(shards: readonly ShardKey[]): KeySpan {
  const { app, type, number: first } = shards[0]!
  return {
    start: keys.shardRecord({ app, type, number: first }),
    end: keys.shardRecord({ app, type, number: first + shards.length }),
  }
}
