import type { Span } from '../../../common/base/descriptor.js'
import type { Key } from '../../../common/base/ids.js'
import { conflicts, type Footprint } from './footprint.js'

interface Entry<Item> {
  readonly item: Item
  readonly footprint: Footprint
  /** Rises with each entry that is added. */
  readonly order: number
}

/** The entries that name each key, oldest first. */
type EntriesByKey<Item> = Map<Key, Entry<Item>[]>

interface SearchOptions<Item> {
  /** If this item is in the index, only older ones count. */
  readonly before?: Item
  matches?(item: Item): boolean
}

/**
 * Finds the locks or requests that conflict with a footprint. Most footprints name only single keys, and are looked up
 * by them. Those that include a wider span are compared one by one.
 */
export class FootprintIndex<Item> {
  readonly #entries = new Map<Item, Entry<Item>>()
  readonly #writers: EntriesByKey<Item> = new Map()
  readonly #readers: EntriesByKey<Item> = new Map()
  readonly #wide = new Set<Entry<Item>>()
  #added = 0

  get size(): number {
    return this.#entries.size
  }

  has(item: Item): boolean {
    return this.#entries.has(item)
  }

  add(item: Item, footprint: Footprint): void {
    if (this.has(item)) return
    const entry = { item, footprint, order: this.#added++ }
    this.#entries.set(item, entry)
    if (isWide(footprint)) this.#wide.add(entry)
    else {
      for (const { start } of footprint.writes) link(this.#writers, start, entry)
      for (const { start } of footprint.reads) link(this.#readers, start, entry)
    }
  }

  delete(item: Item): void {
    const entry = this.#entries.get(item)
    this.#entries.delete(item)
    if (entry === undefined || this.#wide.delete(entry)) return
    for (const { start } of entry.footprint.writes) unlink(this.#writers, start, entry)
    for (const { start } of entry.footprint.reads) unlink(this.#readers, start, entry)
  }

  /** The oldest item that conflicts with the footprint. */
  findConflict(footprint: Footprint, { before, matches }: SearchOptions<Item> = {}): Item | undefined {
    if (this.size === 0) return undefined
    let found: Item | undefined
    let bound = (before === undefined ? undefined : this.#entries.get(before))?.order ?? this.#added
    for (const candidates of this.#candidates(footprint)) {
      for (const { item, order, footprint: other } of candidates) {
        if (order >= bound) break
        if (matches?.(item) === false || !conflicts(footprint, other)) continue
        found = item
        bound = order
      }
    }
    return found
  }

  /** Lists that together contain every conflicting entry. Each has its oldest entry first. */
  #candidates(footprint: Footprint): readonly Iterable<Entry<Item>>[] {
    if (isWide(footprint)) return [this.#entries.values()]
    const lists: (Iterable<Entry<Item>> | undefined)[] = [this.#wide]
    for (const { start } of footprint.writes) lists.push(this.#writers.get(start), this.#readers.get(start))
    for (const { start } of footprint.reads) lists.push(this.#writers.get(start))
    return lists.filter((list) => list !== undefined)
  }
}

function isWide({ writes, reads }: Footprint): boolean {
  return !writes.every(isSingleKey) || !reads.every(isSingleKey)
}

function isSingleKey({ start, end }: Span): boolean {
  return end?.length === start.length + 1 && end.charCodeAt(start.length) === 0 && end.startsWith(start)
}

function link<Item>(byKey: EntriesByKey<Item>, key: Key, entry: Entry<Item>): void {
  const entries = byKey.get(key)
  if (entries === undefined) byKey.set(key, [entry])
  else entries.push(entry)
}

function unlink<Item>(byKey: EntriesByKey<Item>, key: Key, entry: Entry<Item>): void {
  const entries = byKey.get(key)!
  if (entries.length === 1) byKey.delete(key)
  else entries.splice(entries.indexOf(entry), 1)
}
