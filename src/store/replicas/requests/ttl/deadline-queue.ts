import type { Key } from '../../../../common/base/ids.js'
import type { KeyVersion } from '../../../kv/types.js'

/** Estimated memory of a deadline besides its key. */
const DEADLINE_BYTES = 128

interface Deadline extends KeyVersion {
  readonly dueMs: number
  /** The position in the heap. */
  index: number
}

/**
 * The earliest TTL deadlines of a range, at most one per key. It is a binary min-heap with an index by key, so that
 * renewing a key replaces its deadline.
 */
export class DeadlineQueue {
  /** Deadlines from this time on are not kept. */
  horizonMs = Number.POSITIVE_INFINITY
  readonly #heap: Deadline[] = []
  readonly #byKey = new Map<Key, Deadline>()
  #bytes = 0

  get bytes(): number {
    return this.#bytes
  }

  /** Sets the deadline of a record's key, or clears it. Does nothing if a newer record of the key is queued. */
  set({ key, version }: KeyVersion, dueMs: number | undefined): void {
    const queued = this.#byKey.get(key)
    if (queued !== undefined) {
      if (queued.version > version) return
      this.#remove(queued)
    }
    if (dueMs === undefined || dueMs >= this.horizonMs) return
    const deadline = { key, version, dueMs, index: this.#heap.length }
    this.#byKey.set(key, deadline)
    this.#bytes += key.length + DEADLINE_BYTES
    this.#heap.push(deadline)
    this.#sift(deadline)
  }

  hasDue(nowMs: number): boolean {
    return this.#heap.length > 0 && this.#heap[0]!.dueMs <= nowMs
  }

  /** Removes and returns the records that are due, earliest first. */
  takeDue({ nowMs, limit }: { nowMs: number; limit: number }): KeyVersion[] {
    const due: KeyVersion[] = []
    while (due.length < limit && this.hasDue(nowMs)) {
      due.push(this.#heap[0]!)
      this.#remove(this.#heap[0]!)
    }
    return due
  }

  /** Drops at least the later half of a queue that is not empty, and lowers the horizon accordingly. */
  halve(): void {
    const medianMs = new Float64Array(this.#heap.map(({ dueMs }) => dueMs)).sort()[this.#heap.length >> 1]!
    this.horizonMs = Math.min(this.horizonMs, medianMs)
    for (const deadline of this.#heap.filter(({ dueMs }) => dueMs >= medianMs)) this.#remove(deadline)
  }

  #remove(deadline: Deadline): void {
    this.#byKey.delete(deadline.key)
    this.#bytes -= deadline.key.length + DEADLINE_BYTES
    const last = this.#heap.at(-1)!
    this.#swap(deadline, last)
    this.#heap.pop()
    if (last !== deadline) this.#sift(last)
  }

  /** Moves a deadline up or down to its place. */
  #sift(deadline: Deadline): void {
    const heap = this.#heap
    while (deadline.index > 0) {
      const parent = heap[(deadline.index - 1) >> 1]!
      if (parent.dueMs <= deadline.dueMs) break
      this.#swap(deadline, parent)
    }
    for (let left = 2 * deadline.index + 1; left < heap.length; left = 2 * deadline.index + 1) {
      const isRightEarlier = left + 1 < heap.length && heap[left + 1]!.dueMs < heap[left]!.dueMs
      const child = heap[isRightEarlier ? left + 1 : left]!
      if (child.dueMs >= deadline.dueMs) break
      this.#swap(deadline, child)
    }
  }

  #swap(a: Deadline, b: Deadline): void {
    const { index } = a
    a.index = b.index
    b.index = index
    this.#heap[a.index] = a
    this.#heap[b.index] = b
  }
}
