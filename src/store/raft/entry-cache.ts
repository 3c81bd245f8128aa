import type { Limits } from '../../common/base/limits.js'

/** A Raft log that caches entries which are also on disk. */
export interface CachedLog {
  /** Evicts every entry that is both committed and on disk. Must not call back into `EntryCache`. */
  release(): void
}

/**
 * The node-wide memory budget for cached Raft entries, which wait to be applied or sent to a lagging follower. Each log
 * stores its own entries. Above `tailBytesMax`, the log that grew least recently evicts all of its cached entries.
 */
export class EntryCache {
  readonly #limits: Limits
  /** Cached bytes per log, ordered from least to most recently grown. */
  readonly #sizes = new Map<CachedLog, number>()
  #bytes = 0

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /** Records how many evictable bytes a log holds, and evicts if the total is over budget. */
  setSize(log: CachedLog, bytes: number): void {
    const before = this.#sizes.get(log) ?? 0
    this.#bytes += bytes - before
    // A Map keeps insertion order, so deleting and re-adding a log that has grown makes it the last to be evicted.
    if (bytes > before || bytes === 0) this.#sizes.delete(log)
    if (bytes > 0) this.#sizes.set(log, bytes)
    if (this.#bytes <= this.#limits.tailBytesMax) return
    for (const [oldest, size] of this.#sizes) {
      if (!this.#limits.exceeds('tailBytesMax', this.#bytes)) return
      this.#sizes.delete(oldest)
      this.#bytes -= size
      oldest.release()
    }
  }
}
