/**
 * A map that evicts its oldest entry when it grows beyond `sizeMax`. Reading or overwriting an entry does not renew it,
 * but deleting it and setting it again does.
 */
export class BoundedMap<K, V> extends Map<K, V> {
  readonly #sizeMax: number

  constructor(sizeMax: number) {
    super()
    this.#sizeMax = sizeMax
  }

  override set(key: K, value: V): this {
    super.set(key, value)
    if (this.size > this.#sizeMax) evictOldest(this)
    return this
  }
}

/** A set that evicts like a {@link BoundedMap}. */
export class BoundedSet<T> extends Set<T> {
  readonly #sizeMax: number

  constructor(sizeMax: number) {
    super()
    this.#sizeMax = sizeMax
  }

  override add(value: T): this {
    super.add(value)
    if (this.size > this.#sizeMax) evictOldest(this)
    return this
  }
}

function evictOldest<K>(collection: Map<K, unknown> | Set<K>): void {
  const oldest = collection.keys().next()
  if (!oldest.done) collection.delete(oldest.value)
}
