import type { Span } from '../../../common/base/descriptor.js'
import type { Key } from '../../../common/base/ids.js'
import { commonPrefixLength, contains } from '../../../common/base/span.js'

/**
 * A set of spans, in the order of insertion, that finds those around a key. Every key of a span begins with the common
 * prefix of its bounds, so spans are filed under that prefix, and a lookup tries each length that is in use.
 */
export class SpanIndex<T extends Span> {
  readonly #items = new Set<T>()
  readonly #byPrefixLength = new Map<number, Map<string, Set<T>>>()

  get size(): number {
    return this.#items.size
  }

  [Symbol.iterator](): Iterator<T> {
    return this.#items.values()
  }

  add(item: T): void {
    const prefix = prefixOf(item)
    const byPrefix = this.#byPrefixLength.getOrInsertComputed(prefix.length, () => new Map())
    byPrefix.getOrInsertComputed(prefix, () => new Set()).add(item)
    this.#items.add(item)
  }

  delete(item: T): void {
    if (!this.#items.delete(item)) return
    const prefix = prefixOf(item)
    const byPrefix = this.#byPrefixLength.get(prefix.length)!
    const bucket = byPrefix.get(prefix)!
    bucket.delete(item)
    if (bucket.size === 0) byPrefix.delete(prefix)
    if (byPrefix.size === 0) this.#byPrefixLength.delete(prefix.length)
  }

  containing(key: Key): T[] {
    const found: T[] = []
    for (const [length, byPrefix] of this.#byPrefixLength)
      for (const item of byPrefix.get(key.slice(0, length)) ?? []) if (contains(item, key)) found.push(item)
    return found
  }
}

function prefixOf({ start, end }: Span): string {
  return start.slice(0, commonPrefixLength(start, end ?? ''))
}
