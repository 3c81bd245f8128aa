/**
 * Runs a reducer on proxies of an entity's state, and validates what it has changed.
 *
 * Each container that the reducer reaches gets a *node*: its proxy handler, which records the keys that were used. A
 * *leaf* is a date or a byte array, which is mutable but cannot have a proxy. An *alias* is one object in two places of
 * the state, which is an error because a snapshot would restore two objects.
 */

import { copyBytes } from '../../../../client/data/buffers.js'
import { expectStorablePart, formatPath, isDate, isMap, isSet } from '../../../../client/data/encodable.js'
import { isBytes } from '../../../../common/base/bytes.js'
import { DeltaBuilder, type ReducerTrace, UNCHANGED } from '../delta/builder.js'
import { valueAt } from '../delta/undo-log.js'
import { appLimits } from '../limits.js'
import { describeInvalidValue, isInvalidValue } from '../values/invalid-values.js'
import { cloneValue, encode, encodeIfFits } from '../values/values.js'
import { expectUntouchedFacade } from './collection-facade.js'
import { type Contents, hasContents, restoreContents } from './contents.js'
import { type DraftAccess, DraftArray } from './draft-array.js'
import { DraftNode } from './draft-node.js'
import { copyOfLeaf, isLeaf } from './read-only.js'
import { addRecord, changedConstantError, findRecord } from './shared-objects.js'
import { isObject, type StateNode, stateError, targetOf } from './state-proxy.js'

/** Below the codec's limit, because snapshots and replies add levels around the state. */
const DEPTH_MAX = 100
/** The maximum encoding overhead of one value, not counting its text, bytes or children. */
const PART_BYTES_MAX = 16

/** The accumulated cost of reducers. */
export interface ReducerCost {
  /** An upper bound on the growth of the encoded state. */
  addedBytes: number
  /**
   * The work that a load will need to apply their deltas. Reads do not count, because a load does not run the reducers.
   */
  operations: number
}

/**
 * Runs a reducer, and ensures that the state is afterwards exactly what a snapshot would restore: a tree of storable
 * values that shares no object with anything else. The time this takes depends on what the reducer accesses, not on the
 * size of the state. See decision 0052.
 *
 * @param onInvalidValue - Called with its description if the reducer has stored NaN or an invalid date. It may throw.
 * @returns The encoded delta from the old state to the new one, or null if the reducer has changed nothing.
 * @throws If the reducer throws or breaks a rule. The state must then be discarded.
 */
export function reduce(
  state: object,
  cost: ReducerCost,
  reducer: (draft: object) => void,
  onInvalidValue?: (problem: string) => void,
): Uint8Array | null {
  const draft = new Draft()
  try {
    reducer(draft.wrap(state, 0))
    draft.finish(state)
    cost.addedBytes += draft.addedBytes
    if (draft.invalidValue !== null) onInvalidValue?.(draft.invalidValue)
  } finally {
    draft.close()
  }
  const delta = new DeltaBuilder(draft, cost).between(state, state)
  if (delta === UNCHANGED) return null
  // A delta that exceeds a row is never stored or applied: its commit gets a snapshot, and copies of the state are made
  // anew. So any other value of that size can stand in for it.
  return encodeIfFits(delta, appLimits.rowBytesMax) ?? encode(new Uint8Array(appLimits.rowBytesMax))
}

/** A date or byte array of the state that a reducer has read: where it was, and a copy from that moment. */
interface OwnLeaf {
  readonly node: StateNode
  readonly key: unknown
  /**
   * How often the array's items had been moved, for example by `shift`, when the leaf was read. If `movesOf(node)` has
   * risen since, the leaf may no longer be at `key`.
   */
  readonly moves: number
  readonly original: Date | Uint8Array
}

/**
 * Tracks one call of a reducer, which changes the state in place through proxies.
 *
 * An *external* object is one that the reducer stores but that was not part of the state before. It may be newly
 * created, or a module-level constant that all entities share, and we cannot tell which. While the reducer runs, the
 * state refers to the object itself, as in plain JavaScript. Then `finish` replaces it with a copy, and `close` undoes
 * the reducer's changes to the original.
 */
class Draft implements DraftAccess, ReducerTrace {
  operations = 0
  addedBytes = 0
  facades: object[] | null = null
  /** Describes the first NaN or invalid date that the reducer has stored. */
  invalidValue: string | null = null
  readonly #nodes = new Map<object, DraftNode>()
  readonly #external = new Map<object, Contents>()
  /** The state's own dates and byte arrays that the reducer has read. They have no proxy, but are not external. */
  #ownLeaves: Map<object, OwnLeaf> | null = null
  #isClosed = false
  #hasChangedConstant = false
  /** The objects without a node that `finish` has visited, and its current position. */
  readonly #visited = new Set<object>()
  readonly #path: string[] = ['state']

