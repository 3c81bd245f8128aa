import { assert } from '../../../common/base/assert.js'
import { bytesEqual } from '../../../common/base/bytes.js'
import type { Random } from '../../../common/base/ports.js'
import type {
  CorruptionRepair,
  DbRow,
  ScrubStatus,
  Seek,
  StateCorruption,
  StateDb,
  StateDbHealth,
  StateExtent,
  StateGap,
} from '../../../store/storage/types.js'
import { CorruptionTracker, isCorruptRecord } from '../faults/state-corruption.js'
import { isInStorage } from '../storage-ids.js'
import type { SeededRandom } from './random.js'
import { SortedRecords } from './sorted-records.js'

export type Schedule = (latencyMs: number, action: () => void) => void

/** The background scrub finds corruption within this many milliseconds. */
const SCRUB_MS_MAX = 5_000

/** LevelDB collects this much in memory before it writes a table. Meanwhile the next memtable is filled. */
const MEMTABLE_BYTES = 8 * 1024
const TABLE_MS = 100
/** Without the read barrier: LevelDB holds the snapshot of a read for this much longer than the reader expects. */
const READ_LINGERS_MS = 20

/**
 * The store's safeguards against LevelDB's weaknesses. Tests disable them to show that they are necessary:
 *
 * - 'sync all files': without it, a sync covers only LevelDB's newest log file.
 * - 'await sync': without it, data counts as synced before it is on disk.
 * - 'read barrier': without it, deletes run while reads are open.
 * - 'scrub': without it, records hidden by a corrupt index are silently missing.
 */
export type StateSafeguard = 'sync all files' | 'await sync' | 'read barrier' | 'scrub'

export interface MemoryStateDbOptions {
  readonly schedule: Schedule
  readonly random: Random
  /** Duration of a write or read in milliseconds. Default 1. */
  readonly latencyMs?: number
  /** Duration of a sync in milliseconds. Default 5. */
  readonly syncLatencyMs?: number
  /** The probability that the database reports being busy with compactions. Default 0. */
  readonly busyChance?: number
  /** The database is busy for this time after each write, so under constant writes it always is. Default 0. */
  readonly busyMs?: number
  /** The safeguards to disable. Default: none. */
  readonly disabledSafeguards?: readonly StateSafeguard[]
}

/** A batch that was not synced yet. */
interface UnsyncedBatch {
  readonly puts: readonly DbRow[]
  readonly removed: readonly string[]
  /** The former records, in the order of the changes. */
  undo: { readonly key: string; readonly before: DbRow | null; readonly wasCorrupt: boolean }[]
  /** The memtable to which the batch was written. */
  table: number
}

/**
 * An in-memory model of LevelDB, including its behaviour for unsynced writes: in a crash, each batch since the last
 * sync either survives or is lost, atomically and independently of the others. The object represents the files on disk,
 * so it is reused when the database is reopened after `crash()` or `close()`.
 */
export class MemoryStateDb implements StateDb {
  readonly #schedule: Schedule
  readonly #random: Random
  readonly #latencyMs: number
  readonly #syncLatencyMs: number
  readonly #busyChance: number
  readonly #busyMs: number
  /** Number of writes during the last `busyMs`. */
  #recentWrites = 0
  readonly #disabledSafeguards: readonly StateSafeguard[]
  #records = new SortedRecords()
  /** Finished but unsynced batches, in order. */
  #unsynced: UnsyncedBatch[] = []
  #inFlight: UnsyncedBatch[] = []
  #table = 0
  #tableBytes = 0
  /** Incremented whenever the process dies. Operations from an earlier epoch never complete. */
  #epoch = 0
  #pendingOperations = 0
  #reads = 0
  #removing = false
  #whenIdle: (() => void)[] = []
  #disk: string | null = null
  #marker = 0
  #corruption = new CorruptionTracker()
  /** The disk is full: every write fails. */
  isFull = false
  /**
   * Whether a test has injected a record that no entry wrote. Later records may then differ from those of other
   * replicas, and a snapshot may overwrite them with different contents.
   */
  isTampered = false
  /** When set, every sync fails with this error. */
  syncFailure: Error | null = null
  /** Set by tests to make the database busy. */
  forceBusy = false
  onCorruptTable: () => void = () => {}
  /** Called for each batch when it is started, with the physical keys that it writes. */
  onBatch: (keys: readonly Uint8Array[]) => void = () => {}
  /** Called for each delete batch when it is started, with the physical keys that it deletes. */
  onRemove: (keys: readonly Uint8Array[]) => void = () => {}

