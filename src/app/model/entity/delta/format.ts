/**
 * Commits store deltas, so that loading an entity runs no reducer (decision 0078). Unlike a JSON Patch, a delta can
 * reach into maps and sets, move the items of an array, and replace a part of a text. So a small change gives a small
 * delta. This file is part of the stored format.
 */
import { allocateLike } from '../../../../client/data/buffers.js'
import { isBytes } from '../../../../common/base/bytes.js'
import { countUpTo, isCount } from '../../../../common/base/checks.js'

/** The tags of the deltas that are arrays. Any other delta is simply the new value. */
export const DeltaTag = { array: 0, edit: 1, rearrange: 2, splice: 3 } as const

/** Pairs of a key and the delta of its value, to be applied in order. An empty array as the delta removes the key. */
export type Edits = unknown[]

/**
 * Describes the new items of an array. Two numbers, an index and a count, copy old items. An array holds new ones. For
 * example, `[1, 2, ['x']]` turns `['a', 'b', 'c']` into `['b', 'c', 'x']`.
 */
export type Pieces = (number | unknown[])[]

export type TaggedDelta =
  /** The new value, if that is an array. */
  | [typeof DeltaTag.array, unknown[]]
  /** Changes some keys of an object, array, map or set. The `length` of an array is a key too. */
  | [typeof DeltaTag.edit, ...Edits]
  /** Applies the edits to an array, overwrites its items from `start` on, and gives it a new length. */
  | [tag: typeof DeltaTag.rearrange, start: number, length: number, pieces: Pieces, ...edits: Edits]
  /** Replaces the span `[start, end)` of a string or of bytes. */
  | [tag: typeof DeltaTag.splice, start: number, end: number, inserted: string | Uint8Array]

/** The delta that removes a key. See `Edits`. */
export const REMOVAL: readonly never[] = []

/** Copying this many characters or bytes takes about as long as one operation of a reducer. */
const COPIED_PER_OPERATION = 256
/** The same for moving the items of an array. */
const MOVED_PER_OPERATION = 16

/** Far more than the items of any array that fits into a snapshot. */
const ITEMS_MAX = 2 ** 22

/** Counts the work of applying deltas. A delta of a few bytes can move a whole array, or copy a whole text. */
export interface DeltaCost {
  operations: number
  /** For deltas that may be forged. Applying them fails before it takes more operations than this. */
  readonly operationsMax?: number
}

/** Returns the number of operations that a splice from `before` to a value of the given length takes to apply. */
export function spliceCost(before: string | Uint8Array, length: number): number {
  const isInPlace = typeof before !== 'string' && before.length === length
  return isInPlace ? 0 : Math.floor(length / COPIED_PER_OPERATION)
}

/** Returns the number of operations that it takes to rearrange this many items. */
export function moveCost(count: number): number {
  return Math.floor(count / MOVED_PER_OPERATION)
}

/** Returns the delta that replaces any value with this one. */
export function replacementBy(value: unknown): unknown {
  return Array.isArray(value) ? [DeltaTag.array, value] : value
}

/**
 * Applies a delta, and returns the new value. Containers and bytes are changed in place. Objects in the delta become a
 * part of the value without being copied, so the same decoded delta must not be applied twice.
 *
 * An app can forge deltas, and the console and the CLI apply them. So a delta must not reach a prototype, for example.
 */
export function applyDelta(value: unknown, delta: unknown, cost: DeltaCost): unknown {
  if (!Array.isArray(delta)) return delta
  const tagged = delta as TaggedDelta
  switch (tagged[0]) {
    case DeltaTag.array:
      return tagged[1]
    case DeltaTag.edit:
      applyEdits(value as object, tagged.slice(1), cost)
      return value
    case DeltaTag.rearrange: {
      const [, start, length, pieces, ...edits] = tagged
      const array = value
      if (!Array.isArray(array) || !isPosition(start) || !isPosition(length)) throw malformed()
      applyEdits(array, edits, cost)
      const items = itemsOf(pieces, array)
      const growth = Math.max(length, start + items.length) - array.length
      charge(cost, moveCost(Math.max(items.length, growth)))
      for (let at = 0; at < items.length; at++) array[start + at] = items[at]
      array.length = length
      return array
    }
    case DeltaTag.splice: {
      const [, start, end, inserted] = tagged
      const old = value as string | Uint8Array
      if (!isSequence(old) || !isSequence(inserted) || !isCount(start) || !isCount(end) || start > end)
        throw malformed()
      if (end > old.length) throw malformed()
      charge(cost, spliceCost(old, old.length - (end - start) + inserted.length))
      if (typeof old === 'string') return old.slice(0, start) + inserted + old.slice(end)
      return spliceBytes(old, { start, end }, inserted as Uint8Array)
    }
    default:
      throw new Error(`its log has a delta of the unknown kind ${delta[0]}`)
  }
}

function applyEdits(container: object, edits: Edits, cost: DeltaCost): void {
  for (let at = 0; at < edits.length; at += 2) {
    const key = edits[at]
    const delta = edits[at + 1]
    const isRemoval = Array.isArray(delta) && delta.length === 0
    if (container instanceof Set) {
      if (isRemoval) container.delete(key)
      else container.add(key)
    } else if (container instanceof Map) {
      if (isRemoval) container.delete(key)
      else container.set(key, applyDelta(container.get(key), delta, cost))
    } else {
      if ((typeof key !== 'string' && typeof key !== 'number') || key === '__proto__') throw malformed()
      const properties = container as Record<string, unknown>
      // An inherited property, such as `constructor`, leads to objects that the whole process shares.
      const old = Object.hasOwn(properties, key) ? properties[key] : undefined
      if (isRemoval) delete properties[key]
      else setProperty(properties, key, applyDelta(old, delta, cost), cost)
    }
  }
  if (Array.isArray(container) && container.length > ITEMS_MAX) throw malformed()
}

function setProperty(container: Record<string, unknown>, key: string | number, value: unknown, cost: DeltaCost): void {
  if (Array.isArray(container)) {
    // A high index or length makes the array allocate all the items before it.
    const growth = Number(key === 'length' ? value : key) - container.length
    if (growth > 0) charge(cost, moveCost(growth))
  }
  container[key] = value
}

function charge(cost: DeltaCost, operations: number): void {
  cost.operations += operations
  if (cost.operationsMax !== undefined && cost.operations > cost.operationsMax) throw malformed()
}

const isPosition = countUpTo(ITEMS_MAX)

function isSequence(value: unknown): boolean {
  return typeof value === 'string' || isBytes(value)
}

function malformed(): Error {
  return new Error('its log has a malformed delta')
}

function itemsOf(pieces: Pieces, old: readonly unknown[]): unknown[] {
  const items: unknown[] = []
  for (let at = 0; at < pieces.length; at++) {
    const piece = pieces[at]!
    if (typeof piece === 'number') {
      at++
      const end = piece + (pieces[at] as number)
      if (!isCount(piece) || !(end <= old.length) || items.length > ITEMS_MAX) throw malformed()
      for (let from = piece; from < end; from++) items.push(old[from])
    } else for (const item of piece) items.push(item)
  }
  return items
}

function spliceBytes(old: Uint8Array, { start, end }: { start: number; end: number }, inserted: Uint8Array) {
  if (inserted.length === end - start) {
    old.set(inserted, start)
    return old
  }
  const bytes = allocateLike(old, start + inserted.length + old.length - end)
  bytes.set(old.subarray(0, start))
  bytes.set(inserted, start)
  bytes.set(old.subarray(end), start + inserted.length)
  return bytes
}
