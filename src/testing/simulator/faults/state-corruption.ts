import type { Version } from '../../../common/base/ids.js'
import { corruptionAfterRepair, corruptionFromGap, mergeCorruption } from '../../../store/storage/corruption.js'
import { rangeOfChangeLogKey, startOfStorage } from '../../../store/storage/state/keys.js'
import type { CorruptionRepair, DbRow, StateCorruption, StateExtent, StateGap } from '../../../store/storage/types.js'
import { CHANGE_LOG_STORAGE, storageOf } from '../storage-ids.js'
import type { SeededRandom } from '../world/random.js'
import type { SortedRecords } from '../world/sorted-records.js'

/** The probability that a corruption counts as a single flipped bit, which can be corrected locally. */
const CORRECTABLE_CHANCE = 0.3

/**
 * A record into which corruption was injected. The simulated database asserts that no record is overwritten with
 * different contents, but exempts these, so that they can be repaired.
 *
 * The exemption is stored on the record because it must outlast `markRepaired`. For a change log, that call means only
 * that the range no longer needs the record. A snapshot of a child range may still overwrite it later.
 */
interface CorruptRecord extends DbRow {
  /** The original record if the corruption is correctable, otherwise null. */
  readonly original: DbRow | null
}

export function isCorruptRecord(put: DbRow): boolean {
  return ('original' satisfies keyof CorruptRecord) in put
}

/**
 * Tracks the corruption injected into a simulated state database. A corrupt record is at first unnoticed, and later
 * detected. `repair` then either corrects it, or drops it and records a gap: a span of keys in which data is missing.
 * Keys are binary strings.
 */
export class CorruptionTracker {
  /** The keys of corrupt or hidden records that have not been replaced yet. The store must detect them. */
  readonly keys = new Set<string>()
  /** The subset of `keys` that has been detected. */
  readonly #detected = new Set<string>()
  /** The corruption that the database has durably recorded. */
  #corruption: StateCorruption | null = null

  get corruption(): StateCorruption | null {
    return this.#corruption
  }

  get gaps(): readonly StateGap[] {
    return this.#corruption?.gaps ?? NONE
  }

  /** Flips a bit in the value of `original`, and returns its key. */
  corrupt(records: SortedRecords, original: DbRow, random: SeededRandom): string {
    const value = new Uint8Array(original.value)
    value[random.below(value.length)]! ^= 1 << random.below(8)
    const corrupted: CorruptRecord = {
      key: original.key,
      value,
      original: random.chance(CORRECTABLE_CHANCE) ? original : null,
    }
    const key = stringOf(original.key)
    records.put(key, corrupted)
    this.keys.add(key)
    return key
  }

  /** Makes the record impossible to find. */
  hide(records: SortedRecords, key: string): void {
    records.remove(key)
    this.keys.add(key)
  }

  markDetected(key: string): void {
    if (this.keys.has(key)) this.#detected.add(key)
  }

  /** Marks the corrupt records between the two keys as detected. Returns false if there are none. */
  locate(gte: string, lt: string): boolean {
    const found = [...this.keys].filter((key) => key >= gte && key < lt)
    for (const key of found) this.#detected.add(key)
    return found.length > 0
  }

  /**
   * Repairs the detected records that are correctable and drops the other detected ones. Returns the resulting gaps, or
   * null if nothing was lost.
   */
  repair(records: SortedRecords, written: Omit<StateExtent, 'highestStorage'>): StateCorruption | null {
    const lost: string[] = []
    for (const key of this.#detected) {
      if (!this.keys.delete(key)) continue
      const corrupted = records.remove(key) as CorruptRecord | null
      if (corrupted?.original == null) lost.push(key)
      else records.put(key, corrupted.original)
    }
    this.#detected.clear()
    if (lost.length === 0) return null
    const last = records.range({ gte: '', lt: '\xff', reverse: true, limit: 1, bytesMax: 1 }).map(({ key }) => key)
    const highestStorage = Math.max(...[...last, ...lost.map(bytesOf)].map(storageOf))
    const corruption = lost
      .map((key) =>
        corruptionFromGap(gapAt(records, key, written.newestVersion), 'a block is corrupt', {
          ...written,
          highestStorage,
        }),
      )
      .reduce(mergeCorruption)
    this.markCorrupt(corruption)
    return corruption
  }

  markCorrupt(corruption: StateCorruption): void {
    this.#corruption = this.#corruption === null ? corruption : mergeCorruption(this.#corruption, corruption)
  }

  markRepaired(what: CorruptionRepair): void {
    for (const name of this.keys) if (isRepaired(bytesOf(name), what)) this.keys.delete(name)
    this.#corruption = this.#corruption && corruptionAfterRepair(this.#corruption, what)
  }

  clear(): void {
    this.keys.clear()
    this.#detected.clear()
    this.#corruption = null
  }

  /** Copies the durable part, which excludes what has only been detected in memory. */
  copy(): CorruptionTracker {
    const copy = new CorruptionTracker()
    for (const key of this.keys) copy.keys.add(key)
    copy.#corruption = this.#corruption
    return copy
  }
}

const NONE: readonly StateGap[] = []

function isRepaired(key: Uint8Array, what: CorruptionRepair): boolean {
  if ('storage' in what) return storageOf(key) === what.storage
  if ('changeLog' in what) return storageOf(key) === CHANGE_LOG_STORAGE && rangeOfChangeLogKey(key) === what.changeLog
  return what.filled.some(({ gte, lt }) => Buffer.compare(key, gte) >= 0 && Buffer.compare(key, lt) < 0)
}

/** Returns the gap that a lost record leaves, from the previous record to the next one. */
function gapAt(records: SortedRecords, key: string, upTo: Version): StateGap {
  const bounds = { gte: '', lt: '\xff', limit: 1, bytesMax: 1 }
  const [before] = records.range({ ...bounds, lt: key, reverse: true })
  const [after] = records.range({ ...bounds, gte: key, reverse: false })
  const storage = storageOf(bytesOf(key))
  return { from: before?.key ?? startOfStorage(storage), to: after?.key ?? startOfStorage(storage + 1), upTo }
}

function stringOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1')
}

function bytesOf(name: string): Uint8Array {
  return Buffer.from(name, 'latin1')
}
