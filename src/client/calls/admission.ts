import type { Limits } from '../../common/base/limits.js'

/** What admission control needs to know about a call. */
export interface AdmissionItem {
  readonly bytes: number
  /** The call ended before it was admitted, so it is skipped. */
  readonly isDone: boolean
}

/**
 * Client-side admission control. It limits the number and size of calls in flight, and queues the rest in FIFO order.
 */
export class Admission<T extends AdmissionItem> {
  readonly #limits: Limits
  readonly #start: (call: T) => void
  #requests = 0
  #bytes = 0
  #waiting: T[] = []
  /** The index of the first call in `#waiting` that is still queued. Earlier slots are removed in bulk. */
  #head = 0
  #waitingBytes = 0
  #isDraining = false

  /** `start` is called for each call once it is admitted. */
  constructor(limits: Limits, start: (call: T) => void) {
    this.#limits = limits
    this.#start = start
  }

  get inFlight(): number {
    return this.#requests
  }

  /** Whether any call would be refused, however small it is. */
  get isFull(): boolean {
    const waiting = this.#waiting.length - this.#head
    return waiting > 0 && this.#limits.exceeds('clientRequestsWaitingMax', waiting + 1)
  }

  /** Returns true if the call was admitted, false if it was queued, and null if the queue is full. */
  enter(call: T): boolean | null {
    if (this.#head === this.#waiting.length && this.#fits(call)) {
      this.admit(call)
      return true
    }
    if (this.#limits.exceeds('clientRequestsWaitingMax', this.#waiting.length - this.#head + 1)) return null
    if (this.#limits.exceeds('clientBytesWaitingMax', this.#waitingBytes + call.bytes)) return null
    this.#waiting.push(call)
    this.#waitingBytes += call.bytes
    return false
  }

  /** Releases the capacity of an admitted call that has ended, and admits queued calls. */
  leave(call: T): void {
    this.#requests--
    this.#bytes -= call.bytes
    this.#drain()
  }

  /** Counts an additional part of an admitted get that spans several requests. Such a part never waits. */
  adopt(call: T): void {
    this.#requests++
    this.#bytes += call.bytes
  }

  #drain(): void {
    // `start` may end a call synchronously, which calls `leave`. Without this guard the recursion could be thousands
    // deep.
    if (this.#isDraining) return
    this.#isDraining = true
    while (this.#head < this.#waiting.length) {
      const call = this.#waiting[this.#head]!
      if (!call.isDone && !this.#fits(call)) break
      this.#head++
      this.#waitingBytes -= call.bytes
      if (!call.isDone) this.admit(call)
    }
    this.#isDraining = false
    if (this.#head > 1_024 && this.#head * 2 > this.#waiting.length) {
      this.#waiting = this.#waiting.slice(this.#head)
      this.#head = 0
    }
  }

  /** Admits a call regardless of the limits and the queue. */
  admit(call: T): void {
    this.#requests++
    this.#bytes += call.bytes
    this.#start(call)
  }

  /** A call is always admitted if no other is in flight, however large it is. */
  #fits(call: T): boolean {
    if (this.#requests === 0) return true
    if (this.#limits.exceeds('clientRequestsInFlightMax', this.#requests + 1)) return false
    return !this.#limits.exceeds('clientBytesInFlightMax', this.#bytes + call.bytes)
  }
}
