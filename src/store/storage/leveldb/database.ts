import { rm } from 'node:fs/promises'
import { setTimeout } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import type { Backoff } from '../../../common/base/overload.js'
import type { Logger, Metrics } from '../../../common/base/ports.js'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import { isDiskFull, isFileMissing, LostFilesError } from '../disk-full.js'
import { diskSpaceOf } from '../disk-space.js'
import type { LevelSizes } from '../sizing.js'
import { storageOf } from '../state/keys.js'
import type {
  CompactionRequest,
  CompactionResult,
  CorruptionRepair,
  DbRow,
  KeyBounds,
  ScrubStatus,
  Seek,
  SlowMiss,
  StateCorruption,
  StateDb,
  StateExtent,
  StateGap,
} from '../types.js'
import { type CompactionStats, parseCompactionStats, StallMeter } from './compaction-stats.js'
import { Compactor } from './compactor.js'
import type { CorruptionFile } from './corruption-file.js'
import { inspectDatabase } from './inspect.js'
import { ManifestTail, readManifest, userKey } from './manifest.js'
import { NeededFiles } from './needed-files.js'
import { listOrphanedTables } from './orphaned-tables.js'
import { hasCorruptRecord } from './repair-tables.js'
import { isReservedKey, MARKERS_END, markerKey, markerOf } from './reserved-keys.js'
import { parseTableListing, Scrub } from './scrub.js'
import { Seeker } from './seeker.js'
import { type LevelSyncer, syncLogFiles } from './sync-files.js'
import { TableFile } from './table-file.js'
import { verifyTable } from './verify-table.js'
import { writeManifest } from './write-manifest.js'

export type Level = ClassicLevel<Uint8Array, Uint8Array>

/**
 * The number of level-0 tables at which LevelDB slows writes down. It starts compacting at 4 and stops writes at 12.
 */
const BUSY_TABLES = 8
/** The WAL refers to one of the last two sync markers (see `LevelDb`), so reopening checks for both. */
const MARKERS_REFERENCED = 2
/** Number of sync markers kept. */
const MARKERS_KEPT = 16
/** Nothing reads this. It is not empty, because classic-level never frees its native copy of an empty value. */
const MARKER_VALUE = Uint8Array.of(0)
/** Interval between attempts to reopen the database if the disk became full while it was closed. */
const DISK_FULL_RETRY_MS = 200

/** How many tables are checked record by record when a read hit corruption but all block checksums are valid. */
const DEEP_CHECK_TABLES_MAX = 8

/** Batches whose rows average more than this size use `#arrayBatch`, which frees their memory sooner. */
const LARGE_PUT_BYTES = 1024

/**
 * An iterator keeps a native copy of the rows that it read last, even after it is closed. V8 frees these copies in a
 * full garbage collection, which blocks the event loop for 50 ms per 150,000 rows. So after a read of at least this
 * many rows, we read one extra row, which frees the large copy on a pool thread. That has no effect on an iterator that
 * has reached its bound.
 */
const MANY_ROWS = 32

/**
 * Reads of up to this many rows put their blocks into the block cache, which iterators do not by default. Longer ones
 * come from exports, snapshots and garbage collection, and would evict the blocks that clients use.
 */
const CACHED_READ_ROWS_MAX = 128

interface Batch {
  write(): Promise<void>
}

export async function openLevel(directory: string, sizes: LevelSizes): Promise<Level> {
  const level: Level = new ClassicLevel(directory, {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    writeBufferSize: sizes.memtableBytes,
    cacheSize: sizes.blockCacheBytes,
    maxFileSize: sizes.tableBytes,
    maxOpenFiles: sizes.openTablesMax,
  })
  try {
    await level.open()
  } catch (error) {
    if (!isDiskFull(error as Error)) throw error
    for (const { path } of await listOrphanedTables(directory)) await rm(path)
    await level.open()
  }
  return level
}

export interface LevelDbDeps {
  readonly directory: string
  readonly level: Level
  readonly sizes: LevelSizes
  readonly metrics: Metrics
  readonly syncer: LevelSyncer
  readonly corruptionFile: CorruptionFile
  /** Tables that were checked before the database was opened. */
  readonly verifiedTables: readonly number[]
  /** The highest storage id in use. */
  readonly highestStorage: number
  /** The last sync marker recorded in the WAL. New markers must be higher, even in a new database. */
  readonly marker: number
  /** See `OpenStateDbOptions`. */
  readonly isBulk: boolean
  readonly backoff: Backoff
  readonly logger: Logger | undefined
}

