import type { Limits } from '../../common/base/limits.js'

/** A log tail in memory that could be read from disk instead. */
export interface CachedLog {
  /** Frees that memory at once. Must not report back to `Tails`. */
  release(): void
}

/**
 * The memory that all ranges of a node share for log entries that are also on disk. They are kept for followers that
 * lag a little, and until they are applied. Above the limit the tail that grew longest ago is dropped as a whole, and
 * later reads go to disk.
 */
export class EntryCache {
  readonly #limits: Limits
  /** Bytes per tail, in order of the last growth, oldest first. */
  readonly #sizes = new Map<CachedLog, number>()
  #bytes = 0

  constructor(limits: Limits) {
    this.#limits = limits
  }

  /** `tail` could free this many bytes. */
  setSize(tail: CachedLog, bytes: number): void {
    const before = this.#sizes.get(tail) ?? 0
    this.#bytes += bytes - before
    if (bytes > before || bytes === 0) this.#sizes.delete(tail)
    if (bytes > 0) this.#sizes.set(tail, bytes)
    if (this.#bytes <= this.#limits.tailBytesMax) return
    for (const [oldest, size] of this.#sizes) {
      if (!this.#limits.exceeds('tailBytesMax', this.#bytes)) return
      this.#sizes.delete(oldest)
      this.#bytes -= size
      oldest.release()
    }
  }
}
