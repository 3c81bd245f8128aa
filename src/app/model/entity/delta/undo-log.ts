/**
 * A reducer changes an entity's state in place. An undo log keeps the values that it overwrites, so that the change can
 * afterwards be computed and stored. The proxies around the state keep one log for each container that is written to.
 */

/** What one key of a container held before a reducer first wrote to it. */
export interface Original {
  readonly existed: boolean
  readonly value: unknown
  /** A key that was removed and added again has moved to the end of its container. */
  wasRemoved: boolean
}

export function hasKey(container: object, key: unknown): boolean {
  if (container instanceof Map || container instanceof Set) return container.has(key)
  return Object.hasOwn(container, key as string)
}

/** The members of a set all have the value `true`. */
export function valueAt(container: object, key: unknown): unknown {
  if (container instanceof Map) return container.get(key)
  if (container instanceof Set) return true
  return (container as Record<string, unknown>)[key as string]
}

/** Remembers what a reducer overwrites in one object, array, map or set. Call each method before the change. */
export class UndoLog {
  /** Keys that were added are in the order of their last insertion, as in the container. Array indexes are numbers. */
  readonly originals = new Map<unknown, Original>()
  /** The original length of an array. */
  readonly length: number
  /** Set if a map or set was cleared. `originals` is then incomplete. */
  wasCleared = false
  /** All original items of an array, once some have been moved. `originals` is then meaningless. */
  itemsBeforeMove: unknown[] | null = null
  readonly #container: object

  constructor(container: object) {
    this.#container = container
    this.length = Array.isArray(container) ? container.length : 0
  }

  /**
   * Call before an assignment. Shortening an array through `length` counts as a write to each item that it cuts off.
   */
  onSet(key: unknown, value: unknown): void {
    const container = this.#container
    if (Array.isArray(container)) {
      if (key !== 'length') this.#remember(Number(key))
      else for (let at = container.length - 1; at >= Math.max(0, Number(value)); at--) this.#remember(at)
      return
    }
    const original = this.#remember(key)
    const isAddedAgain = original.wasRemoved && !hasKey(container, key)
    if (!isAddedAgain) return
    // The key moves to the end of the container, so move it to the end here too.
    this.originals.delete(key)
    this.originals.set(key, original)
  }

  /** Call before a method such as `shift` or `sort` moves items. It reconstructs the original array, once. */
  onMove(): void {
    if (this.itemsBeforeMove !== null) return
    const items = (this.#container as unknown[]).slice(0, this.length)
    for (const [at, { value }] of this.originals as Map<number, Original>) if (at < this.length) items[at] = value
    this.itemsBeforeMove = items
  }

  onRemove(key: unknown): void {
    const isArray = Array.isArray(this.#container)
    if (!hasKey(this.#container, key) || (isArray && key === 'length')) return
    const original = this.#remember(isArray ? Number(key) : key)
    original.wasRemoved = true
  }

  #remember(key: unknown): Original {
    let original = this.originals.get(key)
    if (original === undefined) {
      original = { existed: hasKey(this.#container, key), value: valueAt(this.#container, key), wasRemoved: false }
      this.originals.set(key, original)
    }
    return original
  }
}