/**
 * Implements `StateDb` on LevelDB, adding sync markers, the background scrub and the repair of corrupt tables. Use
 * `openStateDb` to create one.
 *
 * A sync marker is a numbered key that is written to LevelDB with each sync. The WAL records the number, so a database
 * without that key has lost synced data. The scrub verifies the checksums of table files.
 */
export class LevelDb implements StateDb {
  readonly #deps: LevelDbDeps
  #level: Level
  #seeker: Seeker
  #markers: number[]
  #marker: number
  /** The marker of the most recently started sync. */
  #lastStartedMarker: number
  /** A key from the last completed batch. After reopening, its presence shows that no write was lost. */
  #lastWrittenKey: Uint8Array | null = null
  /** Whether `#lastWrittenKey` has since been deleted, or possibly lost to corruption. */
  #isLastKeyDeleted = false
  #highestStorage: number
  readonly #manifest: ManifestTail
  #neededFiles: NeededFiles
  readonly #scrub: Scrub
  readonly #stalls: StallMeter
  /** The tables awaiting repair, by table number, with a description of each problem. */
  readonly #knownProblems = new Map<number, string>()
  /** A compaction hit a corrupt table without reporting which, so the next reopen must verify all of them. */
  #isCorrupt = false
  /** Whether everything was compacted since the database was opened, as it is to remove erased data. */
  #isFullyCompacted = false
  #writtenBytes = 0
  onCorruptTable: () => void = () => {}
  onSlowMiss: (miss: SlowMiss) => void = () => {}

  static async create(deps: LevelDbDeps): Promise<LevelDb> {
    const keys = await deps.level.keys({ gte: markerKey(0), lt: MARKERS_END }).all()
    return new LevelDb(deps, keys.map(markerOf))
  }

