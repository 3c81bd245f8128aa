import { statfs } from 'node:fs/promises'
import { setTimeout } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import type { NodeId } from '../../../common/base/ids.js'
import type { Backoff } from '../../../common/base/overload.js'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import type { StateExtent } from '../corruption.js'
import { isDiskFull } from '../disk-full.js'
import { storageOf } from '../state/keys.js'
import type { KeyBounds, DbRow, StateGap, CorruptionRepair, ScrubStatus, StateCorruption, StateDb } from '../types.js'
import type { DamageFile } from './corruption-file.js'
import { inspect } from './inspect.js'
import { ManifestTail, userKey } from './manifest.js'
import { hasWrongRecord } from './repair-tables.js'
import { isOwnKey, MARKERS_END, markerKey, markerOf } from './reserved-keys.js'
import { Scrub } from './scrub.js'
import { type LevelSyncer, syncLogFiles } from './sync-files.js'
import { TableFile } from './table-file.js'
import { walkTable } from './verify-table.js'

export type Level = ClassicLevel<Uint8Array, Uint8Array>

/** For figures and reasons see docs/internals/decisions/0003-state-keys.md. */
export const WRITE_BUFFER_BYTES = 16 * 1024 * 1024
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2
const BLOCK_CACHE_BYTES = 32 * 1024 * 1024
/**
 * Number of level-0 tables from which on LevelDB slows writes down; at 12 it stops them. With steady writes there are
 * 4, when it starts a compaction.
 */
const BUSY_TABLES = 8
/** Our log refers to one of the last sync markers, at most this many back. */
const MARKERS_NAMED = 2
/** Number of sync markers kept. */
const MARKERS_KEPT = 16
/** Interval between attempts to reopen the database if the disk became full while it was closed. */
const ROOM_RETRY_MS = 200

/** If all blocks of the tables are correct, the records of at most this many tables are checked. */
const LOOKED_INTO_MAX = 8

/** Average size of key and value from which on saving memory matters more than microseconds of the event loop per put. */
const LARGE_PUT_BYTES = 1024

/**
 * Even a closed iterator keeps a copy of its last rows. All these are freed at once after a full garbage collection, which
 * stops the event loop for 50 ms per 150,000 rows. Reading one more row frees them now, in a thread of the pool,
 * unless the iterator has reached its bound.
 */
const MANY_ROWS = 32

interface Batch {
  write(): Promise<void>
}

/**
 * Between three quarters of the usual size and all of it, far apart for nearby ids. Nodes with the same replicas get the
 * same writes: with equal buffers they all compact in the same second, and no majority is fast.
 */
export function writeBufferBytesOf(node: NodeId): number {
  return Math.round(WRITE_BUFFER_BYTES * (1 - (((node - 1) * GOLDEN_RATIO) % 1) / 4))
}

export async function openLevel(directory: string, writeBufferBytes: number): Promise<Level> {
  const level: Level = new ClassicLevel(directory, {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    writeBufferSize: writeBufferBytes,
    cacheSize: BLOCK_CACHE_BYTES,
  })
  await level.open()
  return level
}

export interface LevelDbParts {
  readonly directory: string
  readonly level: Level
  readonly writeBufferBytes: number
  readonly syncer: LevelSyncer
  readonly damageFile: DamageFile
  /** Tables that were checked before the database was opened. */
  readonly walked: readonly number[]
  /** The highest storage id in use. */
  readonly highest: number
  /** The number of the last sync in our log. Later numbers are higher, even in a new database. */
  readonly marker: number
  /** See `OpenStateDbOptions`. */
  readonly isBulk: boolean
  readonly backoff: Backoff
}

export class LevelDb implements StateDb {
  readonly #parts: LevelDbParts
  #level: Level
  #markers: number[]
  #marker: number
  /** The number of the newest sync, finished or not. */
  #markerGiven: number
  /** A key of the last finished batch. */
  #lastDone: Uint8Array | null = null
  /** That key may have been deleted since, or lost to damage. */
  #isLastGone = false
  #highest: number
  readonly #manifest: ManifestTail
  readonly #scrub: Scrub
  /** Problems of tables to be repaired, by table number. */
  readonly #flaws = new Map<number, string>()
  /** A compaction has found a damaged table and did not report which one. */
  #isCorrupt = false
  onCorruptTable: () => void = () => {}

  static async of(parts: LevelDbParts): Promise<LevelDb> {
    const keys = await parts.level.keys({ gte: markerKey(0), lt: MARKERS_END }).all()
    return new LevelDb(parts, keys.map(markerOf))
  }