  wrap(target: object, depth: number): object {
    if (this.#external.size > 0 && this.#external.has(target)) return target
    let node = this.#nodes.get(target)
    if (node === undefined) {
      node = Array.isArray(target) ? new DraftArray(this, target, depth) : new DraftNode(this, target, depth)
      this.#nodes.set(target, node)
    }
    return node.proxy
  }

  read(node: StateNode, property: unknown, value: object): object {
    if (this.#external.size > 0 && this.#external.has(value)) return value
    const key = keyIn(node, property)
    node.usedKeys ??= new Map()
    if (!node.usedKeys.has(key)) node.usedKeys.set(key, false)
    if (isLeaf(value)) {
      this.#ownLeaves ??= new Map()
      if (!this.#ownLeaves.has(value))
        this.#ownLeaves.set(value, { node, key, moves: movesOf(node), original: copyOfLeaf(value) })
      // A date that is changed in place may need a longer encoding.
      this.addedBytes += PART_BYTES_MAX
      return value
    }
    return this.wrap(value, node.depth + 1)
  }

  write(node: StateNode, key: unknown, value?: unknown): unknown {
    if (this.#isClosed) throw stateError('the state was changed after its reducer returned; keep no reference to it')
    node.usedKeys ??= new Map()
    node.usedKeys.set(keyIn(node, key), true)
    return isObject(value) ? this.#admit(value) : value
  }

  usageOf(container: object): DraftNode | undefined {
    return this.#nodes.get(container)
  }

  originalOf(leaf: Date | Uint8Array): Date | Uint8Array {
    return this.#ownLeaves?.get(leaf)?.original ?? leaf
  }

  /** Validates what the reducer has changed, and replaces external objects with copies. */
  finish(state: object): void {
    this.facades?.forEach(expectUntouchedFacade)
    this.#visit(state)
    if (this.#ownLeaves !== null) this.#checkOwnDates(this.#ownLeaves)
    if (this.#hasChangedConstant) throw changedConstantError('it stored')
  }

  close(): void {
    this.#isClosed = true
    for (const [object, contents] of this.#external)
      if (!hasContents(object, contents)) restoreContents(object, contents)
  }

  /**
   * Unwraps an object that the reducer stores. If it is external, records its contents so that `close` can restore
   * them.
   */
  #admit(value: object): object {
    const target = targetOf(value)
    if (target !== undefined) {
      if (this.#nodes.get(target)?.proxy === value) return target
      throw stateError('it stored a part of a state that was kept from another handler; pass the data in the event')
    }
    if (this.#nodes.has(value) || this.#external.has(value) || this.#ownLeaves?.has(value)) return value
    const record = findRecord(value)
    if (record !== undefined && !hasContents(value, record.contents)) {
      if (!record.isRestorable) throw changedConstantError('it stored')
      // Fail only in `finish`, so that `close` restores all the constants that the reducer has changed.
      this.#hasChangedConstant = true
    }
    const contents = record?.contents ?? addRecord(value, null)
    this.#external.set(value, contents)
    if (Array.isArray(contents)) for (const inner of contents) if (isObject(inner)) this.#admit(inner)
    return value
  }

  /** Validates the value at `#path`, and returns what to store there: a copy if it is external, otherwise itself. */
  #visit(value: unknown): unknown {
    if (!isObject(value)) {
      this.addedBytes += PART_BYTES_MAX + (typeof value === 'string' ? 3 * value.length : 0)
      if (typeof value !== 'number') expectStorablePart(value, this.#path)
      else this.#noteIfInvalid(value)
      return value
    }
    const object = this.#admit(value)
    if (this.#ownLeaves?.has(object)) return this.#placeOwnLeaf(object as Date | Uint8Array)
    const node = this.#nodes.get(object)
    if (node?.isVisited ?? this.#visited.has(object)) {
      const advice = 'after a restart they would be two objects. Store an id, or a copy from cloneValue()'
      throw stateError(`the object at ${formatPath(this.#path)} is also in another place of the state; ${advice}`)
    }
    if (node === undefined) return this.#copy(object)
    node.isVisited = true
    if (node instanceof DraftArray) this.#visitScanned(node)
    this.#visitUsedKeys(node)
    // The object is now deeper than where the reducer first read it.
    if (this.#path.length > node.depth + 1) this.#expectDepth(object, this.#path.length)
    return object
  }

  /**
   * Returns what to store for a leaf of the state that was found under a written key. After `s.b = s.a`, one date would
   * be in two places, so `s.b` gets a copy.
   *
   * If the reducer has also overwritten `s.a`, the date has only moved. Its first new place then keeps the object
   * itself, so that the delta can describe a move. Any further place gets a copy.
   */
  #placeOwnLeaf(leaf: Date | Uint8Array): object {
    const { node, key, moves } = this.#ownLeaves!.get(leaf)!
    const hasLeftKey = moves !== movesOf(node) || node.usedKeys!.get(key) === true
    const hasMoved = hasLeftKey && !this.#visited.has(leaf)
    this.#visited.add(leaf)
    return hasMoved ? leaf : this.#copy(leaf)
  }

  /**
   * Handles the items that a method such as `find` has passed over. Usually the reducer has read only primitives from
   * them, as in `list.find((item) => item.id === id)`. Such an item cannot have changed. It is only marked as visited,
   * so that an alias of it elsewhere is still detected. Any other item becomes a used key, and is validated.
   */
  #visitScanned(array: DraftArray): void {
    const { target, scanned } = array
    if (scanned === null) return
    array.usedKeys ??= new Map()
    for (let at = scanned.start; at < scanned.end; at++) {
      const node = this.#nodes.get(target[at] as object)
      if (node === undefined || array.usedKeys.has(at)) continue
      if (!this.#maybeSkip(node)) array.usedKeys.set(at, false)
    }
  }

  /** Marks a container as visited if the reducer has read only primitives from it, and has not moved it. */
  #maybeSkip(node: DraftNode): boolean {
    const hasScanned = node instanceof DraftArray && node.scanned !== null
    if (node.isVisited || node.usedKeys !== null || hasScanned) return false
    node.isVisited = true
    return true
  }

  /** Visits only the keys that the reducer has used. It cannot have changed or aliased values that it never read. */
  #visitUsedKeys({ target, usedKeys, minLength }: StateNode): void {
    if (usedKeys === null) return
    const properties = target as Record<string, unknown>
    const isCollection = target instanceof Map || target instanceof Set
    const length = Array.isArray(target) ? target.length : 0
    // An array with holes cannot be stored. `expectStorablePart` throws the error for it.
    for (let at = minLength; at < length; at++) if (!(at in target)) expectStorablePart(target, this.#path)
    for (const [key, isWritten] of usedKeys) {
      const node = isWritten ? undefined : this.#nodes.get(valueAt(target, key) as object)
      if (node !== undefined && this.#maybeSkip(node)) continue
      if (!(isCollection ? target.has(key) : Object.hasOwn(target, key as string))) {
        // An index within the array is missing, which is a hole too.
        if (length > 0 && Number(key) < length) expectStorablePart(target, this.#path)
        continue
      }
      if (isObject(key)) expectStorablePart(target, this.#path)
      if (isWritten) this.#visit(key)
      // A leaf that was only read stays where it is.
      else if (this.#ownLeaves?.has(valueAt(target, key) as object)) continue
      if (target instanceof Map) target.set(key, this.#visitChild(key, target.get(key)))
      else if (!isCollection) properties[key as string] = this.#visitChild(key, properties[key as string])
    }
  }

  #visitChild(key: unknown, value: unknown): unknown {
    this.#path.push(String(key))
    const kept = this.#visit(value)
    this.#path.pop()
    return kept
  }

  #copy(object: object): object {
    if (this.#path.length > DEPTH_MAX) throw this.#tooDeep()
    expectStorablePart(object, this.#path)
    this.addedBytes += PART_BYTES_MAX
    if (isDate(object)) {
      this.#noteIfInvalid(object)
      return cloneValue(object)
    }
    if (isBytes(object)) {
      this.addedBytes += object.length
      return copyBytes(object)
    }
    this.#visited.add(object)
    if (Array.isArray(object)) return Array.from(object, (item, at) => this.#visitChild(at, item))
    if (isSet(object)) return new Set(Array.from(object, (member) => this.#visit(member)))
    if (isMap(object))
      return new Map(Array.from(object, ([key, item]) => [this.#visit(key), this.#visitChild(key, item)]))
    const copy: Record<string, unknown> = {}
    for (const [key, item] of Object.entries(object)) copy[this.#visit(key) as string] = this.#visitChild(key, item)
    return copy
  }

  #noteIfInvalid(value: number | Date): void {
    if (Number.isNaN(Number(value))) this.invalidValue ??= describeInvalidValue(this.#path.join('.'), value)
  }

  /** A date has no proxy, so a call such as `setDate(NaN)` shows only in a comparison with its copy. */
  #checkOwnDates(leaves: ReadonlyMap<object, OwnLeaf>): void {
    for (const [leaf, { key, original }] of leaves) {
      const hasBecomeInvalid = isInvalidValue(leaf) && !isInvalidValue(original)
      if (hasBecomeInvalid) this.invalidValue ??= describeInvalidValue(`the field ${String(key)}`, leaf)
    }
  }

  /** Checks the nesting limit for a subtree that the reducer has moved deeper into the state. */
  #expectDepth(value: unknown, depth: number): void {
    if (!isObject(value) || isLeaf(value)) return
    if (depth > DEPTH_MAX) throw this.#tooDeep()
    for (const inner of value instanceof Map ? value.values() : Object.values(value))
      this.#expectDepth(inner, depth + 1)
  }

  #tooDeep(): Error {
    return stateError(`the state would be nested over ${DEPTH_MAX} deep, at ${formatPath(this.#path)}; use a flat list`)
  }
}

/** A proxy gets the indexes of an array as strings. */
function keyIn(node: StateNode, property: unknown): unknown {
  return node instanceof DraftArray && typeof property === 'string' && property !== 'length'
    ? Number(property)
    : property
}

function movesOf(node: StateNode): number {
  return node instanceof DraftArray ? node.moves : 0
}
