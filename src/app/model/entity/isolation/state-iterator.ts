/** What a `StateIterator` gets from its source once there are no more values. */
export const END = Symbol('the end of the iteration')

/**
 * An iterator over a part of a state. A generator would be slower, and a `break` would end it, whereas the iterators of
 * arrays and maps can continue afterwards.
 */
export class StateIterator extends Iterator<unknown> {
  #source: (() => unknown) | null

  constructor(source: () => unknown) {
    super()
    this.#source = source
  }

  next(): IteratorResult<unknown, undefined> {
    const value = this.#source === null ? END : this.#source()
    if (value !== END) return { value, done: false }
    this.#source = null
    return { value: undefined, done: true }
  }
}
