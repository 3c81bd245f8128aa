import { cloneValue } from '../values.js'
import { isObject, type StateAccess, StateNode, stateError } from './state-proxy.js'

/** Whether a part of a state is a date or bytes. These are mutable, but do not work behind a proxy. */
export function isLeaf(value: object): value is Date | Uint8Array {
  return value instanceof Date || value instanceof Uint8Array
}

/**
 * Gives handlers and views read-only access to a state. A write throws, because no event would record it in the log.
 */
export class ReadOnlyAccess implements StateAccess {
  operations = 0
  readonly #proxies = new Map<object, object>()
  #leafCopies: Map<object, object> | null = null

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
    if (!this.#leafCopies.has(leaf)) this.#leafCopies.set(leaf, cloneValue(leaf))
    return this.#leafCopies.get(leaf)!
  }
}
