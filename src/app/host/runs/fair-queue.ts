/**
 * A FIFO queue with amortized constant-time operations, which neither `shift` on a long array nor taking a Set's first
 * item offers.
 */
class Line<T> {
  #front: T[] = []
  #back: T[] = []

  get size(): number {
    return this.#front.length + this.#back.length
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

/** Round robin over keys, in order within each (Nagle's fair queuing, RFC 970). */
export class FairQueue<T> {
  size = 0
  readonly #lines = new Map<string, Line<T>>()
  readonly #turns = new Line<string>()

  push(key: string, item: T): void {
    let line = this.#lines.get(key)
    if (line === undefined) {
      line = new Line()
      this.#lines.set(key, line)
      this.#turns.push(key)
    }
    line.push(item)
    this.size++
  }

  shift(): T | undefined {
    const key = this.#turns.shift()
    if (key === undefined) return undefined
    const line = this.#lines.get(key)!
    if (line.size > 1) this.#turns.push(key)
    else this.#lines.delete(key)
    this.size--
    return line.shift()
  }

  /** Returns all items, grouped by key. */
  toArray(): T[] {
    return this.#turns.toArray().flatMap((key) => this.#lines.get(key)!.toArray())
  }
}
