/**
 * Computes the edits of a view. They are JSON text, which a server passes on to its sockets without reading it.
 * apply-edit.ts describes their format.
 */
import { valueFromJson, valueToJson } from '../../../../client/data/value-json.js'
import { isEqualValue } from '../values/equality.js'
import { alignUnits } from './align.js'
import { isSameType } from './apply-edit.js'
import { sizeOf } from './json-size.js'
import { NEW, originsOfItems, originsOfKeys } from './origins.js'
import { keysOf, partsOf } from './read-only.js'

/** The result for equal values. */
export const NO_EDIT = ''
/** An edit may exceed its value by this much, so that a short edit never needs the value to be measured. */
const SLACK_LENGTH = 64
/** A shorter string or byte array is always replaced. */
const SPLICED_LENGTH_MIN = 32

/** Where the parts of a container come from. */
interface Moves {
  /** The numbers of parts at both ends that have the same key, or are the same item. */
  readonly prefix: number
  readonly suffix: number
  /** The old position of each part in between, counted from the end of the prefix, or `NEW`. */
  readonly origins: readonly number[]
  /** The new length minus the old one. */
  readonly growth: number
}

/** Returns an edit in the form that `applyEdit` takes. */
export function parseEdit(text: string): unknown {
  return valueFromJson(JSON.parse(text))
}

/** Returns the edit that replaces any value with this one. */
export function replacementText(value: unknown): string {
  return Array.isArray(value) ? `["=",${jsonOf(value)}]` : jsonOf(value)
}

/**
 * Compares immutable values. It skips identical parts, and remembers its results, so that the views of many callers pay
 * once for a part of the state that they all show. Use a new writer for each change.
 */
export class EditWriter {
  readonly #known = new Map<unknown, { readonly before: unknown; readonly text: string }>()

  between(before: unknown, after: unknown): string {
    if (Object.is(before, after)) return NO_EDIT
    if (typeof before === 'string' && typeof after === 'string') return splicesBetween(before, after)
    if (typeof after !== 'object') return jsonOf(after)
    const known = this.#known.get(after)
    if (known !== undefined && known.before === before) return known.text
    const text = isSameType(before, after)
      ? this.#betweenObjects(before as object, after as object)
      : replacementText(after)
    this.#known.set(after, { before, text })
    return text
  }

  #betweenObjects(before: object, after: object): string {
    if (after instanceof Date) return isEqualValue(before, after) ? NO_EDIT : jsonOf(after)
    if (after instanceof Uint8Array)
      return isEqualValue(before, after) ? NO_EDIT : splicesBetween(before as Uint8Array, after)
    return this.#betweenContainers(before, after)
  }

  #betweenContainers(before: object, after: object): string {
    const oldParts = partsOf(before)
    const parts = partsOf(after)
    const keys = keysOf(after)
    const match = Array.isArray(after) ? originsOfItems : originsOfKeys
    const moves = findMoves(keysOf(before) ?? oldParts, keys ?? parts, match)
    const edits = this.#editsOfParts(oldParts, parts, moves)
    if (moves !== null) {
      const pieces = piecesOf(moves, (at) => (keys === null ? parts[at] : [keys[at], parts[at]]))
      edits.unshift('"r"', jsonOf(pieces))
    }
    if (edits.length === 0) return NO_EDIT
    const text = `[${edits.join()}]`
    // In a list of primitives, the positions can take more room than the values, so sending it whole may be shorter.
    // Other containers are not measured, because a position is shorter than the key or object that it stands for.
    return keys === null && typeof parts[0] !== 'object' ? unlessLarger(text, after) : text
  }

  #editsOfParts(oldParts: readonly unknown[], parts: readonly unknown[], moves: Moves | null): string[] {
    const edits: string[] = []
    for (let at = 0; at < parts.length; at++) {
      const origin = moves === null ? at : originAt(moves, at)
      if (origin === NEW || Object.is(oldParts[origin], parts[at])) continue
      const edit = this.between(oldParts[origin], parts[at])
      if (edit !== NO_EDIT) edits.push(`${at},${edit}`)
    }
    return edits
  }
}

/** Returns null if no part has been added, removed or moved. */
function findMoves(before: readonly unknown[], after: readonly unknown[], match: typeof originsOfKeys): Moves | null {
  const growth = after.length - before.length
  const sharedMax = Math.min(before.length, after.length)
  let prefix = 0
  while (prefix < sharedMax && before[prefix] === after[prefix]) prefix++
  if (growth === 0 && prefix === sharedMax) return null
  let suffix = 0
  while (prefix + suffix < sharedMax && before[before.length - 1 - suffix] === after[after.length - 1 - suffix])
    suffix++
  const origins = match(before.slice(prefix, before.length - suffix), after.slice(prefix, after.length - suffix))
  const isInPlace = growth === 0 && origins.every((origin, at) => origin === at)
  return isInPlace ? null : { prefix, suffix, origins, growth }
}

function originAt({ prefix, origins, growth }: Moves, at: number): number {
  if (at < prefix) return at
  if (at >= prefix + origins.length) return at - growth
  const origin = origins[at - prefix]!
  return origin === NEW ? NEW : prefix + origin
}

function piecesOf(moves: Moves, addedAt: (at: number) => unknown): unknown[] {
  const length = moves.prefix + moves.origins.length + moves.suffix
  const pieces: unknown[] = []
  let start = 0
  while (start < length) {
    const origin = originAt(moves, start)
    let count = 1
    while (start + count < length && originAt(moves, start + count) === (origin === NEW ? NEW : origin + count)) count++
    if (origin === NEW) pieces.push(Array.from({ length: count }, (_, n) => addedAt(start + n)))
    else pieces.push(origin, count)
    start += count
  }
  return pieces
}

function splicesBetween<T extends string | Uint8Array>(before: T, after: T): string {
  if (after.length < SPLICED_LENGTH_MIN) return jsonOf(after)
  const splices = alignUnits(before, after).flatMap(({ start, deleteCount, value }) => [start, deleteCount, value])
  return unlessLarger(jsonOf(['s', ...splices]), after)
}

/** Returns the edit, or a replacement if that is clearly shorter. */
function unlessLarger(text: string, after: unknown): string {
  const breakEven = text.length - SLACK_LENGTH
  return breakEven > 0 && sizeOf(after, breakEven) < breakEven ? replacementText(after) : text
}

function jsonOf(value: unknown): string {
  const json = valueToJson(value)
  return typeof json === 'number' ? String(json) : JSON.stringify(json)
}
