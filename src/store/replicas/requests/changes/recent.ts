import type { Span } from '../../../../common/base/descriptor.js'
import type { Key, Version } from '../../../../common/base/ids.js'
import { contains, isBefore } from '../../../../common/base/span.js'
import { bytesOfChange, type StoredChange } from '../../../../common/protocol/changes.js'

/** Trimming shifts the whole array, so it trims to this fraction of the limit to run less often. */
const TRIM_TARGET_FRACTION = 0.75
/** The heap memory of a typed array and its own `ArrayBuffer`. For a small value, this is most of a change's size. */
const VALUE_OVERHEAD_BYTES = 192

/** An in-memory buffer of a range's latest changes, in version order. It serves all watchers that keep up. */
export class RecentChanges {
  readonly #changes: StoredChange[] = []
  #addedKeys: Key[] = []
  #after: Version
  #bytes = 0

  constructor(after: Version) {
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
      this.#changes.splice(this.#firstAbove(version), 0, { key, version, codec, value, expiresAt })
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

  /** The version of the `count`th change above `after`, or null if there are fewer. */
  versionAfter({ after, count }: { after: Version; count: number }): Version | null {
    return this.#changes[this.#firstAbove(after) + count - 1]?.version ?? null
  }

  *between({ after, upTo }: { after: Version; upTo: Version }, span: Span): Iterable<StoredChange> {
    const end = this.#firstAbove(upTo)
    for (let index = this.#firstAbove(after); index < end; index++) {
      if (contains(span, this.#changes[index]!.key)) yield this.#changes[index]!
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
  }

  #firstAbove(after: Version): number {
    return firstWhere(this.#changes, ({ version }) => version > after)
  }
}

function memoryOf(change: StoredChange): number {
  return bytesOfChange(change) + (change.value === null ? 0 : VALUE_OVERHEAD_BYTES)
}

/** Binary search for the first item that satisfies the predicate. Returns the array's length if none does. */
function firstWhere<T>(sorted: readonly T[], predicate: (item: T) => boolean): number {
  let low = 0
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1
    if (predicate(sorted[middle]!)) high = middle
    else low = middle + 1
  }
  return low
}
