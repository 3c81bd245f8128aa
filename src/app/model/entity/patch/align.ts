/** Finds the parts of two versions of a sequence that correspond. A poor alignment makes a patch larger, but never wrong. */
import { commonEnds, piecesOf, splitsPair } from '../delta/sequences.js'
import { isEqualValue, isRecord } from '../equality.js'

/** `count` items at `before` in the old sequence correspond to as many at `after` in the new one. */
export interface Match {
  readonly before: number
  readonly after: number
  readonly count: number
}

/** The old sequence has `deleteCount` units at `start` where the new one has `value`. Earlier edits have been applied. */
interface Edit<T extends string | Uint8Array> {
  readonly start: number
  readonly deleteCount: number
  readonly value: T
}

/** The length of the excerpt by which an unchanged stretch inside a changed text is found. */
const EXCERPT_LENGTH = 32
/** How often a text is divided at such a stretch. Each level searches the text once more. */
const DIVISIONS_MAX = 4
/** About what an edit costs besides its value, so an unchanged stretch that is shorter is not worth skipping. */
const EDIT_LENGTH = 64
/** Applying an edit copies the whole sequence. */
const OVERWRITES_MAX = 256

/**
 * Aligns the items of two arrays: by `id` if they have one, by key if they look like the entries of a map, and otherwise
 * by content. Returns ascending matches, and leaves out the equal items at both ends, which it counts instead.
 */
export function alignItems(
  before: readonly unknown[],
  after: readonly unknown[],
): { prefix: number; suffix: number; matches: Match[] } {
  const sharedMax = Math.min(before.length, after.length)
  let prefix = 0
  while (prefix < sharedMax && isEqualValue(before[prefix], after[prefix])) prefix++
  let suffix = 0
  while (prefix + suffix < sharedMax && isEqualValue(before.at(-1 - suffix), after.at(-1 - suffix))) suffix++
  if (prefix + suffix === sharedMax) return { prefix, suffix, matches: [] }

  const keysOf = (items: readonly unknown[]) => items.slice(prefix, items.length - suffix).map(keyOf)
  const pieces = piecesOf(keysOf(before), keysOf(after), prefix)
  const matches: Match[] = []
  let position = prefix
  for (let at = 0; at < pieces.length; at++) {
    const piece = pieces[at]!
    const count = typeof piece === 'number' ? (pieces[++at] as number) : piece.length
    if (typeof piece === 'number') matches.push({ before: piece, after: position, count })
    position += count
  }
  return { prefix, suffix, matches: withoutMoves(matches) }
}

/** Keeps matches that are in the same order in both sequences, and prefers the long ones. */
function withoutMoves(matches: readonly Match[]): Match[] {
  const kept: Match[] = []
  for (const match of matches.toSorted((a, b) => b.count - a.count)) {
    const at = insertionPoint(kept, match)
    const previous = kept[at - 1]
    const start = Math.max(match.before, previous === undefined ? 0 : previous.before + previous.count)
    const end = Math.min(match.before + match.count, kept[at]?.before ?? Number.POSITIVE_INFINITY)
    if (start < end)
      kept.splice(at, 0, { before: start, after: match.after + start - match.before, count: end - start })
  }
  return kept
}

function insertionPoint(matches: readonly Match[], { after }: Match): number {
  let low = 0
  let high = matches.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (matches[middle]!.after < after) low = middle + 1
    else high = middle
  }
  return low
}

/** Returns what identifies an item across versions of an array. */
export function keyOf(item: unknown): unknown {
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

/** Returns the edits that turn one text or byte array into another. */
export function alignUnits<T extends string | Uint8Array>(before: T, after: T): Edit<string | Uint8Array>[] {
  const edits =
    typeof before === 'string' ? alignText(before, after as string) : alignBytes(before, after as Uint8Array)
  if (before.length !== after.length || costOf(edits) <= 2 * EDIT_LENGTH) return edits
  // A grid or a bitmap changes in scattered places, and is too repetitive to be aligned by its content.
  const overwrites = alignInPlace(before, after, EDIT_LENGTH)
  return costOf(overwrites) < costOf(edits) ? overwrites : edits
}

function costOf(edits: readonly Edit<string | Uint8Array>[]): number {
  return edits.reduce((sum, { value }) => sum + EDIT_LENGTH + value.length, 0)
}

/** Compares sequences of the same length by position. Differences that are less than `gap` apart share an edit. */
function alignInPlace<T extends string | Uint8Array>(before: T, after: T, gap: number): Edit<T>[] {
  const edits: Edit<T>[] = []
  for (let at = 0; at < after.length; at++) {
    if (before[at] === after[at]) continue
    if (edits.length === OVERWRITES_MAX) return alignInPlace(before, after, 2 * gap)
    const start = splitsPair(after, at) ? at - 1 : at
    let end = at + 1
    for (; at < Math.min(end + gap, after.length); at++) if (before[at] !== after[at]) end = at + 1
    if (splitsPair(after, end)) end++
    edits.push({ start, deleteCount: end - start, value: after.slice(start, end) as T })
    at = end - 1
  }
  return edits
}

function alignBytes(before: Uint8Array, after: Uint8Array): Edit<Uint8Array>[] {
  const { prefix, suffix } = commonEnds(before, after)
  const deleteCount = before.length - prefix - suffix
  const value = after.slice(prefix, after.length - suffix)
  return deleteCount + value.length > 0 ? [{ start: prefix, deleteCount, value }] : []
}

/**
 * Returns the edits that turn one text into another. After trimming both ends, it looks for an excerpt from the middle of
 * the new text in the old one, and continues on either side. This is the "half match" of Neil Fraser's "Diff Strategies".
 */
function alignText(before: string, after: string, offset = 0, divisions = 0): Edit<string>[] {
  if (before === after) return []
  const { prefix, suffix } = commonEnds(before, after)
  const removed = before.slice(prefix, before.length - suffix)
  const inserted = after.slice(prefix, after.length - suffix)
  const start = offset + prefix

  const middle = inserted.length >>> 1
  const cut = splitsPair(inserted, middle) ? middle - 1 : middle
  const isWorthDividing = divisions < DIVISIONS_MAX && middle >= EXCERPT_LENGTH
  const found = isWorthDividing ? removed.indexOf(inserted.slice(cut, cut + EXCERPT_LENGTH)) : -1
  if (found === -1) return [{ start, deleteCount: removed.length, value: inserted }]
  return [
    ...alignText(removed.slice(0, found), inserted.slice(0, cut), start, divisions + 1),
    ...alignText(removed.slice(found), inserted.slice(cut), start + cut, divisions + 1),
  ]
}
