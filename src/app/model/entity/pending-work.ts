import { MessageQueues } from './message-queues.js'
import type { Commit, PendingMessage, Snapshot } from './rows.js'

const NONE: ReadonlyMap<string, never> = new Map<string, never>()
const NOBODY: ReadonlySet<string> = new Set()
const NO_QUEUES = new MessageQueues()

/**
 * An entity's unfired timers, undelivered messages and present callers, and the time of its entry in the shard's timer index. A new
 * owner scans that index to find entities with pending work. All of this can be rebuilt from the log without running
 * user code.
 */
export class PendingWork {
  /** The time of the entity's timer index entry, or null if it has none. */
  wakeAt: number | null = null
  /** The size of all undelivered messages. `inlineMessageBytes` leaves out those in overflow rows. */
  messageBytes = 0
  inlineMessageBytes = 0
  // The maps are created lazily: most entities have no pending work, and an empty Map takes 200 bytes.
  #timers: Map<string, number> | null = null
  #messages: Map<string, PendingMessage> | null = null
  #present: Set<string> | null = null
  #queues: MessageQueues | null = null
  #overflowRows: Map<string, PendingMessage[]> | null = null
  /** Caches `firstTimerMs`, because an entity can have thousands of timers. Null if it must be computed again. */
  #firstTimerMs: number | null = null

  constructor(snapshot?: Snapshot) {
    if (snapshot === undefined) return
    this.apply({ timers: [...snapshot.timers], sends: [...snapshot.messages], wakeAt: snapshot.wakeAt })
    if (snapshot.present !== undefined) this.#present = new Set(snapshot.present)
  }

  /** Returns the pending work at the end of a log. */
  static after(tail: { readonly snapshot: Snapshot; readonly commits: readonly Commit[] } | null): PendingWork {
    const pending = new PendingWork(tail?.snapshot)
    for (const commit of tail?.commits ?? []) pending.apply(commit)
    return pending
  }

  /** The due time of each timer, by name. */
  get timers(): ReadonlyMap<string, number> {
    return this.#timers ?? NONE
  }

  /** The undelivered messages by id, in the order in which they were sent. */
  get messages(): ReadonlyMap<string, PendingMessage> {
    return this.#messages ?? NONE
  }

  /** The callers who are present, in the order in which they connected. For each, an `onDisconnect` is pending. */
  get present(): ReadonlySet<string> {
    return this.#present ?? NOBODY
  }

  /** The same messages by receiver. */
  get queues(): Omit<MessageQueues, 'add' | 'remove'> {
    return this.#queues ?? NO_QUEUES
  }

  /** Returns the undelivered messages in the overflow row that holds or held `message`. */
  messagesInRowOf(message: PendingMessage): readonly PendingMessage[] {
    return this.#overflowRows?.get(rowNameOf(message)) ?? []
  }

  /** The earliest due time, or Infinity if no timer is set. */
  get firstTimerMs(): number {
    if (this.#timers === null) return Number.POSITIVE_INFINITY
    if (this.#firstTimerMs !== null) return this.#firstTimerMs
    let firstMs = Number.POSITIVE_INFINITY
    for (const dueMs of this.#timers.values()) if (dueMs < firstMs) firstMs = dueMs
    this.#firstTimerMs = firstMs
    return firstMs
  }

  /**
   * Returns the start of the period in which the earliest work is due, or null if none is pending. The timer index
   * entry must not be later than this.
   */
  requiredWakeAt(periodMs: number): number | null {
    // If the owner and all callers vanish together, the next owner must load the entity to run `onDisconnect`.
    if (this.present.size > 0) return 0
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
  apply(commit: Partial<Commit>): void {
    const { fired, settled, timers = [], sends = [], wakeAt, deleted } = commit
    this.#applyPresence(commit)
    if (fired !== undefined) this.#setTimer(fired, null)
    if (settled !== undefined) this.#removeMessage(settled)
    for (const [name, dueMs] of timers) this.#setTimer(name, dueMs)
    if (deleted) {
      this.#timers = null
      this.#firstTimerMs = null
    }
    for (const message of sends) this.#addMessage(message)
    if (wakeAt !== undefined) this.wakeAt = wakeAt
  }

  #applyPresence({ connected, disconnected, presenceCleared, deleted }: Partial<Commit>): void {
    if (connected !== undefined) this.#present = (this.#present ?? new Set()).add(connected)
    if (disconnected !== undefined) this.#present?.delete(disconnected)
    if (presenceCleared || deleted) this.#present = null
  }

  #addMessage(message: PendingMessage): void {
    this.#messages ??= new Map()
    this.#messages.set(message.id, message)
    this.#queues ??= new MessageQueues()
    this.#queues.add(message)
    this.messageBytes += message.bytes
    if (message.overflowRow === undefined) this.inlineMessageBytes += message.bytes
    else {
      this.#overflowRows ??= new Map()
      this.#overflowRows.set(rowNameOf(message), [...this.messagesInRowOf(message), message])
    }
  }

  #removeMessage(id: string): void {
    const message = this.#messages?.get(id)
    if (message === undefined) return
    this.#messages!.delete(id)
    this.#queues!.remove(message)
    this.messageBytes -= message.bytes
    if (message.overflowRow === undefined) this.inlineMessageBytes -= message.bytes
    else {
      const remaining = this.messagesInRowOf(message).filter((each) => each !== message)
      if (remaining.length === 0) this.#overflowRows!.delete(rowNameOf(message))
      else this.#overflowRows!.set(rowNameOf(message), remaining)
    }
  }

  #setTimer(name: string, dueMs: number | null): void {
    this.#timers ??= new Map()
    if (this.#timers.get(name) === this.#firstTimerMs) this.#firstTimerMs = null
    if (dueMs === null) return void this.#timers.delete(name)
    this.#timers.set(name, dueMs)
    if (this.#firstTimerMs !== null) this.#firstTimerMs = Math.min(this.#firstTimerMs, dueMs)
  }
}

function rowNameOf({ revision, overflowRow }: PendingMessage): string {
  return `${revision}.${overflowRow}`
}