  private constructor(parts: LevelDbParts, markers: number[]) {
    this.#parts = parts
    this.#level = parts.level
    this.#markers = markers
    this.#marker = Math.max(markers.at(-1) ?? 0, parts.marker)
    this.#markerGiven = this.#marker
    this.#highest = parts.highest
    this.#manifest = new ManifestTail(parts.directory)
    this.#scrub = new Scrub({
      directory: parts.directory,
      manifest: this.#manifest,
      walked: parts.walked,
      backoff: parts.backoff,
      onCorruptTable: (table, what) => {
        this.#flaws.set(table, what)
        this.onCorruptTable()
      },
    })
    this.#scrub.start()
  }

  get marker(): number {
    return this.#marker
  }

  get isBusy(): boolean {
    // While the database is being reopened it can't be queried.
    if (this.#level.status !== 'open') return true
    return Number(this.#level.getProperty('leveldb.num-files-at-level0')) >= BUSY_TABLES
  }

  get scrub(): ScrubStatus {
    return this.#scrub.status
  }

  batch(puts: readonly DbRow[], done: (error: Error | null) => void): void {
    settle(this.#write(puts), () => done(null), done)
  }

  remove(keys: readonly Uint8Array[], done: (error: Error | null) => void): void {
    settle(this.#remove(keys), () => done(null), done)
  }

  seek(
    seeks: readonly { gte: Uint8Array; lt: Uint8Array }[],
    done: (error: Error | null, found: readonly (DbRow | null)[]) => void,
  ): void {
    const reads = seeks.map((bounds) => this.#read({ ...bounds, limit: 1 }))
    settle(
      // An error waits for the other iterators too: after `done` a delete may begin (see ReadBarrier).
      Promise.allSettled(reads).then(() => Promise.all(reads)),
      (rows) =>
        done(
          null,
          rows.map(([row]) => row ?? null),
        ),
      (error) => done(readError(error), []),
    )
  }

  range(
    bounds: { gte: Uint8Array; lt: Uint8Array; reverse: boolean; limit: number; bytesMax: number },
    done: (error: Error | null, rows: readonly DbRow[]) => void,
  ): void {
    settle(
      this.#read(bounds),
      (rows) => done(null, rows),
      (error) => done(readError(error), []),
    )
  }

  size({ gte, lt }: KeyBounds, done: (error: Error | null, bytes: number) => void): void {
    settle(
      this.#level.approximateSize(gte, lt),
      (bytes) => done(null, bytes),
      (error) => done(error, 0),
    )
  }

  sync(done: (error: Error | null, marker: number) => void): void {
    const marker = ++this.#markerGiven
    settle(
      this.#sync(marker),
      () => {
        // Only after success: the marker that our log refers to must survive any number of failed syncs.
        this.#markers.push(marker)
        this.#marker = marker
        done(null, marker)
      },
      (error) => done(error, marker),
    )
  }

  reopen(written: Omit<StateExtent, 'highestStorage'>, done: (error: Error | null, damage: StateCorruption | null) => void): void {
    settle(
      this.#reopen(written),
      (damage) => done(null, damage),
      (error) => done(error, null),
    )
  }

  findCorruptTable(bounds: { gte: Uint8Array; lt: Uint8Array }, done: (isFound: boolean) => void): void {
    // If this fails, as while a MANIFEST is being written, the next read or the scrub will find the table.
    settle(this.#locate(bounds), done, () => done(false))
  }

  get gaps(): readonly StateGap[] {
    return this.#parts.damageFile.gaps
  }

  markCorrupt(damage: StateCorruption, done: (error: Error | null) => void): void {
    settle(this.#parts.damageFile.add(damage), () => done(null), done)
  }

  markRepaired(what: CorruptionRepair): void {
    // If this can't be written, the next start fetches a new state for the replica without need.
    this.#parts.damageFile.heal(what).catch(() => {})
  }

  async close(): Promise<void> {
    await this.#scrub.stop()
    await this.#level.close()
  }

  async #write(puts: readonly DbRow[]): Promise<void> {
    let bytes = 0
    for (const { key, value } of puts) {
      bytes += key.length + value.length
      if (!isOwnKey(key)) this.#highest = Math.max(this.#highest, storageOf(key))
    }
    const last = puts.at(-1)
    // A copy: the original may be in reused memory, or keep much more memory alive.
    const lastKey = last === undefined ? this.#lastDone : Uint8Array.from(last.key)
    const savesMemory = !this.#parts.isBulk && bytes > LARGE_PUT_BYTES * puts.length
    await this.#commit(savesMemory ? this.#array(puts) : this.#chained(puts))
    this.#lastDone = lastKey
    this.#isLastGone = false
  }

  /**
   * Takes about as long as an array of operations. Its copy of all keys and values is freed only at the next
   * garbage collection, and V8 does not know its size.
   */
  #chained(puts: readonly DbRow[]): Batch {
    const batch = this.#level.batch()
    for (const { key, value } of puts) batch.put(key, value)
    return batch
  }

  /**
   * Frees its copy as soon as the batch is written. Pass no options, not even the default `sync: false`: the library spreads
   * them into each operation, which then takes 20 µs instead of 5 on Node 20, and leaves garbage in the old generation.
   */
  #array(puts: readonly DbRow[]): Batch {
    const operations = puts.map(({ key, value }) => ({ type: 'put' as const, key, value }))
    return { write: () => this.#level.batch(operations) }
  }

  async #commit(batch: Batch): Promise<void> {
    try {
      await batch.write()
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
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
    const last = this.#lastDone
    this.#isLastGone ||= last !== null && keys.some((key) => Buffer.compare(key, last) === 0)
    this.#markers = this.#markers.slice(markers.length)
  }

  async #read(bounds: {
    gte: Uint8Array
    lt: Uint8Array
    reverse?: boolean
    limit: number
    bytesMax?: number
  }): Promise<DbRow[]> {
    const { gte, lt, reverse = false, limit, bytesMax = 1 } = bounds
    // The iterator stops above its high-water mark.
    const iterator = this.#level.iterator({ gte, lt, reverse, highWaterMarkBytes: bytesMax - 1 })
    try {
      const rows = await iterator.nextv(limit)
      // What is wrong with that row is for the read that wants it.
      if (rows.length >= MANY_ROWS) await iterator.nextv(1).catch(() => {})
      return rows.map(([key, value]) => ({ key, value }))
    } finally {
      await iterator.close()
    }
  }

  /** Writes a marker, after which everything done before is in some file, and then syncs the files. */
  async #sync(marker: number): Promise<void> {
    const { directory, syncer, damageFile } = this.#parts
    await this.#write([{ key: markerKey(marker), value: new Uint8Array() }])
    await damageFile.written
    try {
      await syncLogFiles(directory, syncer)
    } catch (error) {
      // Must not be retried: after a failed fsync the next one may succeed although the data is lost.
      throw new Error(`syncing the log files of the state database failed: ${(error as Error).name}`)
    }
  }

  /** Finds the first damaged table in key order: an iterator met it after those that it could read. */
  async #locate({ gte, lt }: { gte: Uint8Array; lt: Uint8Array }): Promise<boolean> {
    const { directory } = this.#parts
    const tables = [...(await this.#manifest.tables()).values()]
      .filter(
        ({ smallest, largest }) =>
          Buffer.compare(userKey(largest), gte) >= 0 && Buffer.compare(userKey(smallest), lt) < 0,
      )
      .sort((a, b) => Buffer.compare(a.smallest, b.smallest))
    for (const table of tables) {
      const file = await TableFile.open(directory, table)
      const what = file === null ? null : await walkTable(table, file).finally(() => file.close())
      if (what === null) continue
      this.#flaws.set(table.number, what)
      return true
    }
    for (const table of tables.slice(0, LOOKED_INTO_MAX)) {
      if (!(await hasWrongRecord(directory, table))) continue
      this.#flaws.set(table.number, 'a record has a wrong checksum')
      return true
    }
    return false
  }

  async #reopen(written: Omit<StateExtent, 'highestStorage'>): Promise<StateCorruption | null> {
    const { directory, writeBufferBytes } = this.#parts
    const { bavail, bsize } = await statfs(directory)
    // Opening writes both memtables to tables and starts a new log.
    if (bavail * bsize < 3 * writeBufferBytes) throw Object.assign(new Error('no room yet'), { code: 'ENOSPC' })
    await this.#level.close()
    const { lost, damage, repair } = await inspect(directory, {
      witness: this.#lastDone,
      markers: this.#markers.slice(-MARKERS_NAMED).map(markerKey),
      bytesMax: this.#isCorrupt ? Number.POSITIVE_INFINITY : 0,
      flaws: this.#flaws,
      written: { ...written, highestStorage: this.#highest },
    })
    if (lost !== null) throw new Error(`what was written is not whole: ${lost}`)
    if (damage !== null) await this.#parts.damageFile.add(damage)
    await repair()
    this.#flaws.clear()
    this.#isCorrupt = false
    this.#level = await openWithRoom(directory, writeBufferBytes)
    this.#isLastGone ||= damage !== null
    if (this.#lastDone !== null && !this.#isLastGone) {
      const [found] = await this.#level.getMany([this.#lastDone])
      if (found === undefined) throw new Error('what was written last is not there')
    }
    return damage
  }
}

/**
 * The disk may become full again after the check. The database is closed then and can't be read, so callers wait until
 * there is room.
 */
async function openWithRoom(directory: string, writeBufferBytes: number): Promise<Level> {
  for (;;) {
    try {
      return await openLevel(directory, writeBufferBytes)
    } catch (error) {
      if (!isDiskFull(error as Error)) throw error
      await setTimeout(ROOM_RETRY_MS, undefined, { ref: false })
    }
  }
}

/** Distinguishes bad blocks and unreadable sectors from other errors: their content must come from another replica. */
function readError(error: Error): Error {
  const { code } = error as NodeJS.ErrnoException
  return code === 'LEVEL_CORRUPTION' || code === 'LEVEL_IO_ERROR' ? new CorruptionError(error.message) : error
}

/**
 * An error thrown by `onDone` is not treated as a failure of the database. It becomes an unhandled rejection, which
 * ends the process.
 */
function settle<T>(promise: Promise<T>, onDone: (value: T) => void, onError: (error: Error) => void): void {
  promise.then(onDone, (error: unknown) => onError(error instanceof Error ? error : new Error(String(error))))
}
