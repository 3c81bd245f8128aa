/** The in-memory queues that decide which task is dispatched next: by priority, and then in turn by fairness key. */

import { PRIORITIES } from '../../../model/limit/priority.js'
import type { Priority } from '../../../model/limit/types.js'
import { Fifo } from '../../base/fifo.js'

/** Round robin over keys, in order within each (Nagle's fair queuing, RFC 970). */
class FairQueue<T> {
  size = 0
  readonly #queues = new Map<string, Fifo<T>>()
  /** The keys that have items, in the order in which they are served. */
  readonly #rotation = new Fifo<string>()

  push(key: string, item: T): void {
    let queue = this.#queues.get(key)
    if (queue === undefined) {
      queue = new Fifo()
      this.#queues.set(key, queue)
      this.#rotation.push(key)
    }
    queue.push(item)
    this.size++
  }

  shift(): T | undefined {
    const key = this.#rotation.shift()
    if (key === undefined) return undefined
    const queue = this.#queues.get(key)!
    if (queue.size > 1) this.#rotation.push(key)
    else this.#queues.delete(key)
    this.size--
    return queue.shift()
  }

  /** Returns all items, grouped by key. */
  toArray(): T[] {
    return this.#rotation.toArray().flatMap((key) => this.#queues.get(key)!.toArray())
  }
}

/** Strict priority, with a `FairQueue` for each level. */
export class PriorityQueue<T extends { readonly priority: Priority; readonly fairnessKey: string }> {
  size = 0
  readonly #levels = PRIORITIES.map(() => new FairQueue<T>())

  /** The priority of the item that `shift` would return. */
  get nextPriority(): Priority | undefined {
    return PRIORITIES[this.#levels.findIndex(({ size }) => size > 0)]
  }

  push(item: T): void {
    // Priority 1 is served first.
    this.#levels[item.priority - 1]!.push(item.fairnessKey, item)
    this.size++
  }

  shift(): T | undefined {
    const level = this.#levels.find(({ size }) => size > 0)
    if (level !== undefined) this.size--
    return level?.shift()
  }

  toArray(): T[] {
    return this.#levels.flatMap((level) => level.toArray())
  }
}
