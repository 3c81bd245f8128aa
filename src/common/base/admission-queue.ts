import type { ClientId } from './fair-pool.js'

/** A waiting request is shed at least this long before its deadline, so that the rejection arrives in time. */
const REMAINING_MS_MIN = 50
/** How often requests behind the head of a queue are checked for shedding. */
const SWEEP_MS = 20

export interface AdmissionPolicy<Item> {
  monotonicMs(): number
  clientOf(item: Item): ClientId
  /** When the item has waited too long. See {@link shedTime}. */
  shedAtMs(item: Item): number
  mayStart(item: Item): boolean
  start(item: Item): void
  /** Rejects an item that was never started. */
  shed(item: Item): void
}

/**
 * Returns when a waiting request is shed: after half of its timeout. If it could wait until its deadline, an
 * overloaded node would start every request just too late, and do nothing useful.
 */
export function shedTime({ expiresAt, timeoutMs }: { expiresAt: number; timeoutMs: number }): number {
  return expiresAt - Math.max(timeoutMs / 2, REMAINING_MS_MIN)
}

/**
 * Holds requests until their policy lets them start. Each connection has its own FIFO queue, and the queues are served
 * round-robin. The size is bounded by the limits on open requests, which apply before a request gets here.
 */
export class AdmissionQueue<Item> {
  readonly #policy: AdmissionPolicy<Item>
  /** The queues that are not empty, by connection, least recently served first. */
  readonly #queues = new Map<string, Item[]>()
  #sweepAtMs = 0

  constructor(policy: AdmissionPolicy<Item>) {
    this.#policy = policy
  }

  get isEmpty(): boolean {
    return this.#queues.size === 0
  }

  get length(): number {
    let length = 0
    for (const queue of this.#queues.values()) length += queue.length
    return length
  }

  /** Whether `drain` would start something. */
  get isReady(): boolean {
    for (const [first] of this.#queues.values()) if (this.#policy.mayStart(first!)) return true
    return false
  }

  /** Starts the item if it may start and its connection has nothing waiting. Otherwise queues or sheds it. */
  enter(item: Item): void {
    const policy = this.#policy
    const { connection } = policy.clientOf(item)
    const queue = this.#queues.get(connection)
    if (queue === undefined && policy.mayStart(item)) policy.start(item)
    else if (policy.shedAtMs(item) <= policy.monotonicMs()) policy.shed(item)
    else if (queue === undefined) this.#queues.set(connection, [item])
    else queue.push(item)
  }

  /** Sheds what has waited too long, and starts what may start. Call it regularly while the queue is not empty. */
  drain(): void {
    if (this.isEmpty) return
    const policy = this.#policy
    const nowMs = policy.monotonicMs()
    if (nowMs >= this.#sweepAtMs) {
      this.#sweepAtMs = nowMs + SWEEP_MS
      for (const item of this.take((each) => policy.shedAtMs(each) <= nowMs)) policy.shed(item)
    }
    // A queue that is served moves to the end of the map, where this loop meets it again.
    for (const [connection, queue] of this.#queues) {
      if (!policy.mayStart(queue[0]!)) continue
      const item = queue.shift()!
      this.#queues.delete(connection)
      if (queue.length > 0) this.#queues.set(connection, queue)
      policy.start(item)
    }
  }

  /** Removes and returns the waiting items that match. */
  take(matches: (item: Item) => boolean): Item[] {
    const taken: Item[] = []
    for (const [connection, queue] of this.#queues) {
      const remaining: Item[] = []
      for (const item of queue) (matches(item) ? taken : remaining).push(item)
      if (remaining.length === 0) this.#queues.delete(connection)
      else this.#queues.set(connection, remaining)
    }
    return taken
  }
}

/** Predicts the size of a client's next result. The estimate rises at once and falls gradually. */
export function nextSizeEstimate({ estimate, observed }: { estimate: number; observed: number }): number {
  return Math.max(observed, Math.floor(estimate * 0.75))
}
