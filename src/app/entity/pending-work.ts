import type { Commit, PendingMessage, Snapshot } from './rows.js'

const NONE: ReadonlyMap<string, never> = new Map<string, never>()

/**
 * An entity's unfired timers and undelivered messages, and the time of its entry in the shard's timer index. A new
 * owner scans that index to find entities with pending work. All of this can be rebuilt from the log without running
 * user code.
 */
export class PendingWork {
  /** The time of the entity's timer index entry, or null if it has none. */
  wakeAt: number | null = null
  // The maps are created lazily: most entities have no pending work, and an empty Map takes 200 bytes.
  #timers: Map<string, number> | null = null
  #messages: Map<string, PendingMessage> | null = null

  constructor(snapshot?: Snapshot) {
    if (snapshot === undefined) return
    this.apply({ timers: [...snapshot.timers], sends: [...snapshot.messages], wakeAt: snapshot.wakeAt })
  }

  /** The due time of each timer, by name. */
  get timers(): ReadonlyMap<string, number> {
    return this.#timers ?? NONE
  }

  /** The undelivered messages by id, in the order in which they were sent. */
  get messages(): ReadonlyMap<string, PendingMessage> {
    return this.#messages ?? NONE
  }

  /** The earliest due time, or Infinity if no timer is set. */
  get firstTimerMs(): number {
    return this.#timers === null ? Number.POSITIVE_INFINITY : Math.min(...this.#timers.values())
  }

  /**
   * Returns the start of the period in which the earliest work is due, or null if none is pending. The timer index
   * entry must not be later than this.
   */
  requiredWakeAt(periodMs: number): number | null {
    const firstMessageMs = this.#messages?.values().next().value?.issuedAt ?? Number.POSITIVE_INFINITY
    const firstMs = Math.min(this.firstTimerMs, firstMessageMs)
    return Number.isFinite(firstMs) ? firstMs - (firstMs % periodMs) : null
  }

  /**
   * Returns the time from which the timer index entry needs updating: Infinity if it is correct, and 0 if it is missing
   * or too late. An entry that is too early is harmless and stays until its period ends, so a timer that every call
   * postpones costs only one index write per period.
   */
  timerIndexUpdateAtMs(periodMs: number): number {
    const needed = this.requiredWakeAt(periodMs)
    if (needed === this.wakeAt) return Number.POSITIVE_INFINITY
    return this.wakeAt === null || (needed !== null && needed < this.wakeAt) ? 0 : this.wakeAt + periodMs
  }

  /** Applies the changes that a commit records. */
  apply({ fired, settled, timers = [], sends = [], wakeAt }: Partial<Commit>): void {
    if (fired !== undefined) this.#timers?.delete(fired)
    if (settled !== undefined) this.#messages?.delete(settled)
    for (const [name, dueMs] of timers) {
      this.#timers ??= new Map()
      if (dueMs === null) this.#timers.delete(name)
      else this.#timers.set(name, dueMs)
    }
    for (const message of sends) {
      this.#messages ??= new Map()
      this.#messages.set(message.id, message)
    }
    if (wakeAt !== undefined) this.wakeAt = wakeAt
  }
}
