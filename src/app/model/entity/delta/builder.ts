/**
 * Derives the delta of a reducer that has changed a state in place. A delta has one of these forms (see format.ts):
 * - Anything other than an array is simply the new value. `replacementBy` wraps a new value that may be an array.
 * - `[edit, key, delta, key, delta, …]` changes some keys of a container.
 * - `[rearrange, start, length, pieces, …edits]` rebuilds a span of an array from old and new items.
 * - `[splice, start, end, inserted]` replaces a part of a string or of bytes.
 *
 * The old state no longer exists, so its values come from the `UndoLog` of each container that the reducer wrote to.
 */
import { isBuffer } from '../../../../client/data/buffers.js'
import { bytesEqual } from '../../../../common/base/bytes.js'
import { type DeltaCost, DeltaTag, type Edits, moveCost, REMOVAL, replacementBy, spliceCost } from './format.js'
import { piecesOf, spliceOf } from './sequences.js'
import { hasKey, type UndoLog, valueAt } from './undo-log.js'

export const UNCHANGED = Symbol('unchanged')

/** A shorter string or byte array is stored whole, because a splice would save little. */
const SPLICE_LENGTH_MIN = 32

/** How a reducer has used one container of the state. */
export interface ContainerUsage {
  /**
   * The keys of this map are the container's keys under which the reducer may have changed something, however deep. The
   * builder does not use the map's values. Null if there is no such key.
   */
  readonly usedKeys: ReadonlyMap<unknown, unknown> | null
  /** Null if the reducer has not written to the container itself. */
  readonly undoLog: UndoLog | null
}

/** What is known about a reducer that has returned. */
export interface ReducerTrace {
  /** Returns undefined for a container that the reducer has not reached. */
  usageOf(container: object): ContainerUsage | undefined
  /** Returns a date or bytes as they were before the reducer, which may have changed them in place. */
  originalOf(leaf: Date | Uint8Array): Date | Uint8Array
}

/**
 * Visits only what the reducer has used or stored. A container that was replaced is compared with its successor, so
 * `s.list = [...s.list, item]` gives as small a delta as `s.list.push(item)`. An object that moves to another container
 * is stored again.
 */
export class DeltaBuilder {
  readonly #trace: ReducerTrace
  readonly #cost: DeltaCost

  /** Adds to `cost` what a load will pay to apply the delta. */
  constructor(trace: ReducerTrace, cost: DeltaCost) {
    this.#trace = trace
    this.#cost = cost
  }

  /**
   * Returns the delta from what `before` was when the reducer started to what `after` is now, or `UNCHANGED`. The delta
   * refers to objects of the state, so it must be encoded before the next reducer runs.
   */
  between(before: unknown, after: unknown): unknown {
    if (typeof before !== 'object' || typeof after !== 'object' || before === null || after === null) {
      if (Object.is(before, after)) return UNCHANGED
      const isLongText = typeof before === 'string' && typeof after === 'string' && after.length >= SPLICE_LENGTH_MIN
      return isLongText ? this.#spliced(before, after) : replacementBy(after)
    }
    if (before instanceof Date || before instanceof Uint8Array)
      return this.#leafDelta(this.#trace.originalOf(before), after)
    const usage = this.#trace.usageOf(before)
    if (before === after) return usage?.usedKeys ? this.#changedInPlace(after, usage) : UNCHANGED
    const undoLog = usage?.undoLog ?? null
    if (Array.isArray(before) && Array.isArray(after)) {
      const items = originalItems(before, undoLog, { start: 0, end: undoLog?.length ?? before.length })
      return this.#rearrangeDelta(items, after, { start: 0, length: after.length }, [])
    }
    // `#diffByKeys` reads the old keys and values from `before` itself, so the reducer must not have written to it.
    // Arrays have no such restriction, because `originalItems` recovers their old items from the undo log.
    const isComparable = undoLog === null && Object.getPrototypeOf(before) === Object.getPrototypeOf(after)
    return isComparable ? this.#diffByKeys(before, after) : replacementBy(after)
  }

