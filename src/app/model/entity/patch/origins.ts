/** Finds the old position of each part of a container. A poor match makes an edit larger, but never wrong. */
import { keyOf } from './align.js'

/** The origin of a part that is new. No other origin occurs twice, so a value grows by at most the size of its edit. */
export const NEW = -1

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
  const isInPlace = matcher.maybeMatchInPlace()
  // A changed cell of a grid equals many others, but has not moved.
  if (!isInPlace || typeof after[0] === 'object') {
    matcher.matchBy(identityOf)
    matcher.matchBy(keyOf)
  }
  matcher.matchNeighbours()
  return matcher.origins
}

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

  /** Matches the items that have stayed in their place, if most have. */
  maybeMatchInPlace(): boolean {
    const after = this.#after
    if (this.#before.length !== after.length) return false
    const stayed: number[] = []
    for (let at = 0; at < after.length; at++)
      if (identityOf(this.#before[at]) === identityOf(after[at])) stayed.push(at)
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

  /** Takes a remaining item for a changed one, if the old item in its place has no match either. */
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
      if (this.#isTaken[at]) continue
      const key = keyFor(this.#before[at])
      const others = positions.get(key)
      if (others === undefined) positions.set(key, [at])
      else others.push(at)
    }
    return positions
  }

  #match(at: number, origin: number): void {
    this.origins[at] = origin
    this.#isTaken[origin] = 1
    this.#matches++
  }
}
