import type { Version } from '../../../common/base/ids.js'
import { corruptionFromGap, corruptionAfterRepair, mergeCorruption } from '../../../store/storage/corruption.js'
import { rangeOfChangeLogKey, startOfStorage } from '../../../store/storage/state/keys.js'
import type { StateExtent, DbRow, StateGap, CorruptionRepair, StateCorruption } from '../../../store/storage/types.js'
import type { SeededRandom } from '../world/random.js'
import type { SortedRecords } from '../world/sorted-records.js'
import { JOURNAL, storageOf } from './state-damage.js'

/** The probability that a corruption counts as a single flipped bit, which can be corrected locally. */
const ONE_BIT = 0.3

/**
 * A corrupt record. It may be overwritten even after its change log is marked as repaired. That mark only means that
 * the range itself no longer needs the record. A snapshot of a range that was split from it may still contain the
 * record, even though it is below the session expiry threshold.
 */
interface Damaged extends DbRow {
  /** The original record if the corruption is correctable, otherwise null. */
  readonly right: DbRow | null
}

export function isDamaged(put: DbRow): boolean {
  return 'right' in put
}

/**
 * Tracks the corruption injected into a simulated state database, and how much of it the store has detected. Keys are
 * binary strings.
 */
export class StateRot {
  /** The keys of corrupt or hidden records that have not been replaced yet. The store must detect them. */
  readonly keys = new Set<string>()
  /** The subset of `keys` that has been detected. */
  readonly #found = new Set<string>()
  /** The corruption that the database has durably recorded. */
  #damage: StateCorruption | null = null

  get damage(): StateCorruption | null {
    return this.#damage
  }

  get gaps(): readonly StateGap[] {
    return this.#damage?.gaps ?? NONE
  }

  /** Flips a bit in the value of `original`, and returns its key. */
  rot(records: SortedRecords, right: DbRow, random: SeededRandom): string {
    const value = new Uint8Array(right.value)
    value[random.below(value.length)]! ^= 1 << random.below(8)
    const damaged: Damaged = { key: right.key, value, right: random.chance(ONE_BIT) ? right : null }
    const key = nameOf(right.key)
    records.put(key, damaged)
    this.keys.add(key)
    return key
  }

  /** Makes the record impossible to find. */
  hide(records: SortedRecords, key: string): void {
    records.remove(key)
    this.keys.add(key)
  }

  find(key: string): void {
    if (this.keys.has(key)) this.#found.add(key)
  }

  /** Marks the corrupt records between the two keys as detected. Returns false if there are none. */
  locate(gte: string, lt: string): boolean {
    const found = [...this.keys].filter((key) => key >= gte && key < lt)
    for (const key of found) this.#found.add(key)
    return found.length > 0
  }

  /**
   * Repairs the detected records that are correctable and drops the other detected ones. Returns the resulting gaps, or
   * null if nothing was lost.
   */
  mend(records: SortedRecords, written: Omit<StateExtent, 'highestStorage'>): StateCorruption | null {
    const lost: string[] = []
    for (const key of this.#found) {
      if (!this.keys.delete(key)) continue
      const damaged = records.remove(key) as Damaged | null
      if (damaged?.right == null) lost.push(key)
      else records.put(key, damaged.right)
    }
    this.#found.clear()
    if (lost.length === 0) return null
    const last = records.range({ gte: '', lt: '\xff', reverse: true, limit: 1, bytesMax: 1 }).map(({ key }) => key)
    const highestStorage = Math.max(...[...last, ...lost.map(bytesOf)].map(storageOf))
    const damage = lost
      .map((key) => corruptionFromGap(gapAt(records, key, written.newestVersion), 'a block is corrupt', { ...written, highestStorage }))
      .reduce(mergeCorruption)
    this.note(damage)
    return damage
  }

  note(damage: StateCorruption): void {
    this.#damage = this.#damage === null ? damage : mergeCorruption(this.#damage, damage)
  }

  healed(what: CorruptionRepair): void {
    for (const name of this.keys) if (isHealed(bytesOf(name), what)) this.keys.delete(name)
    this.#damage = this.#damage && corruptionAfterRepair(this.#damage, what)
  }

  clear(): void {
    this.keys.clear()
    this.#found.clear()
    this.#damage = null
  }

  /** Copies the durable part, which excludes what has only been detected in memory. */
  copy(): StateRot {
    const copy = new StateRot()
    for (const key of this.keys) copy.keys.add(key)
    copy.#damage = this.#damage
    return copy
  }
}

const NONE: readonly StateGap[] = []

function isHealed(key: Uint8Array, what: CorruptionRepair): boolean {
  if ('storage' in what) return storageOf(key) === what.storage
  if ('changeLog' in what) return storageOf(key) === JOURNAL && rangeOfChangeLogKey(key) === what.changeLog
  return what.filled.some(({ gte, lt }) => Buffer.compare(key, gte) >= 0 && Buffer.compare(key, lt) < 0)
}

/** Returns the gap that a lost record leaves, from the previous record to the next one. */
function gapAt(records: SortedRecords, key: string, upTo: Version): StateGap {
  const beside = { gte: '', lt: '\xff', limit: 1, bytesMax: 1 }
  const [before] = records.range({ ...beside, lt: key, reverse: true })
  const [behind] = records.range({ ...beside, gte: key, reverse: false })
  const storage = storageOf(bytesOf(key))
  return { from: before?.key ?? startOfStorage(storage), to: behind?.key ?? startOfStorage(storage + 1), upTo }
}

function nameOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1')
}

function bytesOf(name: string): Uint8Array {
  return Buffer.from(name, 'latin1')
}
