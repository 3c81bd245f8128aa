/**
 * Finds what has changed between two versions of a text or of bytes, so that the watchers of a view are sent only that.
 * A *unit* is a UTF-16 code unit or a byte. A poor result makes the edits larger, but never wrong.
 */
import { commonEnds, splitsPair } from '../delta/sequences.js'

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
/** The most edits that `alignInPlace` returns, because applying each one copies the whole sequence. */
const OVERWRITES_MAX = 256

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
    // There are too many edits, so start again and merge more of them.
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
