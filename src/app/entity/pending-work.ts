import type { Commit, PendingMessage, Snapshot } from './rows.js'

const NONE: ReadonlyMap<string, never> = new Map<string, never>()

/** The timers and messages of an entity, and its wake row. They follow from its rows alone, without its definition. */
export class PendingWork {
  wakeAt: number | null = null
  // Most entities owe nothing, and an empty Map takes 200 bytes.
  #timers: Map<string, number> | null = null
  #messages: Map<string, PendingMessage> | null = null

  constructor(snapshot?: Snapshot) {
    if (snapshot === undefined) return
    this.apply({ timers: [...snapshot.timers], sends: [...snapshot.messages], wakeAt: snapshot.wakeAt })
  }

  /** Due times by name. */
  get timers(): ReadonlyMap<string, number> {
    return this.#timers ?? NONE
  }

  /** By id, in the order in which they were sent. */
  get messages(): ReadonlyMap<string, PendingMessage> {
    return this.#messages ?? NONE
  }

  /** Infinity if there is no timer. */
  get firstTimerMs(): number {
    return this.#timers === null ? Number.POSITIVE_INFINITY : Math.min(...this.#timers.values())
  }

  /** The latest time that the wake row may have; null if nothing is owed. */
  requiredWakeAt(periodMs: number): number | null {
    const firstMessageMs = this.#messages?.values().next().value?.issuedAt ?? Number.POSITIVE_INFINITY
    const firstMs = Math.min(this.firstTimerMs, firstMessageMs)
    return Number.isFinite(firstMs) ? firstMs - (firstMs % periodMs) : null
  }

  /**
   * From when on the wake row has to be moved; Infinity: it is right. A row that is too early stays until its period is
   * over, so a timer that is pushed back with every call costs one write per period.
   */
  timerIndexUpdateAtMs(periodMs: number): number {
    const needed = this.requiredWakeAt(periodMs)
    if (needed === this.wakeAt) return Number.POSITIVE_INFINITY
    return this.wakeAt === null || (needed !== null && needed < this.wakeAt) ? 0 : this.wakeAt + periodMs
  }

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
