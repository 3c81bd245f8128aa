/**
 * Finds what two versions of an array, a string or bytes have in common, so that a stored change can leave that out. It
 * takes linear time, and need not find the best answer.
 */
import { DeltaTag, type Pieces } from './format.js'

/** If an item occurs many times, like the 0 in an array of zeros, only this many of its positions are tried. */
const OCCURRENCES_MAX = 8
/** Building an index of an array takes longer than this many searches. */
const SEARCHES_MAX = 16
/** Texts and bytes are compared in blocks of this length. For texts, that is far faster than one unit at a time. */
const BLOCK_LENGTH = 512

/**
 * Describes `after` as runs of `before` and new items. For example, from `[a, b, c]` to `[b, c, x]` it returns `[1, 2,
 * [x]]`: copy two items from index 1, and then add `x`.
 *
 * Items match only if they are identical. This is greedy, as in LZ77, and so finds an insertion, a removal, a sliding
 * window or a moved item, but not always the shortest result.
 *
 * @param offset - The index of the first item of `before` in the whole array.
 */
export function piecesOf(before: readonly unknown[], after: readonly unknown[], offset: number): Pieces {
  const finder = new ItemFinder(before)
  const pieces: Pieces = []
  for (let at = 0; at < after.length;) {
    let longest = { from: 0, count: 0 }
    // Try two likely positions first. An item before the change has kept its distance from the start of the array, and
    // an item after the change has kept its distance from the end.
    const candidates = [at, at + before.length - after.length, ...finder.placesOf(after[at])]
    for (const from of candidates) {
      const countMax = from < 0 ? 0 : Math.min(before.length - from, after.length - at)
      let count = 0
      while (count < countMax && Object.is(before[from + count], after[at + count])) count++
      if (count > longest.count) longest = { from, count }
    }
    const last = pieces.at(-1)
    if (longest.count > 0) pieces.push(offset + longest.from, longest.count)
    else if (Array.isArray(last)) last.push(after[at])
    else pieces.push([after[at]])
    at += Math.max(1, longest.count)
  }
  return pieces
}

/**
 * Finds the positions of an item. Most changes need few searches, so it scans at first, and only later builds an index.
 */
class ItemFinder {
  readonly #items: readonly unknown[]
  #searches = 0
  #index: Map<unknown, number[]> | undefined

  constructor(items: readonly unknown[]) {
    this.#items = items
  }

  placesOf(item: unknown): readonly number[] {
    this.#searches++
    // `indexOf` never finds NaN, but a Map does.
    if (this.#searches <= SEARCHES_MAX && !Number.isNaN(item)) return this.#search(item)
    this.#index ??= occurrencesIn(this.#items)
    return this.#index.get(item) ?? []
  }

  #search(item: unknown): number[] {
    const places: number[] = []
    let at = this.#items.indexOf(item)
    while (at >= 0 && places.length < OCCURRENCES_MAX) {
      places.push(at)
      at = this.#items.indexOf(item, at + 1)
    }
    return places
  }
}

function occurrencesIn(items: readonly unknown[]): Map<unknown, number[]> {
  const occurrences = new Map<unknown, number[]>()
  for (const [at, item] of items.entries()) {
    const known = occurrences.get(item)
    if (known === undefined) occurrences.set(item, [at])
    else if (known.length < OCCURRENCES_MAX) known.push(at)
  }
  return occurrences
}

/** Returns a delta that replaces what lies between the common prefix and the common suffix. */
export function spliceOf<T extends string | Uint8Array>(before: T, after: T): unknown {
  const { prefix, suffix } = commonEnds(before, after)
  if (prefix + suffix === 0) return after
  return [DeltaTag.splice, prefix, before.length - suffix, after.slice(prefix, after.length - suffix)]
}

/** Returns the lengths of the common prefix and the common suffix, which do not overlap. */
export function commonEnds<T extends string | Uint8Array>(before: T, after: T): { prefix: number; suffix: number } {
  const sharedMax = Math.min(before.length, after.length)
  let prefix = 0
  while (prefix + BLOCK_LENGTH <= sharedMax && isSameBlock(before, after, { before: prefix, after: prefix }))
    prefix += BLOCK_LENGTH
  while (prefix < sharedMax && before[prefix] === after[prefix]) prefix++
  let suffix = 0
  while (prefix + suffix + BLOCK_LENGTH <= sharedMax) {
    const fromEnd = suffix + BLOCK_LENGTH
    if (!isSameBlock(before, after, { before: before.length - fromEnd, after: after.length - fromEnd })) break
    suffix = fromEnd
  }
  while (prefix + suffix < sharedMax && before[before.length - 1 - suffix] === after[after.length - 1 - suffix])
    suffix++
  // A character such as an emoji takes two UTF-16 code units, a surrogate pair. Half of one cannot be stored as UTF-8.
  // So if the prefix or the suffix ends inside a pair, shorten it by one.
  if (splitsPair(after, prefix)) prefix--
  if (splitsPair(after, after.length - suffix)) suffix--
  return { prefix, suffix }
}

function isSameBlock<T extends string | Uint8Array>(before: T, after: T, starts: { before: number; after: number }) {
  const blockOf = (all: string | Uint8Array, start: number) =>
    typeof all === 'string' ? all.slice(start, start + BLOCK_LENGTH) : all.subarray(start, start + BLOCK_LENGTH)
  const old = blockOf(before, starts.before)
  const current = blockOf(after, starts.after)
  if (typeof old === 'string') return old === current
  for (let at = 0; at < old.length; at++) if (old[at] !== current[at]) return false
  return true
}

/** Returns whether a cut before the index `at` would split a surrogate pair. */
export function splitsPair(text: string | Uint8Array, at: number): boolean {
  return typeof text === 'string' && (text.codePointAt(at - 1) ?? 0) > 0xffff
}
