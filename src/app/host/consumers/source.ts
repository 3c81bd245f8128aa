import { HoldfastError } from '../../../common/base/errors.js'
import type { Change, Holdfast } from '../../../client/types.js'
import type { ConsumerDefinition } from '../../consumer/consumer.js'
import { type CommitName, type Cursor, compareCommits, isConsumed, type Offset, partOf } from '../../consumer/part.js'
import { type Commit, type ShardKey, type ShardRecord, keys, type RowKey, shardOfRow } from '../../entity/rows.js'
import { decode } from '../../entity/values.js'
import { shardsOf } from '../inspect/lists.js'
import type { AppPorts } from '../ports.js'

const NOTHING: Cursor = { after: 0, changes: 0 }
const PAGE_ROWS = 1_000
/** Errors after which a watch cursor is unusable, so that the reader must catch up by scanning. */
const EXPIRED: readonly string[] = ['COMPACTED', 'WRONG_CLUSTER', 'DATA_LOSS']

export interface StoredCommit extends CommitName {
  readonly bytes: Uint8Array
}

/**
 * One unit of progress: possibly a commit, and how the offset changes once this item and all earlier ones are consumed.
 * A batch can therefore end at any item.
 */
export interface Item {
  readonly commit?: StoredCommit
  readonly cursor?: readonly [group: number, Cursor]
  readonly token?: string | null
  /** Set if retention has deleted the commits just before this one. */
  readonly gap?: CommitName
}

/**
 * Reads the commits of a partition's source shards, starting at an offset. Normally it follows them with `db.watch`.
 *
 * Without a usable watch cursor it catches up by scanning. It first takes a new cursor, and then scans each shard up to
 * the version that the shard record has afterwards. Scan and watch therefore overlap without a gap, and the shard
 * positions filter out the duplicates.
 */
export class Source {
  readonly #ports: AppPorts
  readonly #groups: readonly ShardKey[]
  readonly #cursors: Record<number, Cursor>
  readonly #token: string | null

  constructor(ports: AppPorts, groups: readonly ShardKey[], { token, cursors }: Offset) {
    this.#ports = ports
    this.#groups = groups
    this.#cursors = { ...cursors }
    this.#token = token
  }

