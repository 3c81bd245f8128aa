import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { ClassicLevel } from 'classic-level'
import type { Backoff } from '../../../common/base/overload.js'
import { singleKeyBounds } from '../state/bounds.js'
import type { CompactionRequest, CompactionResult } from '../types.js'
import { type LiveTable, type ManifestTail, userKey } from './manifest.js'
import { MARKERS_END } from './reserved-keys.js'
import { TableFile } from './table-file.js'
import { countBlocks, sampleKeys } from './verify-table.js'

const SAMPLES_PER_TABLE = 16
/** Tables sampled between two pauses of an overloaded node. No space is freed until all tables have been sampled. */
const TABLES_PER_STEP = 16
/** A table's key span is compacted if this fraction of it is garbage, so a freed byte costs about three rewritten ones. */
const GARBAGE_FRACTION_MIN = 1 / 4
const GARBAGE_BYTES_MIN = 64 * 1024
/** Tables compacted in one call. This bounds the temporary disk space, and how long closing the database must wait. */
const SLICE_BYTES = 64 * 1024 * 1024
/** A run of deleted rows is compacted for a slow get if it has this size, which is several thousand small rows. */
const RUN_MIN = { blocks: 64, bytes: 32 * 1024 }
/** Sorts before all stored keys. */
const NO_KEY = Uint8Array.of(0)

interface CompactorDeps {
  readonly directory: string
  readonly level: ClassicLevel<Uint8Array, Uint8Array>
  readonly manifest: ManifestTail
  readonly backoff: Backoff
}

interface SampledTable {
  readonly first: Uint8Array
  readonly last: Uint8Array
  readonly bytes: number
  readonly garbageBytes: number
}

/** The keys from `starts[0]` up to and including `last`. `starts` has the first key of each table that begins there. */
interface Slice {
  readonly starts: Uint8Array[]
  last: Uint8Array
  bytes: number
}

/**
 * One round of compacting the parts of LevelDB that hold deleted rows (decision 0056). LevelDB itself compacts when a
 * level grows, and deletes are too small to cause that, so their rows would occupy the disk and slow scans forever.
 *
 * Garbage is found by looking up a sample of each table's keys. That needs no record of what was deleted, so a restart
 * forgets nothing.
 *
 * A manual compaction cannot cause google/leveldb#320: it holds no LevelDB snapshot, and the lookups and deletes of this
 * class go through the `ReadBarrier`.
 *
 * A round can be minutes away, and ignores small runs of deleted rows. But iterators have no upper bound, so a get of
 * an absent key steps over the whole run behind it. A slow get therefore causes a compaction of that run too.
 */
export class Compactor {
  readonly #deps: CompactorDeps
  readonly #request: CompactionRequest

  constructor(deps: CompactorDeps, request: CompactionRequest) {
    this.#deps = deps
    this.#request = request
  }

