/**
 * A FIFO queue made of two stacks, with amortized constant-time operations. Neither `shift` on a long array nor taking
 * a Set's first item offers that. `#front` has the oldest items in reverse order, and `#back` the newest in order.
 */
export class Fifo<T> {
  #front: T[] = []
  #back: T[] = []

  get size(): number {
    return this.#front.length + this.#back.length
  }

  get first(): T | undefined {
    return this.#front.at(-1) ?? this.#back[0]
  }

  push(item: T): void {
    this.#back.push(item)
  }

  shift(): T | undefined {
    if (this.#front.length === 0) [this.#front, this.#back] = [this.#back.reverse(), this.#front]
    return this.#front.pop()
  }

  toArray(): T[] {
    return [...this.#front.toReversed(), ...this.#back]
  }
}
