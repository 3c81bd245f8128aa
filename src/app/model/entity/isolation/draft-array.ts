import { UndoLog } from '../delta/undo-log.js'
import { absoluteIndex, isInteger, methodOf, type Shortcut, USE_BUILT_IN } from './array-reads.js'
import { DraftNode } from './draft-node.js'
import { isLeaf } from './read-only.js'
import { isObject, type StateAccess } from './state-proxy.js'

export interface DraftAccess extends StateAccess {
  /** Like `read` for a container, but does not record its key. */
  wrap(container: object, depth: number): object
}

/**
 * The proxy handler for an array of the state while a reducer runs. It records what the reducer reads and writes, so
 * that only those parts need to be validated and stored afterwards. `usedKeys` has the indexes that were used, and
 * `undoLog` the overwritten items.
 *
 * On a proxy, the built-in `shift` would wrap, log and validate every item that it moves. Moving an item within its array
 * cannot make the state invalid, so this class moves items directly in the array, behind the proxy (decision 0052).
 */
export class DraftArray extends DraftNode {
  static readonly #MOVES = new Map<string | symbol, Shortcut<DraftArray>>([
    ['reverse', (array) => array.#reverse()],
    ['shift', (array) => array.#replace({ start: 0, count: 1 }, [])[0]],
    ['sort', (array, [compare]) => array.#sort(compare)],
    ['splice', (array, args) => array.#splice(args)],
    ['unshift', (array, items) => array.#unshift(items)],
  ])

  declare readonly target: unknown[]
  /**
   * The span of indexes that a method such as `find` has passed over. The reducer may have read the objects in `[start,
   * end)`. They are not listed in `usedKeys`, because one span is much cheaper than an entry for each.
   */
  scanned: { start: number; end: number } | null = null
  /** How often items have been moved behind the proxy. */
  moves = 0
  /** Counts all changes, so that `#sort` notices a comparator that changes the array. */
  #writes = 0
  readonly #draft: DraftAccess

  constructor(draft: DraftAccess, target: unknown[], depth: number) {
    super(draft, target, depth)
    this.#draft = draft
  }

  override get(target: object, key: string | symbol): unknown {
    const value = super.get(target, key)
    const move = typeof value === 'function' ? DraftArray.#MOVES.get(key) : undefined
    return move === undefined ? value : methodOf<DraftArray>(this, move, value)
  }

  override itemAt(index: number): unknown {
    const item = this.target[index]
    if (!isObject(item) || isLeaf(item)) return super.itemAt(index)
    this.scanned ??= { start: index, end: index }
    if (index < this.scanned.start) this.scanned.start = index
    if (index >= this.scanned.end) this.scanned.end = index + 1
    return this.#draft.wrap(item, this.depth + 1)
  }

  protected override beforeChange(kind: 'set' | 'add' | 'delete' | 'clear', key: unknown, value?: unknown): void {
    this.#writes++
    super.beforeChange(kind, key, value)
  }

  #unshift(items: readonly unknown[]): number {
    this.#replace({ start: 0, count: 0 }, items)
    return this.target.length
  }

  #splice([start, count, ...items]: unknown[]): unknown {
    if (!isInteger(start) || !isInteger(count) || count < 0) return USE_BUILT_IN
    return this.#replace({ start: absoluteIndex(this.target, start), count }, items)
  }

  /** Only the removed and the new items pass through the proxy. */
  #replace({ start, count }: { start: number; count: number }, items: readonly unknown[]): unknown[] {
    const proxy = this.proxy as unknown[]
    const removed: unknown[] = Array.prototype.slice.call(proxy, start, start + count)
    const growth = items.length - removed.length
    const newIndexOf = (at: number) => {
      if (at < start) return at
      return at < start + count ? null : at + growth
    }
    // Make room with placeholders, which the assignments below overwrite through the proxy.
    if (growth !== 0) this.#move(newIndexOf, () => this.target.splice(start, count, ...items.map(() => null)))
    for (const [at, item] of items.entries()) proxy[start + at] = item
    return removed
  }

  #reverse(): object {
    const newIndexOf = (at: number) => this.target.length - 1 - at
    this.#move(newIndexOf, () => this.target.reverse())
    return this.proxy
  }

  #sort(compare: unknown = compareAsText): unknown {
    const { target } = this
    const writes = this.#writes
    if (typeof compare !== 'function' || target.includes(undefined)) return USE_BUILT_IN
    const items = target.map((_, at) => this.itemAt(at))
    const order = target.map((_, at) => at).sort((a, b) => compare(items[a], items[b]))
    // If the comparator has changed the array, the indexes are stale.
    if (this.#writes !== writes) {
      const sorted = order.map((from) => items[from])
      return Object.assign(this.proxy, sorted)
    }
    const newIndexes = new Uint32Array(order.length)
    for (let at = 0; at < order.length; at++) newIndexes[order[at]!] = at
    const permute = () => {
      const unsorted = target.slice()
      for (let at = 0; at < order.length; at++) target[at] = unsorted[order[at]!]
    }
    this.#move((at) => newIndexes[at]!, permute)
    return this.proxy
  }

  /**
   * Calls `moveItems`, and updates what is recorded by index: `usedKeys`, `scanned` and `minLength`. `newIndexOf` maps
   * an item's old index to its new one, and returns null for a removed item.
   */
  #move(newIndexOf: (index: number) => number | null, moveItems: () => void): void {
    const { target } = this
    // This throws if the reducer has returned.
    this.#draft.write(this, 'length')
    this.undoLog ??= new UndoLog(target)
    this.undoLog.onMove()
    // `minLength` says from where on the array must be checked for holes. A move can take a hole anywhere.
    const mayHaveHoles = target.includes(undefined, this.minLength)
    this.usedKeys = this.#movedKeys(newIndexOf)
    moveItems()
    this.moves++
    this.#writes++
    this.minLength = mayHaveHoles ? 0 : target.length
    if (this.scanned !== null) this.scanned = { start: 0, end: target.length }
  }

  #movedKeys(newIndexOf: (index: number) => number | null): Map<unknown, boolean> {
    const moved = new Map<unknown, boolean>()
    for (const [key, isWritten] of this.usedKeys ?? []) {
      if (typeof key !== 'number' || key >= this.target.length) continue
      const index = newIndexOf(key)
      const item = this.target[key]
      // A date or bytes have no proxy, and were recorded under their old index. Marking the new index as written makes
      // the validation look at them again.
      if (index !== null) moved.set(index, isWritten || (isObject(item) && isLeaf(item)))
    }
    return moved
  }
}

/** The default order of `sort`. */
function compareAsText(a: unknown, b: unknown): number {
  const first = String(a)
  const second = String(b)
  if (first === second) return 0
  return first < second ? -1 : 1
}