  constructor({
    schedule,
    random,
    latencyMs = 1,
    syncLatencyMs = 5,
    busyChance = 0,
    busyMs = 0,
    disabledSafeguards = [],
  }: MemoryStateDbOptions) {
    this.#busyChance = busyChance
    this.#busyMs = busyMs
    this.#disabledSafeguards = disabledSafeguards
    this.#schedule = schedule
    this.#random = random
    this.#latencyMs = latencyMs
    this.#syncLatencyMs = syncLatencyMs
  }

  get isBusy(): boolean {
    return this.forceBusy || this.#recentWrites > 0 || (this.#busyChance > 0 && this.#random.next() < this.#busyChance)
  }

  get marker(): number {
    return this.#marker
  }

  get scrub(): ScrubStatus {
    return { tables: 0, uncheckedTables: 0, corruptTables: 0, isFailing: false }
  }

  /**
   * Checks, like `openStateDb`, that the database belongs to this node's WAL and is complete. `disk` is the WAL's
   * directory token, and `marker` is the number of the last database sync that the WAL has recorded.
   */
  open({
    disk,
    marker,
    written,
  }: {
    disk: string
    marker: number
    written: Omit<StateExtent, 'highestStorage'>
  }): StateDbHealth {
    const reason =
      this.#disk !== null && this.#disk !== disk
        ? `it belongs to disk ${this.#disk}, not to ${disk}`
        : this.#marker < marker
          ? `it does not contain sync marker ${marker}`
          : null
    if (reason !== null) this.wipe()
    this.#disk = disk
    if (reason !== null) return { kind: 'lost', reason }
    if (this.#isDisabled('scrub')) return { kind: 'intact' }
    // Some corrupt records are left for the scrub, as if they were in files that are not verified at startup. Hidden
    // records are always found now: a checksum catches a corrupt record when it is read, but not one that the index
    // omits.
    for (const key of this.#corruption.keys) {
      if (!this.#records.has(key) || this.#random.next() < 0.5) this.#corruption.markDetected(key)
      else this.#scrubLater(key)
    }
    this.#corruption.repair(this.#records, written)
    const { corruption } = this.#corruption
    return corruption === null ? { kind: 'intact' } : { kind: 'corrupt', corruption }
  }

  /** Whether there is corruption that the store is expected to detect. */
  get hasCorruption(): boolean {
    return this.#corruption.keys.size > 0 && !this.#isDisabled('scrub')
  }

  /**
   * Corrupts the value of a random record, optionally under the given storage id. Returns false if there is no such
   * record.
   */
  corrupt(random: SeededRandom, storage?: number): boolean {
    const found = this.all().filter(({ key, value }) => value.length > 0 && isInStorage(key, storage))
    if (found.length === 0) return false
    this.#scrubLater(this.#corruption.corrupt(this.#records, random.pick(found), random))
    return true
  }

  /**
   * Hides the newest version of a random key, as a corrupt index would. `isWanted` filters the physical keys. Returns
   * false if there is no such record.
   */
  hide(random: SeededRandom, isWanted: (key: Uint8Array) => boolean = () => true): boolean {
    const keys = this.keys().filter(isWanted).map(stringOf)
    const newest = keys.filter((key, index) => index === 0 || withoutVersion(key) !== withoutVersion(keys[index - 1]!))
    if (newest.length === 0) return false
    const key = random.pick(newest)
    this.#corruption.hide(this.#records, key)
    this.#scrubLater(key)
    return true
  }

  /** The keys of all records, ascending. */
  keys(): Uint8Array[] {
    return this.all().map(({ key }) => key)
  }

  /** Makes the scrub find the corrupt record after a random delay, unless it is repaired first or the process ends. */
  #scrubLater(key: string): void {
    if (this.#isDisabled('scrub')) return
    this.#schedule(this.#random.next() * SCRUB_MS_MAX, () => {
      if (!this.#corruption.keys.has(key)) return
      this.#corruption.markDetected(key)
      this.onCorruptTable()
    })
  }

  /** The disk was replaced by an empty one. */
  wipe(): void {
    this.#records = new SortedRecords()
    this.#corruption.clear()
    this.#unsynced = []
    this.#inFlight = []
    this.#disk = null
    this.#marker = 0
  }

  /** A batch becomes visible when it is done, but a crash before that may preserve it too. */
  batch(puts: readonly DbRow[], done: (error: Error | null) => void): void {
    this.onBatch(puts.map(({ key }) => key))
    this.#change({ puts: puts.map(copyOf), removed: [], undo: [], table: 0 }, done)
  }

  remove(keys: readonly Uint8Array[], done: (error: Error | null) => void): void {
    if (this.#reads > 0) {
      assert(
        this.#isDisabled('read barrier'),
        'a delete ran concurrently with a read: LevelDB may lose other keys (google/leveldb#320)',
      )
      this.#loseNeighbour(keys.at(-1)!)
    }
    assert(!this.#removing, 'two deletes ran concurrently')
    this.onRemove(keys)
    this.#removing = true
    this.#change({ puts: [], removed: keys.map(stringOf), undo: [], table: 0 }, (error) => {
      this.#removing = false
      done(error)
    })
  }

