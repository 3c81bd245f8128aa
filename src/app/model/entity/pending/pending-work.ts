import type { Commit, CommitCause } from '../log/commit.js'
import { MessageQueues } from '../messages/message-queues.js'
import type { PendingMessage, Snapshot } from '../rows.js'
import { fromStoredTimer, type ReadonlyTimerSet, type TimerChange, TimerSet } from './timers.js'

const NO_TIMERS = new TimerSet()
const NO_MESSAGES: ReadonlyMap<string, PendingMessage> = new Map()
const NOBODY: ReadonlySet<string> = new Set()
const NO_QUEUES = new MessageQueues()

/**
 * An entity's unfired timers, undelivered messages and present callers, and the time of its entry in the shard's timer
 * index. A new owner scans that index to find entities with pending work. All of this can be rebuilt from the log
 * without running user code.
 *
 * The index is coarse: its times are rounded down to a period.
 */
export class PendingWork {
  /** The time of the entity's timer index entry, or null if it has none. */
  wakeAt: number | null = null
  /** The size of all undelivered messages. `inlineMessageBytes` leaves out those in overflow rows. */
  messageBytes = 0
  inlineMessageBytes = 0
  // The maps are created lazily: most entities have no pending work, and an empty Map takes 200 bytes.
  #timers: TimerSet | null = null
  #messages: Map<string, PendingMessage> | null = null
  #present: Set<string> | null = null
  #queues: MessageQueues | null = null
  #overflowRows: Map<string, PendingMessage[]> | null = null

  constructor(snapshot?: Pick<Snapshot, 'timers' | 'messages' | 'present' | 'wakeAt'>) {
    if (snapshot === undefined) return
    for (const stored of snapshot.timers) this.#changeTimer({ kind: 'set', timer: fromStoredTimer(stored) })
    for (const message of snapshot.messages) this.#addMessage(message)
    this.wakeAt = snapshot.wakeAt
    if (snapshot.present !== undefined) this.#present = new Set(snapshot.present)
  }

  /** Returns the pending work at the end of a log. */
  static after(tail: { readonly snapshot: Snapshot; readonly commits: readonly Commit[] } | null): PendingWork {
    const pending = new PendingWork(tail?.snapshot)
    for (const commit of tail?.commits ?? []) pending.apply(commit)
    return pending
  }

  /** Whether the entity has no timer, no undelivered message and no present caller. */
  get isEmpty(): boolean {
    return this.timers.size === 0 && this.messages.size === 0 && this.present.size === 0
  }

  get timers(): ReadonlyTimerSet {
    return this.#timers ?? NO_TIMERS
  }

  /** The undelivered messages by id, in the order in which they were sent. */
  get messages(): ReadonlyMap<string, PendingMessage> {
    return this.#messages ?? NO_MESSAGES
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

  /** Returns the pending message that a commit with this cause settles, if there is one. */
  settledBy(cause: CommitCause): PendingMessage | undefined {
    return cause.kind === 'settlement' ? this.#messages?.get(cause.messageId) : undefined
  }

  /**
   * Returns the start of the period in which the earliest work is due, or null if none is pending. The timer index
   * entry must not be later than this.
   */
  requiredWakeAt(periodMs: number): number | null {
    // If the owner and all callers vanish together, the next owner must load the entity to run `onDisconnect`.
    if (this.present.size > 0) return 0
    const firstMessageMs = this.#messages?.values().next().value?.issuedAt ?? Number.POSITIVE_INFINITY
    const firstMs = Math.min(this.timers.firstDueMs, firstMessageMs)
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
  apply({ cause, timers = [], sends = [], wakeAt, deleted }: Commit): void {
    this.#applyCause(cause)
    for (const change of timers) this.#changeTimer(change)
    if (deleted) {
      this.#timers = null
      this.#present = null
    }
    for (const message of sends) this.#addMessage(message)
    if (wakeAt !== undefined) this.wakeAt = wakeAt
  }

  #applyCause(cause: CommitCause): void {
    if (cause.kind === 'timer') this.#changeTimer({ kind: 'cancel', name: cause.name })
    else if (cause.kind === 'settlement') this.#removeMessage(cause.messageId)
    else if (cause.kind === 'connect') this.#present = (this.#present ?? new Set()).add(cause.caller)
    else if (cause.kind === 'disconnect') this.#present?.delete(cause.caller)
    else if (cause.kind === 'presenceCleared') this.#present = null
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

  #changeTimer(change: TimerChange): void {
    this.#timers ??= new TimerSet()
    this.#timers.apply(change)
  }
}

function rowNameOf({ revision, overflowRow }: PendingMessage): string {
  return `${revision}.${overflowRow}`
}