  async *read(signal: AbortSignal): AsyncGenerator<Item[], never> {
    const { db } = this.#ports
    for (let from = this.#token; ; from = null) {
      if (from === null) {
        // Clear the stored cursor first. A watch cannot resume from a mid-scan position, and after a restart another
        // replica might still accept the old cursor.
        yield [{ token: null }]
        from = await newToken(db, this.#groups)
        const oldestFirst = this.#groups.toSorted((a, b) => this.#cursorOf(a[2]).after - this.#cursorOf(b[2]).after)
        for (const group of oldestFirst) yield* this.#catchUp(group)
        yield [{ token: from }]
      }
      try {
        for await (const { changes, cursor } of db.watch<Uint8Array>({
          ...spanOf(this.#groups),
          from,
          signal,
          raw: true,
        })) {
          yield [...this.#itemsOf(changes), { token: cursor }]
        }
      } catch (error) {
        if (!(error instanceof HoldfastError && EXPIRED.includes(error.code))) throw error
      }
    }
  }

  *#itemsOf(changes: readonly Change<Uint8Array>[]): Generator<Item> {
    const rows = changes.flatMap((change) => {
      const key = change.key as RowKey
      // The shard record is written in every batch of commits. The empty id sorts it after them.
      const name = key.length === 1 ? { id: '', n: 0 } : commitAt(key)
      return change.deleted || name === null ? [] : [{ ...change, name, group: shardOfRow(key)[2] }]
    })
    rows.sort((a, b) => a.version - b.version || compareCommits(a.name, b.name))
    for (const { group, name, version, value } of rows) {
      if (isConsumed(this.#cursorOf(group), name, version)) continue
      if (name.id === '') yield this.#move(group, { after: version, changes: decode<ShardRecord>(value).changes ?? 0 })
      else yield this.#take(group, { ...name, bytes: value }, { after: version - 1, upTo: version })
    }
  }

  async *#catchUp(group: ShardKey): AsyncGenerator<Item[]> {
    const { partly } = this.#cursorOf(group[2])
    if (partly !== undefined) yield* this.#scan(group, partly.upTo)
    const head = await presentCursor(this.#ports.db, group)
    const { after, changes } = this.#cursorOf(group[2])
    if (head.after > after && (head.changes !== changes || after === 0)) yield* this.#scan(group, head.after)
    yield [this.#move(group[2], head)]
  }

  /**
   * Scans a shard's unconsumed commits up to version `upTo`. Each page is a separate scan, so a slow handler does not
   * hold back MVCC garbage collection.
   */
  async *#scan(shard: ShardKey, upTo: number): AsyncGenerator<Item[]> {
    const { db, limits } = this.#ports
    const { after, partly } = this.#cursorOf(shard[2])
    let last: CommitName | undefined = partly
    let end: RowKey = partly === undefined ? [...keys.shardRecord(shard), []] : keys.commit({ shard, id: partly.id }, partly.n)
    for (let hasMore = true; hasMore; ) {
      const items: Item[] = []
      let [rows, bytes] = [0, 0]
      hasMore = false
      const page = { start: keys.entity({ shard, id: '' }), end, limit: PAGE_ROWS, reverse: true, raw: true }
      for await (const { key, value, version } of db.scan<Uint8Array>(page)) {
        const name = commitAt(key as RowKey)
        if (name !== null && version > after) {
          if (name.n !== (last?.id === name.id ? last.n + 1 : 1)) items.push({ gap: name })
          if (version <= upTo) items.push(this.#take(shard[2], { ...name, bytes: value }, { after, upTo }))
        }
        last = name ?? last
        end = key as RowKey
        bytes += value.length
        hasMore = ++rows === PAGE_ROWS || limits.exceeds('messageBytesTarget', bytes)
        if (hasMore) break
      }
      yield items
    }
    yield [this.#move(shard[2], { after: upTo, changes: this.#cursorOf(shard[2]).changes })]
  }

  #take(group: number, commit: StoredCommit, { after, upTo }: { after: number; upTo: number }): Item {
    const hasEvents = decode<Commit>(commit.bytes).events !== undefined
    const changes = this.#cursorOf(group).changes + (hasEvents ? 1 : 0)
    const item = this.#move(group, { after, partly: { id: commit.id, n: commit.n, upTo }, changes })
    return hasEvents ? { ...item, commit } : item
  }

  #move(group: number, cursor: Cursor): Item {
    this.#cursors[group] = cursor
    return { cursor: [group, cursor] }
  }

  #cursorOf(group: number): Cursor {
    return this.#cursors[group] ?? NOTHING
  }
}

export function sourceGroups({ source, shards: parts }: ConsumerDefinition, [app, , part]: ShardKey): ShardKey[] {
  const { type, shards } = source
  return shardsOf({ app, type, shards }).filter((group) => partOf(group[2], { groups: shards, parts }) === part)
}

export async function readOrigin(db: Holdfast, key: RowKey): Promise<Offset> {
  return (await db.get<Offset>(key)) ?? { token: null, cursors: {} }
}

/**
 * Stores the starting offsets of a `from: 'now'` consumer. This happens before `createApp` resolves, because the
 * partitions may start much later.
 */
export async function writeOrigins(db: Holdfast, app: string, definition: ConsumerDefinition): Promise<void> {
  for (const part of shardsOf({ app, ...definition })) {
    const groups = sourceGroups(definition, part)
    const token = await newToken(db, groups)
    const cursors = await Promise.all(groups.map(async (group) => [group[2], await presentCursor(db, group)]))
    const origin: Offset = { token, cursors: Object.fromEntries(cursors) }
    const key = keys.origin(part, definition.source.type, definition.shards)
    await db.put(key, origin, { ifAbsent: true, codec: 'msgpack' }).catch((error) => {
      if (!(error instanceof HoldfastError) || error.code !== 'CONDITION_FAILED') throw error
    })
  }
}

async function presentCursor(db: Holdfast, group: ShardKey): Promise<Cursor> {
  const head = await db.getEntry<ShardRecord>(keys.shardRecord(group))
  return { after: head?.version ?? 0, changes: head?.value.changes ?? 0 }
}

async function newToken(db: Holdfast, groups: readonly ShardKey[]): Promise<string> {
  for await (const { cursor } of db.watch({ ...spanOf(groups), timeout: 10_000 })) return cursor
  throw new HoldfastError('INTERNAL', 'the watch ended without returning a cursor')
}

function spanOf(groups: readonly ShardKey[]): { start: RowKey; end: RowKey } {
  const [app, kind, first] = groups[0]!
  return { start: keys.shardRecord([app, kind, first]), end: keys.shardRecord([app, kind, first + groups.length]) }
}

function commitAt([, id, minusN, ...rest]: RowKey): CommitName | null {
  return typeof id === 'string' && typeof minusN === 'number' && rest.length === 0 ? { id, n: -minusN } : null
}
