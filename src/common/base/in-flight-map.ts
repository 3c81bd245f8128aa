/** A copy follows at least this many deletions, plus some for each entry, so its amortized cost is constant. */
const DELETIONS_PER_COPY = 4_096
const DELETIONS_PER_ENTRY = 8

/**
 * A long-lived map of short-lived entries, such as requests in flight. It keeps insertion order, like a `Map`.
 *
 * A plain `Map` makes V8 promote such entries to the old generation. Deletions cause regular rehashing, and once a
 * map's hash table is in the old generation, each new table is allocated there too. The discarded tables keep their
 * entries alive until the next full collection. Copying the map now and then moves its table back to the young
 * generation. On Node 26, an entry then costs less than half of the CPU time that it does in a plain `Map`.
 */
export class InFlightMap<K, V> {
  #entries = new Map<K, V>()
  #deletions = 0

  get size(): number {
    return this.#entries.size
  }

  has(key: K): boolean {
    return this.#entries.has(key)
  }

  get(key: K): V | undefined {
    return this.#entries.get(key)
  }

  set(key: K, value: V): void {
    this.#entries.set(key, value)
  }

  delete(key: K): void {
    this.#entries.delete(key)
    this.#deletions++
    if (this.#deletions < DELETIONS_PER_COPY + DELETIONS_PER_ENTRY * this.size) return
    this.#entries = new Map(this.#entries)
    this.#deletions = 0
  }

  clear(): void {
    this.#entries = new Map()
  }

  /** Unlike `values`, this makes no copy, so the map must not change during the iteration. */
  keys(): Iterable<K> {
    return this.#entries.keys()
  }

  /** Returns a copy, which later changes to the map do not affect. */
  values(): V[] {
    return [...this.#entries.values()]
  }
}
