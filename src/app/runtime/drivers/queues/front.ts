import type { QueueEntry, Standing } from '../../../model/entity/shard/queue-index.js'

/** What a shard's owner knows of one queue: the run that has the turn, and the first of those that wait. */
export class QueueFront {
  readonly key: string
  /** No run waits with a lower arrival. A read begins here, so that it skips the tombstones of earlier turns. */
  floor = 0
  /** Whether a read or a load for this queue is under way, or a retry is due later. */
  isBusy = false
  failedTurns = 0
  #holder: string | null = null
  /** The arrival of each waiter, by run id, in ascending order. */
  readonly #waiters = new Map<string, number>()
  /** Whether the index may have waiters behind `#waiters`. */
  #hasMore = false
  /** Until the queue has been read: the runs whose place has changed meanwhile, and their new place, if any. */
  #changes: Map<string, Standing | undefined> | null
  readonly #waitersMax: number

  constructor(key: string, { isEmpty, waitersMax }: { isEmpty: boolean; waitersMax: number }) {
    this.key = key
    this.#changes = isEmpty ? null : new Map()
    this.#waitersMax = waitersMax
  }

  /** The number of runs that are known to be in the queue. */
  get size(): number {
    return this.#waiters.size + (this.#holder === null ? 0 : 1)
  }

  get isEmpty(): boolean {
    return this.size === 0 && !this.mustRead
  }

  /** Whether only the index can tell whose turn it is. */
  get mustRead(): boolean {
    return this.#changes !== null
  }

  /** Whether a run has the turn, or none waits for it. */
  get isSettled(): boolean {
    return this.#holder !== null || this.isEmpty
  }

  get firstWaiter(): string | undefined {
    return this.#waiters.keys().next().value
  }

  /** Records a run's new place, or that it has left the queue. */
  set(id: string, standing: Standing | undefined): void {
    if (this.#changes !== null) {
      // A run that joins again must come last in the map.
      this.#changes.delete(id)
      this.#changes.set(id, standing)
      return
    }
    if (standing?.hasTurn) this.floor = this.#waiters.get(id) ?? this.floor
    this.#waiters.delete(id)
    if (this.#holder === id) this.#holder = null
    if (standing !== undefined) this.#add(id, standing)
    this.#maybeAskForMore()
  }

  /** Takes the first entries of the index. The read must have begun after `mustRead` became true. */
  install(entries: readonly QueueEntry[], { hasMore }: { hasMore: boolean }): void {
    const changes = this.#changes!
    this.#changes = null
    this.#hasMore = false
    for (const entry of entries) if (!changes.has(entry.id)) this.#add(entry.id, entry)
    this.#hasMore ||= hasMore
    // The runs that have joined during the read come after all that it has missed.
    for (const [id, standing] of changes) if (standing !== undefined) this.#add(id, standing)
    this.#maybeAskForMore()
  }

  #add(id: string, { hasTurn, order }: Standing): void {
    if (hasTurn) this.#holder = id
    else if (this.#hasMore || this.#waiters.size >= this.#waitersMax) this.#hasMore = true
    else this.#waiters.set(id, order)
  }

  #maybeAskForMore(): void {
    if (this.size === 0 && this.#hasMore) this.#changes = new Map()
  }
}