  /** Rejects if a table is corrupt, or the database is closed meanwhile. */
  async run(): Promise<CompactionResult> {
    const { around } = this.#request
    const candidates = await (around === undefined ? this.#sampleTables() : this.#deletedRunAround(around))
    candidates.sort((a, b) => Buffer.compare(a.first, b.first))
    for (const slice of await this.#plan(candidates)) await this.#compact(slice)
    const tables = await this.#tables()
    return { tables: tables.length, bytes: tables.reduce((sum, { bytes }) => sum + bytes, 0) }
  }

  async #sampleTables(): Promise<SampledTable[]> {
    // This only flushes the memtable, whose garbage could not be sampled.
    await this.#deps.level.compactRange(NO_KEY, NO_KEY)
    const sampled: SampledTable[] = []
    for (const table of await this.#tables()) {
      if (sampled.length % TABLES_PER_STEP === 0) await this.#yieldToClients()
      const garbageBytes = table.bytes * (this.#request.isForced ? 1 : await this.#garbageFraction(table))
      sampled.push({ first: userKey(table.smallest), last: userKey(table.largest), bytes: table.bytes, garbageBytes })
    }
    return sampled
  }

  /**
   * Returns the tables between the live rows on both sides of `key`, clipped to that span, unless they hold little
   * there. The size estimate alone cannot tell, because it may include the block of one large live row.
   */
  async #deletedRunAround(key: Uint8Array): Promise<SampledTable[]> {
    const gt = (await this.#firstLiveKey({ lt: key, reverse: true })) ?? NO_KEY
    const lt = (await this.#firstLiveKey({ gte: key })) ?? MARKERS_END
    if ((await this.#deps.level.approximateSize(gt, lt)) < RUN_MIN.bytes) return []
    const run: SampledTable[] = []
    let blocks = 0
    for (const table of await this.#tables()) {
      const first = [userKey(table.smallest), gt].sort(Buffer.compare)[1]!
      const last = [userKey(table.largest), lt].sort(Buffer.compare)[0]!
      if (Buffer.compare(first, last) > 0) continue
      run.push({ first, last, bytes: table.bytes, garbageBytes: table.bytes })
      const file = blocks < RUN_MIN.blocks ? await TableFile.open(this.#deps.directory, table) : null
      if (file !== null) blocks += await countBlocks(file, { gt, lt }).finally(() => file.close())
    }
    return blocks < RUN_MIN.blocks ? [] : run
  }

  async #firstLiveKey(
    bounds: { gte: Uint8Array } | { lt: Uint8Array; reverse: true },
  ): Promise<Uint8Array | undefined> {
    return (await this.#read(() => this.#deps.level.keys({ ...bounds, limit: 1 }).all()))[0]
  }

  async #read<T>(read: () => Promise<T>): Promise<T> {
    const endRead = await new Promise<() => void>((resolve) => this.#request.read(resolve))
    try {
      return await read()
    } finally {
      endRead()
    }
  }

  async #tables(): Promise<LiveTable[]> {
    return [...(await this.#deps.manifest.tables()).values()]
  }

  /** Both a deleted row and LevelDB's tombstone for it count as garbage. */
  async #garbageFraction(table: LiveTable): Promise<number> {
    const file = await TableFile.open(this.#deps.directory, table)
    if (file === null) return 0
    const keys = await sampleKeys(file, SAMPLES_PER_TABLE).finally(() => file.close())
    // `hasMany` would use an iterator, which steps over all the deleted rows that follow a key.
    const values = await this.#read(() => this.#deps.level.getMany(keys, { fillCache: false }))
    return values.filter((value) => value === undefined).length / keys.length
  }

  /** Joins the spans that are worth compacting, and cuts them into slices. `tables` are sorted by their first key. */
  async #plan(tables: readonly SampledTable[]): Promise<Slice[]> {
    const slices: Slice[] = []
    const choosesAll = this.#request.isForced || this.#request.around !== undefined
    let open: Slice | null = null
    for (const [index, { first, last, bytes }] of tables.entries()) {
      const isChosen = choosesAll || (await this.#isWorthCompacting(tables, index))
      if (!isChosen && (open === null || Buffer.compare(first, open.last) > 0)) {
        open = null
        continue
      }
      const end: Uint8Array = open === null || (isChosen && Buffer.compare(last, open.last) > 0) ? last : open.last
      if (open === null || open.bytes >= SLICE_BYTES) {
        if (open !== null) open.last = first
        open = { starts: [], last: end, bytes: 0 }
        slices.push(open)
      }
      open.starts.push(first)
      open.last = end
      open.bytes += bytes
    }
    return slices
  }

  /** A small table of tombstones can span the whole database, so the garbage is compared with all data in its span. */
  async #isWorthCompacting(tables: readonly SampledTable[], index: number): Promise<boolean> {
    const { first, last, bytes, garbageBytes } = tables[index]!
    if (garbageBytes < GARBAGE_FRACTION_MIN * bytes) return false
    let spanGarbageBytes = 0
    for (let next = index; next < tables.length && Buffer.compare(tables[next]!.first, last) <= 0; next++)
      spanGarbageBytes += tables[next]!.garbageBytes
    const spanBytes = await this.#deps.level.approximateSize(first, last)
    return spanGarbageBytes >= Math.max(GARBAGE_BYTES_MIN, GARBAGE_FRACTION_MIN * spanBytes)
  }

  /**
   * `compactRange` rewrites a table of the deepest level only if something above overlaps it, although that table may
   * hold both rows and their tombstones. So this first deletes a key inside each table. That key is never in use,
   * because no stored key is another one followed by a zero byte.
   */
  async #compact({ starts, last }: Slice): Promise<void> {
    await this.#yieldToClients()
    const unusedKeys = starts.map((key) => singleKeyBounds(key).lt)
    await new Promise<void>((resolve) => this.#request.remove(unusedKeys, resolve))
    await this.#deps.level.compactRange(starts[0]!, last)
    // LevelDB quotes the keys of a manual compaction in its info log, where they would outlive an erasure. Nothing reads
    // that log.
    for (const name of ['LOG', 'LOG.old']) await rm(join(this.#deps.directory, name), { force: true })
  }

  async #yieldToClients(): Promise<void> {
    const { pauseMs } = this.#deps.backoff
    if (pauseMs > 0) await setTimeout(pauseMs, undefined, { ref: false })
  }
}
