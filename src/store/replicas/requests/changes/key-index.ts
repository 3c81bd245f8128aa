import type { Span } from '../../../../common/base/descriptor.js'
import type { Key } from '../../../../common/base/ids.js'
import { compareEnds, isBefore } from '../../../../common/base/span.js'

/** Finds the changes of a span in a list that is not ordered by key, at a cost that follows their number. */
export class KeyIndex {
  readonly #keys: readonly Key[]
  /** The positions in the list, in the order of their keys. */
  readonly #byKey: readonly number[]

  constructor(changes: readonly { readonly key: Key }[]) {
    const keys = changes.map(({ key }) => key)
    this.#keys = keys
    this.#byKey = keys.map((_, position) => position).sort((a, b) => compareEnds(keys[a]!, keys[b]!))
  }

  /** In ascending order. */
  positionsIn({ start, end }: Span): readonly number[] {
    const from = firstWhere(this.#byKey, (position) => this.#keys[position]! >= start)
    const to = firstWhere(this.#byKey, (position) => !isBefore(this.#keys[position]!, end))
    return this.#byKey.slice(from, to).sort((a, b) => a - b)
  }
}

/** Binary search for the first item that satisfies the predicate. Returns the array's length if none does. */
export function firstWhere<T>(sorted: readonly T[], predicate: (item: T) => boolean): number {
  let low = 0
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1
    if (predicate(sorted[middle]!)) high = middle
    else low = middle + 1
  }
  return low
}
