import { assert } from '../base/assert.js'
import type { Descriptor, Span } from '../base/descriptor.js'
import type { Key } from '../base/ids.js'
import { isBefore, isValid, overlaps } from '../base/span.js'

/** The descriptor fields that tell a `RangeMap` which keys an item covers and how recent it is. */
export type RangeExtent = Pick<Descriptor, 'range' | 'span' | 'generation' | 'epoch'>

/**
 * Finds the range that contains a key. It is a sorted array of items that never overlap, with binary search. Inserting
 * moves the later items, which takes a few microseconds for ten thousand ranges and happens once per split.
 *
 * Descriptors may arrive in any order, and the newest wins. Two overlapping descriptors can always be ordered: a split
 * or merge raises the generation, and a change of replicas within one generation increments the epoch.
 */
export class RangeMap<T> implements Iterable<T> {
  readonly #extentOf: (item: T) => RangeExtent
  #items: T[] = []

  /** `extentOf` must always return the same extent for a given item. */
  constructor(extentOf: (item: T) => RangeExtent) {
    this.#extentOf = extentOf
  }

  get size(): number {
    return this.#items.length
  }

  [Symbol.iterator](): Iterator<T> {
    return this.#items[Symbol.iterator]()
  }

  find(key: Key): T | null {
    const item = this.#items[this.#firstEndingAfter(key)]
    return item !== undefined && this.#extentOf(item).span.start <= key ? item : null
  }

  /** The item whose span has `key` as its exclusive end. */
  endingAt(key: Key): T | null {
    const item = this.#items[this.#firstEndingAfter(key) - 1]
    return item !== undefined && this.#extentOf(item).span.end === key ? item : null
  }

  /** The items that share a key with `span`, in key order. */
  overlapping(span: Span): readonly T[] {
    const { from, to } = this.#overlap(span)
    return this.#items.slice(from, to)
  }

  /** The first `limit` items that end after `key`. */
  from(key: Key, limit: number): readonly T[] {
    const first = this.#firstEndingAfter(key)
    return this.#items.slice(first, first + limit)
  }

  /** The parts of `span` that no item covers, in key order. */
  gaps(span: Span): readonly Span[] {
    const gaps: Span[] = []
    let start: Key | null = span.start
    for (const item of this.overlapping(span)) {
      const covered = this.#extentOf(item).span
      if (start !== null && start < covered.start) gaps.push({ start, end: covered.start })
      start = covered.end
    }
    if (start !== null && isBefore(start, span.end)) gaps.push({ start, end: span.end })
    return gaps
  }

  /**
   * Replaces all overlapping items by `item`. Returns false, and changes nothing, if one of those is newer. An equally
   * new item is replaced, which is how a cache learns of a new leader.
   */
  insert(item: T): boolean {
    const extent = this.#extentOf(item)
    assert(isValid(extent.span), 'range span is empty or reversed', extent)
    const { from, to } = this.#overlap(extent.span)
    for (let index = from; index < to; index += 1) {
      if (isNewer(this.#extentOf(this.#items[index]!), extent)) return false
    }
    this.#items.splice(from, to - from, item)
    return true
  }

  /** Removes the item, compared by identity. Returns false if it is not in the map. */
  remove(item: T): boolean {
    const index = this.#firstEndingAfter(this.#extentOf(item).span.start)
    if (this.#items[index] !== item) return false
    this.#items.splice(index, 1)
    return true
  }

  clear(): void {
    this.#items = []
  }

  #overlap(span: Span): { from: number; to: number } {
    assert(isValid(span), 'span is empty or reversed')
    const from = this.#firstEndingAfter(span.start)
    let to = from
    while (to < this.#items.length && overlaps(this.#extentOf(this.#items[to]!).span, span)) to += 1
    return { from, to }
  }

  /** Index of the first item that ends after `key`: the only one that can contain it. */
  #firstEndingAfter(key: Key): number {
    let low = 0
    let high = this.#items.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (isBefore(key, this.#extentOf(this.#items[middle]!).span.end)) high = middle
      else low = middle + 1
    }
    return low
  }
}

/**
 * Whether `a` is known to be newer than `b`. Epochs count the changes of one range, so they are comparable only within
 * it.
 */
export function isNewer(a: RangeExtent, b: RangeExtent): boolean {
  if (a.generation !== b.generation) return a.generation > b.generation
  return a.range === b.range && a.epoch > b.epoch
}
