import type { Span } from '../../../../common/base/descriptor.js'
import type { Key, Version } from '../../../../common/base/ids.js'
import { contains, isBefore } from '../../../../common/base/span.js'
import { bytesOfChange, type StoredChange } from '../../../../common/protocol/changes.js'

/** Trimming shifts the whole array, so it trims to this fraction of the limit to run less often. */
const TRIM_TARGET_FRACTION = 0.75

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
      this.#changes.splice(this.#firstAbove(change.version), 0, { ...change, value })
      this.#bytes += bytesOfChange(change)
    }
  }

  /** If the buffer exceeds `bytesMax`, drops the oldest changes and returns true. */
  maybeTrim(bytesMax: number): boolean {
    if (this.#bytes <= bytesMax) return false
    let count = 0
    while (this.#bytes > bytesMax * TRIM_TARGET_FRACTION) {
      this.#bytes -= bytesOfChange(this.#changes[count]!)
      count++
    }
    this.#after = this.#changes[count - 1]!.version
    this.#changes.splice(0, count)
    return true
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

  #firstAbove(after: Version): number {
    return firstWhere(this.#changes, ({ version }) => version > after)
  }
}

/** Binary search for the first item that satisfies the predicate. Returns the array's length if none does. */
function firstWhere<T>(sorted: readonly T[], predicate: (item: T) => boolean): number {
  let low = 0
  for (let high = sorted.length; low < high; ) {
    const middle = (low + high) >>> 1
    if (predicate(sorted[middle]!)) high = middle
    else low = middle + 1
  }
  return low
}
