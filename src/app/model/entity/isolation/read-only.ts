import { copyBytes } from '../../../../client/data/buffers.js'
import { isEqualValue } from '../values/equality.js'
import { cloneValue } from '../values/values.js'
import { expectUntouchedFacade } from './collection-facade.js'
import { isObject, type StateAccess, StateNode, stateError } from './state-proxy.js'

/** Whether a part of a state is a date or bytes. These are mutable, but do not work behind a proxy. */
export function isLeaf(value: object): value is Date | Uint8Array {
  return value instanceof Date || value instanceof Uint8Array
}

export function copyOfLeaf(leaf: Date | Uint8Array): Date | Uint8Array {
  return leaf instanceof Date ? cloneValue(leaf) : copyBytes(leaf)
}

/**
 * Gives handlers and views read-only access to an entity's state. A write throws, because no event would record it in
 * the log. Containers are wrapped in proxies. Dates and bytes are copied instead, and `finish` checks the copies.
 */
export class ReadOnlyAccess implements StateAccess {
  operations = 0
  facades: object[] | null = null
  readonly #proxies = new Map<object, object>()
  #leafCopies: Map<object, object> | null = null
  /** Every copy of a date or bytes that was handed out, with its value at that time. */
  readonly #handedOut: { readonly copy: object; readonly original: object }[] = []

  wrap(value: unknown): unknown {
    if (!isObject(value)) return value
    if (isLeaf(value)) return this.#copyOf(value)
    let proxy = this.#proxies.get(value)
    if (proxy === undefined) {
      proxy = new StateNode(this, value, 0).proxy
      this.#proxies.set(value, proxy)
    }
    return proxy
  }

  /** Must be called after a reducer has run, because it may have changed a date or bytes in place. */
  refresh(): void {
    this.#leafCopies = null
  }

  /** Throws if the code has changed its copy of a date or bytes, since that change would be dropped. Call it last. */
  finish(): void {
    this.facades?.forEach(expectUntouchedFacade)
    if (this.#handedOut.every(({ copy, original }) => isEqualValue(original, copy))) return
    throw stateError(
      'it tried to change a date or bytes in the state: only reducers may change it. Emit an event, or work on a copy',
    )
  }

  read(_node: StateNode, _key: unknown, value: object): object {
    return this.wrap(value) as object
  }

  write(_node: StateNode, key: unknown): never {
    const place = key === undefined ? '' : ` at the key ${String(key)}`
    throw stateError(
      `it tried to change the state${place}: only reducers may change it. Emit an event, or work on a copy`,
    )
  }

  #copyOf(leaf: Date | Uint8Array): object {
    this.#leafCopies ??= new Map()
    let copy = this.#leafCopies.get(leaf)
    if (copy === undefined) {
      copy = copyOfLeaf(leaf)
      this.#leafCopies.set(leaf, copy)
      this.#handedOut.push({ copy, original: copyOfLeaf(leaf) })
    }
    return copy
  }
}