  private constructor(deps: LevelDbDeps, markers: number[]) {
    this.#deps = deps
    this.#level = deps.level
    this.#seeker = this.#newSeeker()
    this.#markers = markers
    this.#marker = Math.max(markers.at(-1) ?? 0, deps.marker)
    this.#lastStartedMarker = this.#marker
    this.#highestStorage = deps.highestStorage
    this.#stalls = new StallMeter(deps.metrics)
    this.#manifest = new ManifestTail(deps.directory)
    this.#neededFiles = this.#newNeededFiles()
    this.#scrub = new Scrub({
      directory: deps.directory,
      manifest: this.#manifest,
      verifiedTables: deps.verifiedTables,
      tablesInMemory: () => parseTableListing(this.#level.getProperty('leveldb.sstables')),
      logger: deps.logger,
      backoff: deps.backoff,
      onCorruptTable: (table, problem) => {
        this.#knownProblems.set(table, problem)
        this.onCorruptTable()
      },
    })
    this.#scrub.start()
  }

  get marker(): number {
    return this.#marker
  }

  /** The size of all rows written by this process. */
  get writtenBytes(): number {
    return this.#writtenBytes
  }

  get isBusy(): boolean {
    // While the database is being reopened it can't be queried.
    if (this.#level.status !== 'open') return true
    return Number(this.#level.getProperty('leveldb.num-files-at-level0')) >= BUSY_TABLES
  }

  /** Null while the database is being reopened. */
  get compactionStats(): CompactionStats | null {
    return this.#level.status === 'open' ? parseCompactionStats(this.#level.getProperty('leveldb.stats')) : null
  }

  get scrub(): ScrubStatus {
    return this.#scrub.status
  }

  batch(puts: readonly DbRow[], done: (error: Error | null) => void): void {
    toCallbacks(this.#write(puts), () => done(null), done)
  }

  remove(keys: readonly Uint8Array[], done: (error: Error | null) => void): void {
    toCallbacks(this.#remove(keys), () => done(null), done)
  }

  seek(seeks: readonly Seek[], done: (error: Error | null, found: readonly (DbRow | null)[]) => void): void {
    this.#seeker.seek(seeks, (error, found) => done(error && readError(error), found))
  }

  range(
    bounds: { gte: Uint8Array; lt: Uint8Array; reverse: boolean; limit: number; bytesMax: number },
    done: (error: Error | null, rows: readonly DbRow[]) => void,
  ): void {
    toCallbacks(
      this.#read(bounds),
      (rows) => done(null, rows),
      (error) => done(readError(error), []),
    )
  }

  size({ gte, lt }: KeyBounds, done: (error: Error | null, bytes: number) => void): void {
    toCallbacks(
      this.#level.approximateSize(gte, lt),
      (bytes) => done(null, bytes),
      (error) => done(error, 0),
    )
  }

  compact(request: CompactionRequest, done: (result: CompactionResult | Error) => void): void {
    const { directory, backoff } = this.#deps
    const compactor = new Compactor({ directory, backoff, level: this.#level, manifest: this.#manifest }, request)
    this.#isFullyCompacted ||= request.isForced
    toCallbacks(compactor.run(), done, done)
  }

  sync(done: (error: Error | null, marker: number) => void): void {
    const marker = ++this.#lastStartedMarker
    toCallbacks(
      this.#sync(marker),
      () => {
        // Only the newest entries of `#markers` are kept in the database. If failed syncs were listed too, enough
        // failures would get the marker that the WAL refers to deleted.
        this.#markers.push(marker)
        this.#marker = marker
        done(null, marker)
      },
      (error) => done(error, marker),
    )
  }

  reopen(
    extent: Omit<StateExtent, 'highestStorage'>,
    done: (error: Error | null, corruption: StateCorruption | null) => void,
    shouldWait = () => true,
  ): void {
    toCallbacks(
      this.#reopen(extent, shouldWait),
      (corruption) => done(null, corruption),
      (error) => done(error, null),
    )
  }

  findCorruptTable(bounds: { gte: Uint8Array; lt: Uint8Array }, done: (isFound: boolean) => void): void {
    // If this fails, as while a MANIFEST is being written, the next read or the scrub will find the table.
    toCallbacks(this.#findCorruptTable(bounds), done, () => done(false))
  }

  get gaps(): readonly StateGap[] {
    return this.#deps.corruptionFile.gaps
  }

  markCorrupt(corruption: StateCorruption, done: (error: Error | null) => void): void {
    toCallbacks(this.#deps.corruptionFile.add(corruption), () => done(null), done)
  }

  markRepaired(repair: CorruptionRepair): void {
    // Failure is safe: the next start would only repair the replica again unnecessarily.
    this.#deps.corruptionFile.markRepaired(repair).catch(() => {})
  }

  /** The names of the files that the database needs, and that have been deleted or replaced. */
  async findLostFiles(): Promise<readonly string[]> {
    const level = this.#level
    if (level.status !== 'open') return []
    const lost = await this.#neededFiles.findLost()
    // Reopening replaces files.
    return level.status === 'open' ? lost : []
  }

  async close(): Promise<void> {
    await this.#scrub.stop()
    await this.#level.close()
  }

  #newNeededFiles(): NeededFiles {
    const level = this.#level
    const tables = () => parseTableListing(level.getProperty('leveldb.sstables')).keys()
    return new NeededFiles({ directory: this.#deps.directory, manifest: this.#manifest, tables })
  }

  async #throwIfFilesLost(): Promise<void> {
    const [name] = await this.findLostFiles().catch(() => [])
    if (name !== undefined) throw new LostFilesError(`${name} was deleted or replaced`)
  }

  #newSeeker(): Seeker {
    return new Seeker(this.#level, (miss) => this.onSlowMiss(miss))
  }

  async #write(puts: readonly DbRow[]): Promise<void> {
    let bytes = 0
    for (const { key, value } of puts) {
      bytes += key.length + value.length
      if (!isReservedKey(key)) this.#highestStorage = Math.max(this.#highestStorage, storageOf(key))
    }
    const last = puts.at(-1)
    // Copy the key, because the original may be in a reused buffer or keep a large one alive.
    const lastKey = last === undefined ? this.#lastWrittenKey : Uint8Array.from(last.key)
    const savesMemory = !this.#deps.isBulk && bytes > LARGE_PUT_BYTES * puts.length
    await this.#commit(savesMemory ? this.#arrayBatch(puts) : this.#chainedBatch(puts))
    this.#writtenBytes += bytes
    this.#lastWrittenKey = lastKey
    this.#isLastKeyDeleted = false
  }

  /**
   * Builds a chained batch. It is about as fast as an array batch, but its native copy of the rows is freed only by the
   * next garbage collection, and V8 does not know its size.
   */
  #chainedBatch(puts: readonly DbRow[]): Batch {
    const batch = this.#level.batch()
    for (const { key, value } of puts) batch.put(key, value)
    return batch
  }

  /**
   * Builds an array batch, which frees its native copy as soon as it is written. Pass no options, not even the default
   * `sync: false`: the library spreads them into each operation, which then takes 20 µs instead of 5 on Node 20 and
   * leaves garbage in the old generation.
   */
  #arrayBatch(puts: readonly DbRow[]): Batch {
    const operations = puts.map(({ key, value }) => ({ type: 'put' as const, key, value }))
    return { write: () => this.#level.batch(operations) }
  }

  async #commit(batch: Batch): Promise<void> {
    try {
      await this.#stalls.track(batch.write())
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      if (code === 'LEVEL_IO_ERROR') await this.#throwIfFilesLost()
      if (code !== 'LEVEL_CORRUPTION') throw error
      this.#isCorrupt = true
      throw new CorruptionError(message)
    }
  }

  /** Also deletes markers that are no longer needed. */
  async #remove(keys: readonly Uint8Array[]): Promise<void> {
    const batch = this.#level.batch()
    for (const key of keys) batch.del(key)
    const markers = this.#markers.slice(0, -MARKERS_KEPT)
    for (const marker of markers) batch.del(markerKey(marker))
    await this.#commit(batch)
    const last = this.#lastWrittenKey
    this.#isLastKeyDeleted ||= last !== null && keys.some((key) => Buffer.compare(key, last) === 0)
    this.#markers = this.#markers.slice(markers.length)
  }

  async #read(bounds: {
    gte: Uint8Array
    lt: Uint8Array
    reverse: boolean
    limit: number
    bytesMax: number
  }): Promise<DbRow[]> {
    const { gte, lt, reverse, limit, bytesMax } = bounds
    const fillCache = limit <= CACHED_READ_ROWS_MAX
    // The iterator stops once it has read more than `highWaterMarkBytes`, so subtracting 1 stops it at `bytesMax`.
    const iterator = this.#level.iterator({ gte, lt, reverse, fillCache, highWaterMarkBytes: bytesMax - 1 })
    try {
      const rows = await iterator.nextv(limit)
      // Ignore errors in the extra row. A read that needs it will report them.
      if (rows.length >= MANY_ROWS) await iterator.nextv(1).catch(() => {})
      return rows.map(([key, value]) => ({ key, value }))
    } finally {
      await iterator.close()
    }
  }

  /** Writes the marker after all earlier writes, then syncs LevelDB's log files. */
  async #sync(marker: number): Promise<void> {
    const { directory, syncer, corruptionFile } = this.#deps
    await this.#write([{ key: markerKey(marker), value: MARKER_VALUE }])
    await corruptionFile.flushed
    try {
      await syncLogFiles(directory, syncer)
    } catch (error) {
      // A deleted directory has nothing to sync. `findLostFiles` reports it, and the next start misses the marker.
      if (isFileMissing(error)) return
      // Drop the error code so that DbWriter does not retry: after a failed fsync, the next may succeed although the
      // data is lost.
      throw new Error(`syncing the log files of the state database failed: ${(error as Error).name}`)
    }
  }

  /** Finds the first corrupt table within the bounds in key order, which is the one that an iterator would have hit. */
  async #findCorruptTable({ gte, lt }: { gte: Uint8Array; lt: Uint8Array }): Promise<boolean> {
    const { directory } = this.#deps
    const tables = [...(await this.#manifest.tables()).values()]
      .filter(
        ({ smallest, largest }) =>
          Buffer.compare(userKey(largest), gte) >= 0 && Buffer.compare(userKey(smallest), lt) < 0,
      )
      .sort((a, b) => Buffer.compare(a.smallest, b.smallest))
    for (const table of tables) {
      const file = await TableFile.open(directory, table)
      const problem = file === null ? null : await verifyTable(table, file).finally(() => file.close())
      if (problem === null) continue
      this.#knownProblems.set(table.number, problem)
      return true
    }
    for (const table of tables.slice(0, DEEP_CHECK_TABLES_MAX)) {
      if (!(await hasCorruptRecord(directory, table))) continue
      this.#knownProblems.set(table.number, 'a record has a wrong checksum')
      return true
    }
    return false
  }

  async #reopen(
    extent: Omit<StateExtent, 'highestStorage'>,
    shouldWait: () => boolean,
  ): Promise<StateCorruption | null> {
    const { directory, sizes } = this.#deps
    // Closing the database would destroy the deleted files that it still has open.
    await this.#throwIfFilesLost()
    const { freeBytes } = await diskSpaceOf(directory)
    // `openLevel` deletes these if necessary. Listing them can fail while LevelDB is changing its files.
    const orphans = await listOrphanedTables(directory).catch(() => [])
    const availableBytes = orphans.reduce((sum, { bytes }) => sum + bytes, freeBytes)
    // Opening writes both memtables to tables and starts a new log.
    if (availableBytes < 3 * sizes.memtableBytes)
      throw Object.assign(new Error('not enough disk space to reopen the state database'), { code: 'ENOSPC' })
    await this.#level.close()
    const inspect = () =>
      inspectDatabase(directory, {
        sentinelKey: this.#lastWrittenKey,
        markers: this.#markers.slice(-MARKERS_REFERENCED).map(markerKey),
        bytesMax: this.#isCorrupt ? Number.POSITIVE_INFINITY : 0,
        knownProblems: this.#knownProblems,
        extent: { ...extent, highestStorage: this.#highestStorage },
      })
    const { lossReason, corruption, repair } = await retryWhileFull(inspect, shouldWait)
    if (lossReason !== null) throw new Error(`completed writes are missing: ${lossReason}`)
    if (corruption !== null) await retryWhileFull(() => this.#deps.corruptionFile.add(corruption), shouldWait)
    await retryWhileFull(repair, shouldWait)
    if (this.#isFullyCompacted) await retryWhileFull(() => dropCompactionPointers(directory), shouldWait)
    this.#isFullyCompacted = false
    this.#knownProblems.clear()
    this.#isCorrupt = false
    this.#level = await retryWhileFull(() => openLevel(directory, sizes), shouldWait)
    this.#seeker = this.#newSeeker()
    this.#neededFiles = this.#newNeededFiles()
    this.#isLastKeyDeleted ||= corruption !== null
    if (this.#lastWrittenKey !== null && !this.#isLastKeyDeleted) {
      const [found] = await this.#level.getMany([this.#lastWrittenKey])
      if (found === undefined) throw new Error('the last completed write is missing')
    }
    return corruption
  }
}

/**
 * LevelDB copies the key at which each level was last compacted from one MANIFEST to the next, even after that key was
 * deleted. It is only a hint, which `writeManifest` leaves out. The database must be closed.
 */
async function dropCompactionPointers(directory: string): Promise<void> {
  const manifest = await readManifest(directory)
  if (manifest !== null) await writeManifest(directory, manifest, manifest)
}

/**
 * Retries a step of reopening for as long as the disk is full. The disk may have filled up again since the check, and a
 * closed database cannot serve reads, so callers have to wait.
 */
async function retryWhileFull<T>(step: () => Promise<T>, shouldWait: () => boolean): Promise<T> {
  for (;;) {
    try {
      return await step()
    } catch (error) {
      if (!isDiskFull(error as Error) || !shouldWait()) throw error
      await setTimeout(DISK_FULL_RETRY_MS)
    }
  }
}

/**
 * Converts errors for bad blocks and unreadable sectors to CorruptionError, so that the data is fetched from another
 * replica.
 */
function readError(error: Error): Error {
  const { code } = error as NodeJS.ErrnoException
  return code === 'LEVEL_CORRUPTION' || code === 'LEVEL_IO_ERROR' ? new CorruptionError(error.message) : error
}

/**
 * Adapts a promise to callbacks. An error thrown by `onDone` is not passed to `onError`: it becomes an unhandled
 * rejection, which terminates the process.
 */
function toCallbacks<T>(promise: Promise<T>, onDone: (value: T) => void, onError: (error: Error) => void): void {
  promise.then(onDone, (error: unknown) => onError(error instanceof Error ? error : new Error(String(error))))
}
