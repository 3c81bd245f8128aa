import type { Change, Holdfast } from '../../../client/types.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { ConsumerDefinition } from '../../consumer/consumer.js'
import {
  type CommitId,
  type ConsumerOffset,
  compareCommits,
  isConsumed,
  partitionOf,
  type ShardPosition,
} from '../../consumer/partition.js'
import { type Commit, keys, type RowKey, type ShardKey, type ShardRecord, shardOfRow } from '../../entity/rows.js'
import { decode } from '../../entity/values.js'
import { shardsOf } from '../inspect/lists.js'
import type { AppPorts } from '../ports.js'

const START_POSITION: ShardPosition = { after: 0, changes: 0 }
const PAGE_ROWS = 1_000
/** Errors after which a watch cursor is unusable, so that the reader must catch up by scanning. */
const CURSOR_EXPIRED_CODES: readonly string[] = ['COMPACTED', 'WRONG_CLUSTER', 'DATA_LOSS']

export interface StoredCommit extends CommitId {
  readonly bytes: Uint8Array
}

/**
 * One unit of progress: possibly a commit, and how the offset changes once this item and all earlier ones are consumed.
 * A batch can therefore end at any item.
 */
export interface SourceItem {
  readonly commit?: StoredCommit
  readonly position?: readonly [shard: number, ShardPosition]
  readonly watchCursor?: string | null
  /** Set if retention has deleted the commits just before this one. */
  readonly gap?: CommitId
}

/**
 * Reads the commits of a partition's source shards, starting at an offset. Normally it follows them with `db.watch`.
 *
 * Without a usable watch cursor it catches up by scanning. It first takes a new cursor, and then scans each shard up to
 * the version that the shard record has afterwards. Scan and watch therefore overlap without a gap, and the shard
 * positions filter out the duplicates.
 */
export class SourceReader {
  readonly #ports: AppPorts
  readonly #shards: readonly ShardKey[]
  readonly #positions: Record<number, ShardPosition>
  readonly #watchCursor: string | null

  constructor(ports: AppPorts, shards: readonly ShardKey[], { watchCursor, positions }: ConsumerOffset) {
    this.#ports = ports
    this.#shards = shards
    this.#positions = { ...positions }
    this.#watchCursor = watchCursor
  }