  seek(seeks: readonly Seek[], done: (error: Error | null, found: readonly (DbRow | null)[]) => void): void {
    const found = seeks.map(({ gte, lt, reverse = false }) => {
      const bounds = { gte: stringOf(gte), lt: stringOf(lt), reverse, limit: 1, bytesMax: 1 }
      return this.#records.range(bounds)[0] ?? null
    })
    this.#read(() => done(null, found))
  }

  range(
    bounds: { gte: Uint8Array; lt: Uint8Array; reverse: boolean; limit: number; bytesMax: number },
    done: (error: Error | null, rows: readonly DbRow[]) => void,
  ): void {
    const rows = this.#records.range({ ...bounds, gte: stringOf(bounds.gte), lt: stringOf(bounds.lt) })
    this.#read(() => done(null, rows))
  }

  size({ gte, lt }: { gte: Uint8Array; lt: Uint8Array }, done: (error: Error | null, bytes: number) => void): void {
    const all = Number.POSITIVE_INFINITY
    this.range({ gte, lt, reverse: false, limit: all, bytesMax: all }, (error, rows) => {
      done(
        error,
        rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0),
      )
    })
  }

  /** Deleted rows take no space in this model, so this only reports the size. */
  readonly compact: StateDb['compact'] = (_, done) =>
    done({ tables: 0, bytes: this.all().reduce((sum, { key, value }) => sum + key.length + value.length, 0) })

  sync(done: (error: Error | null, marker: number) => void): void {
    if (this.isFull) return this.#after(this.#latencyMs, () => done(diskFull(), 0))
    const covered = new Set(this.#covered())
    this.#after(this.#syncLatencyMs, () => {
      if (this.syncFailure !== null) return done(this.syncFailure, 0)
      this.#unsynced = this.#unsynced.filter((batch) => !covered.has(batch))
      this.#marker++
      done(null, this.#marker)
    })
  }

  reopen(
    written: Omit<StateExtent, 'highestStorage'>,
    done: (error: Error | null, corruption: StateCorruption | null) => void,
  ): void {
    this.#after(this.#latencyMs, () =>
      this.isFull ? done(diskFull(), null) : done(null, this.#corruption.repair(this.#records, written)),
    )
  }

  findCorruptTable({ gte, lt }: { gte: Uint8Array; lt: Uint8Array }, done: (isFound: boolean) => void): void {
    this.#after(this.#latencyMs, () => done(this.#corruption.locate(stringOf(gte), stringOf(lt))))
  }

  get gaps(): readonly StateGap[] {
    return this.#corruption.gaps
  }

  markCorrupt(corruption: StateCorruption, done: (error: Error | null) => void): void {
    this.#corruption.markCorrupt(corruption)
    this.#after(this.#latencyMs, () => done(null))
  }

  markRepaired(what: CorruptionRepair): void {
    this.#corruption.markRepaired(what)
  }

  /** Resolves when all operations in progress are done. */
  close(): Promise<void> {
    if (this.#pendingOperations === 0) return Promise.resolve()
    return new Promise((resolve) => this.#whenIdle.push(resolve))
  }

  /** Simulates the death of the process. Completed writes survive, and so does a random subset of those in progress. */
  kill(): void {
    this.#end()
    for (const batch of this.#inFlight.splice(0)) {
      if (this.#random.next() < 0.5) continue
      this.#unsynced.push(batch)
      this.#apply(batch)
    }
  }

  /** A copy of what is on disk now, including unsynced data. */
  copy(): MemoryStateDb {
    const copy = new MemoryStateDb({
      schedule: this.#schedule,
      random: this.#random,
      latencyMs: this.#latencyMs,
      syncLatencyMs: this.#syncLatencyMs,
      busyChance: this.#busyChance,
      busyMs: this.#busyMs,
      disabledSafeguards: this.#disabledSafeguards,
    })
    for (const put of this.all()) copy.#records.put(stringOf(put.key), put)
    copy.#corruption = this.#corruption.copy()
    copy.#disk = this.#disk
    copy.#marker = this.#marker
    return copy
  }

  /** All records, in order. */
  all(): DbRow[] {
    return this.#records.range({ gte: '', lt: '\xff', reverse: false, limit: Infinity, bytesMax: Infinity })
  }

  #end(): void {
    this.#epoch++
    this.#pendingOperations = 0
    this.#reads = 0
    this.#removing = false
    this.#recentWrites = 0
    this.#whenIdle = []
  }

  /** Power loss: operations in progress are never finished, and any selection of the unsynced batches is lost. */
  crash(): void {
    this.#end()
    const unsynced = [...this.#unsynced, ...this.#inFlight]
    for (const { undo } of this.#unsynced.toReversed()) {
      for (const { key, before, wasCorrupt } of undo.toReversed()) {
        if (before === null) this.#records.remove(key)
        else this.#records.put(key, before)
        if (wasCorrupt) this.#corruption.keys.add(key)
        else this.#corruption.keys.delete(key)
      }
    }
    this.#unsynced = []
    this.#inFlight = []
    for (const batch of unsynced) if (this.#random.next() < 0.5) this.#apply(batch)
  }

  #change(batch: UnsyncedBatch, done: (error: Error | null) => void): void {
    if (this.isFull) return this.#after(this.#latencyMs, () => done(diskFull()))
    this.#inFlight.push(batch)
    this.#after(this.#latencyMs, () => {
      this.#inFlight.splice(this.#inFlight.indexOf(batch), 1)
      this.#unsynced.push(batch)
      this.#apply(batch)
      this.#addToMemtable(batch)
      done(null)
    })
  }

  /** A full memtable is written to a table file, which is synced, while the next one is being filled. */
  #addToMemtable(batch: UnsyncedBatch): void {
    batch.table = this.#table
    this.#markBusy()
    for (const { key, value } of batch.puts) this.#tableBytes += key.length + value.length
    if (this.#tableBytes < MEMTABLE_BYTES) return
    this.#tableBytes = 0
    const full = this.#table++
    const epoch = this.#epoch
    this.#schedule(TABLE_MS, () => {
      if (epoch === this.#epoch) this.#unsynced = this.#unsynced.filter(({ table }) => table !== full)
    })
  }

  #markBusy(): void {
    if (this.#busyMs === 0) return
    this.#recentWrites++
    const epoch = this.#epoch
    this.#schedule(this.#busyMs, () => {
      if (epoch === this.#epoch) this.#recentWrites--
    })
  }

  /** The batches that a sync makes durable. */
  #covered(): readonly UnsyncedBatch[] {
    if (this.#isDisabled('await sync')) return []
    if (!this.#isDisabled('sync all files')) return this.#unsynced
    return this.#unsynced.filter(({ table }) => table === this.#table)
  }

  #isDisabled(guard: StateSafeguard): boolean {
    return this.#disabledSafeguards.length > 0 && this.#disabledSafeguards.includes(guard)
  }

  /** Simulates google/leveldb#320, in which a later compaction also loses the record after a deleted one. */
  #loseNeighbour(key: Uint8Array): void {
    const bounds = { gte: stringOf(key), lt: '\xff', reverse: false, limit: 2, bytesMax: Infinity }
    const next = this.#records.range(bounds).at(-1)
    if (next !== undefined) this.#records.remove(stringOf(next.key))
  }

  #apply(batch: UnsyncedBatch): void {
    batch.undo = []
    for (const put of batch.puts) {
      const key = stringOf(put.key)
      const before = this.#records.put(key, put)
      const wasCorrupt = this.#corruption.keys.delete(key)
      batch.undo.push({ key, before, wasCorrupt })
      if (before !== null && !isCorruptRecord(before) && !this.isTampered) {
        assert(bytesEqual(before.value, put.value), 'a record was written twice with different contents', key)
      }
    }
    for (const key of batch.removed) {
      const before = this.#records.remove(key)
      const wasCorrupt = this.#corruption.keys.delete(key)
      if (before !== null || wasCorrupt) batch.undo.push({ key, before, wasCorrupt })
    }
  }

  #read(answer: () => void): void {
    assert(!this.#removing, 'a read ran concurrently with a delete: LevelDB may lose other keys (google/leveldb#320)')
    this.#reads++
    this.#after(this.#latencyMs, () => {
      if (this.#isDisabled('read barrier')) this.#after(READ_LINGERS_MS, () => this.#reads--)
      else this.#reads--
      answer()
    })
  }

  #after(latencyMs: number, action: () => void): void {
    const epoch = this.#epoch
    this.#pendingOperations++
    this.#schedule(latencyMs, () => {
      if (epoch !== this.#epoch) return
      this.#pendingOperations--
      action()
      if (this.#pendingOperations > 0) return
      for (const resolve of this.#whenIdle.splice(0)) resolve()
    })
  }
}

function withoutVersion(key: string): string {
  return key.slice(0, -7)
}

function diskFull(): Error {
  return Object.assign(new Error('no space left on the simulated disk'), { code: 'ENOSPC' })
}

function copyOf({ key, value }: DbRow): DbRow {
  return { key: new Uint8Array(key), value: new Uint8Array(value) }
}

function stringOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')
}