  #changedInPlace(container: object, { usedKeys, undoLog }: ContainerUsage): unknown {
    // The old entries of a cleared map or set are unknown, so it is stored whole. It is not an array, and so needs no
    // `replacementBy`.
    if (undoLog?.wasCleared) return container
    if (undoLog?.itemsBeforeMove)
      return this.#arrayAfterMoves(undoLog.itemsBeforeMove, container as unknown[], usedKeys)
    if (Array.isArray(container)) return this.#arrayChangedInPlace(container, { usedKeys, undoLog })
    const edits: Edits = []
    for (const key of usedKeys?.keys() ?? []) {
      if (!undoLog?.originals.has(key)) this.#addInnerEdit(edits, key, valueAt(container, key))
    }
    for (const [key, { existed, value, wasRemoved }] of undoLog?.originals ?? []) {
      // A key that was removed and added again gets both edits, so that a load moves it to the end too.
      if (existed && wasRemoved) edits.push(key, REMOVAL)
      if (!hasKey(container, key)) continue
      if (existed && !wasRemoved) this.#addEdit(edits, key, value, valueAt(container, key))
      else edits.push(key, replacementBy(valueAt(container, key)))
    }
    return editDelta(edits)
  }

  #arrayChangedInPlace(array: readonly unknown[], { usedKeys, undoLog }: ContainerUsage): unknown {
    const written = [...(undoLog?.originals.keys() ?? [])] as number[]
    written.sort((a, b) => a - b)
    const oldLength = undoLog?.length ?? array.length
    const start = written[0] ?? 0
    const end = (written.at(-1) ?? -1) + 1
    // A loop that moves items, or `copyWithin`, overwrites a span with its own items. So if over half of the span
    // `[start, end)` was written, look for moved items instead of storing each write.
    const mayHaveMoved = written.length > 1 && start < oldLength && 2 * written.length > end - start
    const edits: Edits = []
    for (const key of usedKeys?.keys() ?? []) {
      const at = Number(key)
      // Skip an index that the code below deals with: either in the rearranged span, or as a single write.
      const isCovered = mayHaveMoved ? at >= start && at < end : undoLog?.originals.has(at)
      if (!isCovered) this.#addInnerEdit(edits, at, array[at])
    }
    if (mayHaveMoved) {
      const before = originalItems(array, undoLog, { start, end: Math.min(end, oldLength) })
      return this.#rearrangeDelta(before, array.slice(start, end), { start, length: array.length }, edits)
    }
    for (const at of written) {
      if (at >= array.length) break
      if (at < oldLength) this.#addEdit(edits, at, undoLog!.originals.get(at)!.value, array[at])
      else edits.push(at, replacementBy(array[at]))
    }
    if (array.length < oldLength) edits.push('length', array.length)
    return editDelta(edits)
  }

  /** Compares an array with its items before a method such as `shift` or `sort` moved them. */
  #arrayAfterMoves(
    before: readonly unknown[],
    array: readonly unknown[],
    usedKeys: ContainerUsage['usedKeys'],
  ): unknown {
    const { length } = array
    const isInPlace = (at: number) => at < before.length && Object.is(before[at], array[at])
    let start = 0
    while (start < length && isInPlace(start)) start++
    let end = length
    while (end > start && isInPlace(end - 1)) end--
    const edits: Edits = []
    for (const key of usedKeys?.keys() ?? []) {
      if (typeof key === 'number' && (key < start || key >= end)) this.#addInnerEdit(edits, key, array[key])
    }
    if (start === end && length === before.length) return editDelta(edits)
    // Only the span `[start, end)` is rebuilt, but its items may come from any old position from `start` on.
    return this.#rearrangeDelta(before.slice(start), array.slice(start, end), { start, length }, edits)
  }

  /**
   * Returns the delta that overwrites a span of an array with the items `after`. Where it can, the delta copies old
   * items instead of storing them again.
   *
   * Both `before` and `after` are slices that begin at the index `start`, so `before[0]` is the old `array[start]`.
   * `length` is the new length of the whole array. `edits` has the changes outside the span.
   *
   * For example, if `[a, b, c, d]` becomes `[a, c, d]`, then `start` is 1, `before` is `[b, c, d]`, `after` is `[c,
   * d]`, and `length` is 3.
   */
  #rearrangeDelta(
    before: unknown[],
    after: unknown[],
    { start, length }: { start: number; length: number },
    edits: Edits,
  ) {
    const pieces = piecesOf(before, after, start)
    // `pieces` mixes arrays of new items with pairs of numbers. A pair is an index in the whole old array, and the
    // number of items to copy from there. `copies` keeps only the numbers: `[from, count, from, count, …]`.
    const copies = pieces.filter((piece) => typeof piece === 'number')
    // Nothing of the old array is left.
    if (copies.length === 0 && after.length === length) return replacementBy(after)
    // The reducer may also have changed something inside a copied item. Edits apply first, so they use old indexes.
    for (let pair = 0; pair < copies.length; pair += 2) {
      const from = copies[pair]!
      const count = copies[pair + 1]!
      for (let at = from; at < from + count; at++) this.#addInnerEdit(edits, at, before[at - start])
    }
    this.#cost.operations += moveCost(after.length)
    return [DeltaTag.rearrange, start, length, pieces, ...edits]
  }

  /**
   * Compares an object, map or set with another that has replaced it. The new one is stored whole if half of the old
   * keys are gone. It is also stored whole if the keys have another order, because edits can only append keys. `after`
   * is never an array here, so it is its own delta, without `replacementBy`.
   */
  #diffByKeys(before: object, after: object): unknown {
    const oldKeys = keysOf(before)
    const newKeys = keysOf(after)
    const kept = oldKeys.filter((key) => hasKey(after, key))
    const keepsMostKeys = 2 * kept.length > oldKeys.length
    const keepsOrder = kept.every((key, at) => Object.is(key, newKeys[at]))
    if (!keepsMostKeys || !keepsOrder) return after
    const edits: Edits = []
    for (const key of oldKeys) {
      if (hasKey(after, key)) this.#addEdit(edits, key, valueAt(before, key), valueAt(after, key))
      else edits.push(key, REMOVAL)
    }
    for (const key of newKeys.slice(kept.length)) edits.push(key, replacementBy(valueAt(after, key)))
    return editDelta(edits)
  }

  /**
   * Compares a date or bytes with their successor. A new date or new bytes are not an array, and so are their own
   * delta.
   */
  #leafDelta(before: Date | Uint8Array, after: object): unknown {
    if (before === after) return UNCHANGED
    if (before instanceof Date && after instanceof Date) return Object.is(+before, +after) ? UNCHANGED : after
    if (!(before instanceof Uint8Array && after instanceof Uint8Array)) return replacementBy(after)
    if (isBuffer(before) !== isBuffer(after)) return after
    if (bytesEqual(before, after)) return UNCHANGED
    return after.length >= SPLICE_LENGTH_MIN ? this.#spliced(before, after) : after
  }

  #spliced<T extends string | Uint8Array>(before: T, after: T): unknown {
    this.#cost.operations += spliceCost(before, after.length)
    return spliceOf(before, after)
  }

  #addEdit(edits: Edits, key: unknown, before: unknown, after: unknown): void {
    const delta = this.between(before, after)
    if (delta !== UNCHANGED) edits.push(key, delta)
  }

  /** Adds the changes inside a value that is still the same object. */
  #addInnerEdit(edits: Edits, key: unknown, value: unknown): void {
    this.#addEdit(edits, key, value, value)
  }
}

function editDelta(edits: Edits): unknown {
  return edits.length === 0 ? UNCHANGED : [DeltaTag.edit, ...edits]
}

/** Returns a span of an array as it was before the reducer. */
function originalItems(array: readonly unknown[], undoLog: UndoLog | null, span: { start: number; end: number }) {
  if (undoLog?.itemsBeforeMove) return undoLog.itemsBeforeMove.slice(span.start, span.end)
  const items: unknown[] = []
  for (let at = span.start; at < span.end; at++) {
    const original = undoLog?.originals.get(at)
    items.push(original === undefined ? array[at] : original.value)
  }
  return items
}

function keysOf(container: object): unknown[] {
  return container instanceof Map || container instanceof Set ? [...container.keys()] : Object.keys(container)
}