  async *read(signal: AbortSignal): AsyncGenerator<SourceItem[], never> {
    const { db } = this.#ports
    for (let from = this.#watchCursor; ; from = null) {
      if (from === null) {
        // Clear the stored cursor first. A watch cannot resume from a mid-scan position, and after a restart another
        // replica might still accept the old cursor.
        yield [{ watchCursor: null }]
        from = await newWatchCursor(db, this.#shards)
        const oldestFirst = this.#shards.toSorted((a, b) => this.#positionOf(a[2]).after - this.#positionOf(b[2]).after)
        for (const shard of oldestFirst) yield* this.#catchUp(shard)
        yield [{ watchCursor: from }]
      }
      try {
        for await (const { changes, cursor } of db.watch<Uint8Array>({
          ...spanOf(this.#shards),
          from,
          signal,
          raw: true,
        })) {
          yield [...this.#itemsOf(changes), { watchCursor: cursor }]
        }
      } catch (error) {
        if (!(error instanceof HoldfastError && CURSOR_EXPIRED_CODES.includes(error.code))) throw error
      }
    }
  }

  *#itemsOf(changes: readonly Change<Uint8Array>[]): Generator<SourceItem> {
    const rows = changes.flatMap((change) => {
      const key = change.key as RowKey
      // The shard record is written in every batch of commits. The empty id sorts it after them.
      const name = key.length === 1 ? { id: '', revision: 0 } : commitAt(key)
      return change.deleted || name === null ? [] : [{ ...change, name, shard: shardOfRow(key)[2] }]
    })
    rows.sort((a, b) => a.version - b.version || compareCommits(a.name, b.name))
    for (const { shard, name, version, value } of rows) {
      if (isConsumed(this.#positionOf(shard), name, version)) continue
      if (name.id === '')
        yield this.#advanceTo(shard, { after: version, changes: decode<ShardRecord>(value).changes ?? 0 })
      else yield this.#commitItem(shard, { ...name, bytes: value }, { after: version - 1, upTo: version })
    }
  }

  async *#catchUp(shard: ShardKey): AsyncGenerator<SourceItem[]> {
    const { partial } = this.#positionOf(shard[2])
    if (partial !== undefined) yield* this.#scan(shard, partial.upTo)
    const current = await currentPosition(this.#ports.db, shard)
    const { after, changes } = this.#positionOf(shard[2])
    if (current.after > after && (current.changes !== changes || after === 0)) yield* this.#scan(shard, current.after)
    yield [this.#advanceTo(shard[2], current)]
  }

  /**
   * Scans a shard's unconsumed commits up to version `upTo`. Each page is a separate scan, so a slow handler does not
   * hold back MVCC garbage collection.
   */
  async *#scan(shard: ShardKey, upTo: number): AsyncGenerator<SourceItem[]> {
    const { db, limits } = this.#ports
    const { after, partial } = this.#positionOf(shard[2])
    let last: CommitId | undefined = partial
    let end: RowKey =
      partial === undefined
        ? [...keys.shardRecord(shard), []]
        : keys.commit({ shard, id: partial.id }, partial.revision)
    for (let hasMore = true; hasMore; ) {
      const items: SourceItem[] = []
      let [rows, bytes] = [0, 0]
      hasMore = false
      const page = { start: keys.entity({ shard, id: '' }), end, limit: PAGE_ROWS, reverse: true, raw: true }
      for await (const { key, value, version } of db.scan<Uint8Array>(page)) {
        const name = commitAt(key as RowKey)
        if (name !== null && version > after) {
          if (name.revision !== (last?.id === name.id ? last.revision + 1 : 1)) items.push({ gap: name })
          if (version <= upTo) items.push(this.#commitItem(shard[2], { ...name, bytes: value }, { after, upTo }))
        }
        last = name ?? last
        end = key as RowKey
        bytes += value.length
        hasMore = ++rows === PAGE_ROWS || limits.exceeds('messageBytesTarget', bytes)
        if (hasMore) break
      }
      yield items
    }
    yield [this.#advanceTo(shard[2], { after: upTo, changes: this.#positionOf(shard[2]).changes })]
  }

  #commitItem(shard: number, commit: StoredCommit, { after, upTo }: { after: number; upTo: number }): SourceItem {
    const hasEvents = decode<Commit>(commit.bytes).events !== undefined
    const changes = this.#positionOf(shard).changes + (hasEvents ? 1 : 0)
    const item = this.#advanceTo(shard, { after, partial: { id: commit.id, revision: commit.revision, upTo }, changes })
    return hasEvents ? { ...item, commit } : item
  }

  #advanceTo(shard: number, cursor: ShardPosition): SourceItem {
    this.#positions[shard] = cursor
    return { position: [shard, cursor] }
  }

  #positionOf(shard: number): ShardPosition {
    return this.#positions[shard] ?? START_POSITION
  }
}

export function sourceShards(
  { source, shards: partitions }: ConsumerDefinition,
  [app, , partition]: ShardKey,
): ShardKey[] {
  const { type, shards } = source
  return shardsOf({ app, type, shards }).filter((shard) => partitionOf(shard[2], { shards, partitions }) === partition)
}

export async function readOrigin(db: Holdfast, key: RowKey): Promise<ConsumerOffset> {
  return (await db.get<ConsumerOffset>(key)) ?? { watchCursor: null, positions: {} }
}

/**
 * Stores the starting offsets of a `from: 'now'` consumer. This happens before `createApp` resolves, because the
 * partitions may start much later.
 */
export async function writeOrigins(db: Holdfast, app: string, definition: ConsumerDefinition): Promise<void> {
  for (const partition of shardsOf({ app, ...definition })) {
    const shards = sourceShards(definition, partition)
    const watchCursor = await newWatchCursor(db, shards)
    const positions = await Promise.all(shards.map(async (shard) => [shard[2], await currentPosition(db, shard)]))
    const origin: ConsumerOffset = { watchCursor, positions: Object.fromEntries(positions) }
    const key = keys.origin(partition, definition.source.type, definition.shards)
    await db.put(key, origin, { ifAbsent: true, codec: 'msgpack' }).catch((error) => {
      if (!(error instanceof HoldfastError) || error.code !== 'CONDITION_FAILED') throw error
    })
  }
}

async function currentPosition(db: Holdfast, shard: ShardKey): Promise<ShardPosition> {
  const record = await db.getEntry<ShardRecord>(keys.shardRecord(shard))
  return { after: record?.version ?? 0, changes: record?.value.changes ?? 0 }
}

async function newWatchCursor(db: Holdfast, shards: readonly ShardKey[]): Promise<string> {
  for await (const { cursor } of db.watch({ ...spanOf(shards), timeout: 10_000 })) return cursor
  throw new HoldfastError('INTERNAL', 'the watch ended without returning a cursor')
}

function spanOf(shards: readonly ShardKey[]): { start: RowKey; end: RowKey } {
  const [app, type, first] = shards[0]!
  return { start: keys.shardRecord([app, type, first]), end: keys.shardRecord([app, type, first + shards.length]) }
}

function commitAt([, id, negatedRevision, ...rest]: RowKey): CommitId | null {
  return typeof id === 'string' && typeof negatedRevision === 'number' && rest.length === 0
    ? { id, revision: -negatedRevision }
    : null
}
