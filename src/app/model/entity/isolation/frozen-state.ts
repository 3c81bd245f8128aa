import { copyBytes } from '../../../../client/data/buffers.js'
import { applyDelta, DeltaTag } from '../delta/format.js'
import { valueAt } from '../delta/undo-log.js'
import { decode } from '../values/values.js'
import { protectPrototypes } from './built-ins.js'
import { freeze, isWriteError, lend } from './freeze.js'
import { isObject, stateError } from './state-proxy.js'

/** The copy is dropped once this many deltas, or bytes of them, have queued up without any view reading it. */
const UNREAD_MAX = { deltas: 256, bytes: 256 * 1024 }

/**
 * A frozen copy of an entity's state, which views read without proxies. Each reducer yields a delta. Deltas are queued,
 * and applied to the copy when a view next reads it. That replaces only the containers on their paths, so successive
 * values of a view share their unchanged parts, which a diff skips.
 */
export class FrozenState {
  /** The state that reducers change in place. */
  readonly #source: unknown
  /** Undefined until it is read. */
  #value: unknown
  #deltas: Uint8Array[] = []
  #deltaBytes = 0

  constructor(source: unknown) {
    this.#source = source
  }

  get hasCopy(): boolean {
    return this.#value !== undefined
  }

  /** Must be called for every change of the source. */
  onChanged(delta: Uint8Array): void {
    if (!this.hasCopy) return
    this.#deltas.push(delta.slice())
    this.#deltaBytes += delta.length
    if (this.#deltas.length > UNREAD_MAX.deltas || this.#deltaBytes > UNREAD_MAX.bytes) this.#setValue(undefined)
  }

  /** Runs a view on the copy. Its value is frozen too, and shares its unchanged parts with `previous`. */
  evaluate(view: (state: unknown) => unknown, previous?: unknown): unknown {
    // `freeze` returns a frozen copy, and leaves the source writable.
    if (!this.hasCopy) this.#setValue(freeze(this.#source))
    else if (this.#deltas.length > 0) this.#applyDeltas()
    try {
      // freeze(view => Bytes cannot be frozen. `lend` copies any that the state has, so that the view cannot change
      // ours.
      return protectPrototypes(() => freeze(view(lend(this.#value)), previous, 'its value'))
    } catch (error) {
      if (!isWriteError(error)) throw error
      throw stateError(`it tried to change the state (${error.message}): only reducers may change it. Work on a copy`)
    }
  }

  #applyDeltas(): void {
    let value = this.#value
    for (const bytes of this.#deltas) {
      const delta = decode(bytes)
      value = applyDelta(thaw(value, delta), delta, { operations: 0 })
    }
    // With the old copy as its second argument, `freeze` reuses the unchanged parts instead of copying them again.
    this.#setValue(freeze(value, this.#value))
  }

  #setValue(value: unknown): void {
    this.#value = value
    this.#deltas = []
    this.#deltaBytes = 0
  }
}

/** Replaces the parts that a delta will change in place with writable copies. */
function thaw(value: unknown, delta: unknown): unknown {
  // A delta that is not an array is a new value, an empty one removes a key, and the tag `array` marks a new array.
  const changesInPlace = Array.isArray(delta) && delta.length > 0 && delta[0] !== DeltaTag.array
  if (!changesInPlace || !isObject(value)) return value
  if (value instanceof Uint8Array) return copyBytes(value)
  const copy = Object.isFrozen(value) ? shallowCopy(value) : value
  // Both `[edit, …edits]` and `[rearrange, start, length, pieces, …edits]` end with pairs of a key and its delta.
  const edits = delta.slice(delta[0] === DeltaTag.edit ? 1 : 4)
  for (let at = 0; at < edits.length; at += 2) {
    const key = edits[at]
    const old = valueAt(copy, key)
    const part = thaw(old, edits[at + 1])
    if (Object.is(part, old)) continue
    if (copy instanceof Map) copy.set(key, part)
    else Reflect.set(copy, key, part)
  }
  return copy
}

function shallowCopy(value: object): object {
  if (value instanceof Map) return new Map(value)
  if (value instanceof Set) return new Set(value)
  return Array.isArray(value) ? [...value] : { ...value }
}
