import { decodeKey } from '../../../client/data/keys.js'
import type { SpanOptions } from '../../../client/scans/spans.js'
import type { EntryPage } from '../../../client/scans/types.js'
import type { Snapshot } from '../../../client/transactions/types.js'
import { formatArgument } from '../../../common/base/arguments.js'
import { encodeTuple } from '../../../common/base/tuple.js'
import { type IndexCatalog, isCurrentIndex, type RegisteredIndex } from '../../model/entity/indexes/catalog.js'
import { type Entries, EntryCache, NO_ENTRIES } from '../../model/entity/indexes/entries.js'
import { type IndexProgress, maintainedIds } from '../../model/entity/indexes/progress.js'
import { entryRows, entrySpan, indexKeys, parseEntriesKey, parseEntryKey } from '../../model/entity/indexes/rows.js'
import {
  compareIds,
  type EntityKey,
  keys,
  type RowKey,
  type ShardRecord,
  shardNumber,
} from '../../model/entity/rows.js'
import { isEqualValue } from '../../model/entity/values/equality.js'
import { type StoredEntityType, shardsOf } from '../storage/inspect/lists.js'
import type { CheckedState } from './check-log.js'

/** An index whose entries are wrong. */
export interface DamagedIndex {
  /** The name of the entity type. */
  readonly type: string
  /** The name of the index. */
  readonly name: string
  /** False if the index is kept only for a rollback, so that it can be dropped instead of rebuilt. */
  readonly isCurrent: boolean
}

interface IndexCheckDeps {
  readonly view: Snapshot
  readonly type: StoredEntityType
  readonly catalog: IndexCatalog
  report(list: 'problems' | 'warnings', line: string): void
}

/**
 * Verifies the indexes that the user has declared for one entity type, as a part of `checkApp`.
 *
 * An entity's index entries are stored twice: as the rows that queries read, and as a recorded copy in the entity's
 * shard, from which its host knows what to delete when the state changes. So there are two comparisons. `addEntity`
 * compares the state with the recorded entries, and `finish` compares the recorded entries with the rows.
 */
export class IndexCheck {
  readonly #deps: IndexCheckDeps
  readonly #shards: readonly (IndexProgress | undefined)[]
  /** The recorded entries by entity and index id, until the entity's state has been seen. */
  readonly #recorded = new Map<string, Map<number, Entries>>()
  readonly #damaged = new Set<RegisteredIndex>()

  private constructor(deps: IndexCheckDeps, shards: readonly (IndexProgress | undefined)[]) {
    this.#deps = deps
    this.#shards = shards
  }

  static async open(deps: IndexCheckDeps): Promise<IndexCheck> {
    const records = await deps.view.getMany<ShardRecord>(shardsOf(deps.type).map(keys.shardRecord))
    return new IndexCheck(
      deps,
      records.map((record) => record?.indexes),
    )
  }

  addRecorded(id: string, indexId: number, entries: Entries): void {
    this.#recorded.getOrInsertComputed(id, () => new Map()).set(indexId, entries)
  }

