/** A set in a sorted array. An item's key must not change while it is a member. */
export class SortedSet<T> {
  readonly items: T[] = []
  readonly #compare: (a: T, b: T) => number

  constructor(compare: (a: T, b: T) => number) {
    this.#compare = compare
  }

  add(item: T): void {
    const position = this.#positionOf(item)
    if (position === this.items.length) this.items.push(item)
    else if (this.items[position] !== item) this.items.splice(position, 0, item)
  }

  delete(item: T): void {
    const position = this.#positionOf(item)
    if (this.items[position] !== item) return
    if (position === this.items.length - 1) this.items.pop()
    else this.items.splice(position, 1)
  }

  pop(): T | undefined {
    return this.items.pop()
  }

  #positionOf(item: T): number {
    let low = 0
    let high = this.items.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#compare(this.items[middle] as T, item) < 0) low = middle + 1
      else high = middle
    }
    return low
  }
}
