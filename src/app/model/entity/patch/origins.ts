/**
 * Finds the *origin* (the old position) of each item or key in the new version of a container. The change that is sent
 * to the watchers of a view can then refer to old items instead of repeating them. A poor match makes that change
 * larger, but never wrong. A *run* is a series of items whose origins are consecutive.
 */
import { isRecord } from '../values/equality.js'

/** The origin of a part that is new. No old part is used twice, so a small change can never describe a huge value. */
export const NEW = -1
/** How many removed items in a row `matchInOrder` can step over. */
const GAP_MAX = 8
/** How far `maybeMatchShifted` looks in each direction. */
const SHIFT_MAX = 32

/** Matches the keys of a map or object, or the members of a set. */
export function originsOfKeys(before: readonly unknown[], after: readonly unknown[]): number[] {
  const matcher = new Matcher(before, after)
  matcher.matchBy((key) => key)
  return matcher.origins
}

/** Matches the items of an array. The cheap tests come first, so that only changed items are read. */
export function originsOfItems(before: readonly unknown[], after: readonly unknown[]): number[] {
  if (before.length === 1 && after.length === 1) return [0]
  const matcher = new Matcher(before, after)
  if (typeof after[0] === 'object') {
    matcher.matchInOrder()
    matcher.matchBy(identityOf)
    matcher.matchBy(matchingKeyOf)
  } else matchPrimitives(matcher)
  matcher.matchNeighbours()
  return matcher.origins
}

function matchPrimitives(matcher: Matcher): void {
  const isShifted = matcher.maybeMatchShifted()
  if (isShifted) return
  const isInPlace = matcher.maybeMatchInPlace()
  if (!isInPlace) matcher.matchBy(matchingKeyOf)
}

/**
 * A cheap key: the item's `id` if it has one, and otherwise the item itself. `matchingKeyOf` also looks at the
 * contents.
 */
function identityOf(item: unknown): unknown {
  return (item as { id?: unknown } | null | undefined)?.id ?? item
}

class Matcher {
  readonly origins: number[]
  readonly #before: readonly unknown[]
  readonly #after: readonly unknown[]
  readonly #isTaken: Uint8Array
  #matches = 0

  constructor(before: readonly unknown[], after: readonly unknown[]) {
    this.#before = before
    this.#after = after
    this.origins = new Array<number>(after.length).fill(NEW)
    this.#isTaken = new Uint8Array(before.length)
  }

  /** Matches the items that have kept their order, without the cost of an index. It must be the first step. */
  matchInOrder(): void {
    let next = 0
    for (let at = 0; at < this.#after.length; at++) {
      const identity = identityOf(this.#after[at])
      const end = Math.min(next + GAP_MAX + 1, this.#before.length)
      let origin = next
      while (origin < end && identityOf(this.#before[origin]) !== identity) origin++
      if (origin === end) continue
      this.#match(at, origin)
      next = origin + 1
    }
  }

  /** Matches a sliding window, such as the last 100 prices. Prices repeat, so matching by value would scatter the runs. */
  maybeMatchShifted(): boolean {
    if (Math.min(this.#before.length, this.#after.length) < 2 * SHIFT_MAX) return false
    for (let shift = 1; shift <= SHIFT_MAX; shift++)
      if (this.#maybeMatchShift(shift) || this.#maybeMatchShift(-shift)) return true
    return false
  }

  #maybeMatchShift(shift: number): boolean {
    const start = Math.max(0, -shift)
    const end = Math.min(this.#after.length, this.#before.length - shift)
    // Compare the last item first. In an array of mostly equal values, the loop would run long before it fails.
    if (this.#after[end - 1] !== this.#before[end - 1 + shift]) return false
    for (let at = start; at < end; at++) if (this.#after[at] !== this.#before[at + shift]) return false
    for (let at = start; at < end; at++) this.#match(at, at + shift)
    return true
  }

  /** Matches by position, if most items are unchanged. A cell of a grid that turns from 0 to 1 is not another 1 that moved. */
  maybeMatchInPlace(): boolean {
    const after = this.#after
    if (this.#before.length !== after.length) return false
    const stayed: number[] = []
    for (let at = 0; at < after.length; at++) if (this.#before[at] === after[at]) stayed.push(at)
    if (2 * stayed.length < after.length) return false
    for (const at of stayed) this.#match(at, at)
    return true
  }

  /** Matches parts with the same key, and prefers to continue a run. */
  matchBy(keyFor: (part: unknown) => unknown): void {
    let candidates: Map<unknown, number[]> | undefined
    for (let at = 0; at < this.#after.length && this.#matches < this.#before.length; at++) {
      if (this.origins[at] !== NEW) continue
      const key = keyFor(this.#after[at])
      const next = this.#continuationAt(at)
      if (next !== NEW && keyFor(this.#before[next]) === key) {
        this.#match(at, next)
        continue
      }
      candidates ??= this.#freePositionsBy(keyFor)
      const positions = candidates.get(key) ?? []
      while (positions.length > 0 && this.#isTaken[positions.at(-1)!]) positions.pop()
      if (positions.length > 0) this.#match(at, positions.at(-1)!)
    }
  }

  /** Treats an unmatched item as a changed version of the unmatched old item that would continue the run before it. */
  matchNeighbours(): void {
    for (let at = 0; at < this.#after.length; at++) {
      const next = this.origins[at] === NEW ? this.#continuationAt(at) : NEW
      if (next !== NEW) this.#match(at, next)
    }
  }

  /** Returns the old position that would continue the run before `at`, if that is free. */
  #continuationAt(at: number): number {
    if (at > 0 && this.origins[at - 1] === NEW) return NEW
    const next = at === 0 ? 0 : this.origins[at - 1]! + 1
    return this.#isTaken[next] === 0 ? next : NEW
  }

  /** The positions of each key are in descending order. */
  #freePositionsBy(keyFor: (part: unknown) => unknown): Map<unknown, number[]> {
    const positions = new Map<unknown, number[]>()
    for (let at = this.#before.length - 1; at >= 0; at--) {
      if (!this.#isTaken[at]) positions.getOrInsert(keyFor(this.#before[at]), []).push(at)
    }
    return positions
  }

  #match(at: number, origin: number): void {
    this.origins[at] = origin
    this.#isTaken[origin] = 1
    this.#matches++
  }
}

/**
 * Identifies an item across versions of an array: by the key of a `[key, value]` pair, an `id`, or a hash of its
 * contents.
 */
function matchingKeyOf(item: unknown): unknown {
  if (Array.isArray(item) && item.length === 2 && isIdentifier(item[0])) return item[0]
  if (isRecord(item) && isIdentifier(item.id)) return item.id
  return typeof item === 'object' ? hashOf(item, 0) : item
}

function isIdentifier(value: unknown): boolean {
  return typeof value === 'string' || typeof value === 'number'
}

/** FNV-1a over the leaves of a value. */
function hashOf(value: unknown, seed: number): number {
  let hash = seed
  const mix = (unit: number) => {
    hash = Math.imul(hash ^ unit, 0x01000193)
  }
  if (value instanceof Uint8Array) value.forEach(mix)
  else if (value instanceof Date) hash = hashOf(value.getTime(), hash)
  else if (typeof value === 'object' && value !== null) {
    const parts = isRecord(value) ? Object.values(value) : (value as Iterable<unknown>)
    for (const part of parts) hash = hashOf(part, hash)
  } else {
    const text = String(value)
    for (let at = 0; at < text.length; at++) mix(text.charCodeAt(at))
  }
  mix(0xffff)
  return hash
}
