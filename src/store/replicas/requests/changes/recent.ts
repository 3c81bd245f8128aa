import type { Span } from '../../../../common/base/descriptor.js'
import type { Key, Version } from '../../../../common/base/ids.js'
import { contains, isBefore } from '../../../../common/base/span.js'
import { bytesOfChange, type StoredChange } from '../../../../common/protocol/changes.js'
import { firstWhere, KeyIndex } from './key-index.js'

/** Trimming shifts the whole array, so it trims to this fraction of the limit to run less often. */
const TRIM_TARGET_FRACTION = 0.75
/** The heap memory of a typed array and its own `ArrayBuffer`. For a small value, this is most of a change's size. */
const VALUE_OVERHEAD_BYTES = 192

/**
 * An in-memory buffer of a range's latest changes, in version order. It serves all watchers that keep up.
 *
 * The buffer is divided into blocks. The first watcher that lags by a whole block indexes it by key, so that the others
 * pass it at the cost of their own changes.
 */
export class RecentChanges {
  readonly #changes: StoredChange[] = []
  #addedKeys: Key[] = []
  #after: Version
  #bytes = 0
  readonly #blockSize: number
  /** Blocks are numbered as if nothing had been dropped. */
  #dropped = 0
  /** By the number of the block. */
  readonly #indexes = new Map<number, KeyIndex>()

  constructor(after: Version, { blockSize }: { blockSize: number }) {
    this.#blockSize = blockSize
    this.#after = after
  }

  /** The buffer holds every applied change above this version. */
  get after(): Version {
    return this.#after
  }

  get bytes(): number {
    return this.#bytes
  }

  add(changes: readonly StoredChange[]): void {
    for (const change of changes) {
      this.#addedKeys.push(change.key)
      // A resolved transaction has the version of its commit, so its changes can belong anywhere.
      if (change.version <= this.#after) continue
      // A value may be a view of a much larger buffer, which it would keep alive.
      const value = change.value === null ? null : new Uint8Array(change.value)
      const { key, version, codec, expiresAt } = change
      const position = this.#firstAbove(version)
      if (position < this.#changes.length) this.#dropIndexes((block) => block >= this.#blockAt(position))
      this.#changes.splice(position, 0, { key, version, codec, value, expiresAt })
      this.#bytes += memoryOf(change)
    }
  }

  /** If the buffer exceeds `bytesMax`, drops the oldest changes and returns true. */
  maybeTrim(bytesMax: number): boolean {
    if (this.#bytes <= bytesMax) return false
    let count = 0
    let bytesLeft = this.#bytes
    while (bytesLeft > bytesMax * TRIM_TARGET_FRACTION) {
      bytesLeft -= memoryOf(this.#changes[count]!)
      count++
    }
    this.#dropOldest(count)
    return true
  }

  /**
   * Drops the changes below the range's GC threshold. Otherwise a rarely written range would grow its buffer for days,
   * and serve deleted values from it after their retention has ended.
   */
  dropBelow(gcThreshold: Version): void {
    const count = firstWhere(this.#changes, ({ version }) => version >= gcThreshold)
    if (count > 0) this.#dropOldest(count)
  }

  /**
   * The version at which a search above `after` has met a block's worth of changes that are not indexed, or null if there
   * are fewer.
   */
  searchEnd(after: Version): Version | null {
    let searched = 0
    for (const { block, from, to } of this.#pieces({ from: this.#firstAbove(after), to: this.#changes.length })) {
      if (!this.#indexes.has(block)) searched += to - from
      if (searched >= this.#blockSize) return this.#changes[to - 1]!.version
    }
    return null
  }

  *between({ after, upTo }: { after: Version; upTo: Version }, span: Span): Iterable<StoredChange> {
    const changes = this.#changes
    for (const { block, from, to } of this.#pieces({ from: this.#firstAbove(after), to: this.#firstAbove(upTo) })) {
      if (to - from < this.#blockSize) {
        for (let at = from; at < to; at++) if (contains(span, changes[at]!.key)) yield changes[at]!
        continue
      }
      const index = this.#indexes.getOrInsertComputed(block, () => new KeyIndex(changes.slice(from, to)))
      for (const position of index.positionsIn(span)) yield changes[from + position]!
    }
  }

  /** Returns a predicate that checks, in logarithmic time, whether a span has had changes added since the last call. */
  takeAdded(): (span: Span) => boolean {
    const keys = this.#addedKeys.sort()
    this.#addedKeys = []
    return ({ start, end }) => {
      const first = keys[firstWhere(keys, (key) => key >= start)]
      return first !== undefined && isBefore(first, end)
    }
  }

  #dropOldest(count: number): void {
    for (const change of this.#changes.splice(0, count)) {
      this.#bytes -= memoryOf(change)
      this.#after = change.version
    }
    this.#dropped += count
    this.#dropIndexes((block) => block <= this.#blockAt(-1))
  }

  #dropIndexes(isDropped: (block: number) => boolean): void {
    for (const block of this.#indexes.keys()) if (isDropped(block)) this.#indexes.delete(block)
  }

  #blockAt(position: number): number {
    return Math.floor((this.#dropped + position) / this.#blockSize)
  }

  /** Cuts an interval of positions at the boundaries of blocks. */
  *#pieces(interval: { from: number; to: number }): Iterable<{ block: number; from: number; to: number }> {
    for (let { from } = interval; from < interval.to;) {
      const block = this.#blockAt(from)
      const to = Math.min(interval.to, (block + 1) * this.#blockSize - this.#dropped)
      yield { block, from, to }
      from = to
    }
  }

  #firstAbove(after: Version): number {
    return firstWhere(this.#changes, ({ version }) => version > after)
  }
}

function memoryOf(change: StoredChange): number {
  return bytesOfChange(change) + (change.value === null ? 0 : VALUE_OVERHEAD_BYTES)
}
