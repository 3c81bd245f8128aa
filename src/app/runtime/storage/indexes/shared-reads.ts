/**
 * Besides its entries, a read of an index needs a current version, and the number of shards that are complete at that
 * version. Neither depends on the query, so the reads of one client share those requests.
 */
import type { Holdfast } from '../../../../client/types.js'
import { NO_VERSION, type Version } from '../../../../common/base/ids.js'
import { coalesced } from '../../base/timing.js'

const sharedByClient = new WeakMap<Holdfast, SharedReads>()

export function sharedReadsOf(db: Holdfast): SharedReads {
  return sharedByClient.getOrInsertComputed(db, () => new SharedReads())
}

class SharedReads {
  readonly #probes = new Map<string, () => Promise<Version>>()
  /** The counts of complete shards at `#countedAt`, by index. */
  readonly #counts = new Map<string, Promise<number>>()
  #countedAt = NO_VERSION

  /**
   * Returns the result of a probe that starts after this call. One that is already in flight would not do, because it
   * may have missed a command that was acknowledged since.
   */
  currentVersion(type: string, probe: () => Promise<Version>): Promise<Version> {
    const sharedProbe = this.#probes.getOrInsertComputed(type, () => coalesced(probe))
    return sharedProbe()
  }

  /** What is stored at a version never changes, so a count is kept until a later version is read. */
  readyShards(index: string, at: Version, count: () => Promise<number>): Promise<number> {
    if (at < this.#countedAt) return count()
    if (at > this.#countedAt) this.#counts.clear()
    this.#countedAt = at
    const known = this.#counts.get(index)
    if (known !== undefined) return known
    const counted = count()
    this.#counts.set(index, counted)
    counted.catch(() => this.#counts.delete(index))
    return counted
  }
}