  /** Checks an entity that exists. `checked` is null if it cannot be loaded, in which case it keeps any entries. */
  addEntity({ shard, id }: EntityKey, checked: CheckedState | null): void {
    const recorded = this.#recorded.get(id)
    this.#recorded.delete(id)
    const progress = this.#shards[shard.number]
    if (checked === null || progress === undefined || !this.#wasIndexedAs(checked, progress)) return
    const { catalog, report, type } = this.#deps
    for (const index of catalog.indexes) {
      if (!isCurrentIndex(catalog, index) || !isCompleteFor(id, progress, index)) continue
      const [expected] = new EntryCache({ value: checked.state }).entriesOf([index])
      if (isEqualValue(expected, recorded?.get(index.id) ?? NO_ENTRIES)) continue
      const cause = "the hosts' migrations are different, or not deterministic"
      if (checked.isMigrated)
        report('warnings', `${type.type}/${id}: the index ${index.name} has other values: ${cause}`)
      else this.#report(index, id, 'does not match its state')
    }
  }

  /** Call it after all shards. Returns the indexes that need a repair. */
  async finish(): Promise<DamagedIndex[]> {
    const { catalog, type } = this.#deps
    for (const index of catalog.indexes) {
      // It may have been dropped since the catalog was read, and be partly purged.
      if (!this.#shards.some((shard) => shard !== undefined && maintainedIds(shard).includes(index.id))) continue
      for (const [id, recorded] of this.#recorded)
        if (recorded.has(index.id) && this.#isMaintained(id, index))
          this.#report(index, id, 'lists it, but it does not exist')
      await this.#checkReadiness(index)
      await this.#findStrayRows(index, await this.#checkRecordedRows(index))
    }
    return [...this.#damaged].map((index) => ({
      type: type.type,
      name: index.name,
      isCurrent: isCurrentIndex(catalog, index),
    }))
  }

  #isMaintained(id: string, index: RegisteredIndex): boolean {
    const progress = this.#shards[shardNumber(id, this.#shards.length)]
    return progress !== undefined && maintainedIds(progress).includes(index.id)
  }

  /**
   * Whether the shard's entries were computed from states of the same version as the checked one, and with no more
   * backfills (fields that `holdfast dev` has added). Otherwise, or while they are being recomputed, they may differ.
   */
  #wasIndexedAs({ schemaVersion, backfills }: CheckedState, { code, refreshFrom }: IndexProgress): boolean {
    if (refreshFrom !== null || code.schemaVersion !== this.#deps.catalog.current.schemaVersion) return false
    return code.schemaVersion === schemaVersion && code.backfills <= backfills
  }

  /** A shard must have a readiness row, which queries look for, exactly if its progress says that it is complete. */
  async #checkReadiness(index: RegisteredIndex): Promise<void> {
    const { view, type, report } = this.#deps
    const rows = await view.getMany(shardsOf(type).map((shard) => indexKeys.readiness(shard, index.id, shard.number)))
    for (const [number, progress] of this.#shards.entries()) {
      const isReady = progress?.ready.includes(index.id) ?? false
      if (isReady !== (rows[number] !== undefined))
        this.#report(index, '*', `has the wrong readiness for shard ${number}`)
      const blocker = progress?.builds.find(({ id }) => id === index.id)?.blockedBy
      if (blocker) report('warnings', `${type.type}/${blocker.id}: it blocks the index ${index.name}: ${blocker.error}`)
    }
  }

  /** Looks up each entry that a shard has recorded, and returns the number of those that exist. */
  async #checkRecordedRows(index: RegisteredIndex): Promise<number> {
    const { view, type } = this.#deps
    let count = 0
    for (const shard of shardsOf(type)) {
      for await (const page of pagesOf<Entries>(view, { prefix: keys.index(shard, 'entries', index.id) })) {
        const rows = page.flatMap(({ key, value }) => [
          ...entryRows({ shard, id: parseEntriesKey(key).id }, index, value).values(),
        ])
        const found = await view.getMany(rows.map(({ key }) => key))
        count += found.filter((value) => value !== undefined).length
        for (const [at, { value }] of rows.entries())
          if (!isEqualValue(found[at], value)) this.#report(index, value.id, `lacks the entry ${formatArgument(value)}`)
      }
    }
    return count
  }

  /** Reports rows that no shard has recorded. If the number of rows is as expected, there are none. */
  async #findStrayRows(index: RegisteredIndex, expectedCount: number): Promise<void> {
    const { view } = this.#deps
    const { app, type, shards } = this.#deps.type
    const { start, end } = entrySpan({ app, type }, index.id, [])
    const span = { start: decodeKey(start), end: decodeKey(end) }
    if ((await view.count(span)) === expectedCount) return
    for await (const page of pagesOf(view, span)) {
      const ids = page.map(({ key }) => parseEntryKey(key).id)
      const entities = ids.map((id): EntityKey => ({ shard: { app, type, number: shardNumber(id, shards) }, id }))
      const recorded = await view.getMany<Entries>(entities.map((entity) => indexKeys.entriesOf(entity, index.id)))
      for (const [at, { key, value }] of page.entries()) {
        const isRecorded = entryRows(entities[at]!, index, recorded[at] ?? NO_ENTRIES).has(encodeTuple(key as RowKey))
        if (!isRecorded) this.#report(index, ids[at]!, `has the stray entry ${formatArgument(value)}`)
      }
    }
  }

  #report(index: RegisteredIndex, id: string, problem: string): void {
    const { app, type } = this.#deps.type
    this.#damaged.add(index)
    const advice = `to rebuild it, run: holdfast app check ${app} --repair`
    this.#deps.report('problems', `${type}/${id}: the index ${index.name} ${problem}; ${advice}`)
  }
}

/** Whether the entity should be in the index already. A build goes through the ids in order, and has reached `from`. */
function isCompleteFor(entityId: string, { ready, builds }: IndexProgress, index: RegisteredIndex): boolean {
  return ready.includes(index.id) || builds.some(({ id, from }) => id === index.id && compareIds(entityId, from) < 0)
}

async function* pagesOf<T>(view: Snapshot, span: SpanOptions) {
  let cursor: string | null = null
  do {
    const page: EntryPage<T> = await view.scanPage<T>({ ...span, cursor })
    yield page.entries
    cursor = page.cursor
  } while (cursor !== null)
}
