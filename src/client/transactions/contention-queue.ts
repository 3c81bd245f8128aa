import type { Key } from '../../common/base/ids.js'
import type { Clock } from '../../common/base/ports.js'

const HOLD_MS_DEFAULT = 1_000

/** Waiting ends before the deadline, because a commit that the deadline cuts off has an unknown outcome. */
const WAIT_FRACTION = 0.9

/** A place in a `ContentionQueue`. */
export interface Ticket {
  /** Null if no key was taken. Resolves to true at this ticket's turn, or to false if it times out or leaves first. */
  readonly wait: Promise<boolean> | null
  leave(): void
}

interface Member {
  readonly keys: readonly Key[]
  /** If this member keeps others waiting for so long, it may be stuck, and the next one starts beside it. */
  readonly holdMs: number
  settle: ((isAdmitted: boolean) => void) | null
}

interface KeyQueue {
  holder: Member
  readonly waiters: Set<Member>
  cancelTimer: (() => void) | null
}

/**
 * Makes one client's work on a busy key take turns (decision 0067). The key's range would serialize it anyway, but a
 * burst that waits there fills the range's lock queue and the client's admission limit, and aborts itself.
 *
 * This is only scheduling. A member waits for one key and holds none meanwhile, so it can neither deadlock nor starve.
 */
export class ContentionQueue {
  readonly #clock: Clock
  readonly #queues = new Map<Key, KeyQueue>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Waits for the first of the keys that is taken, if any, and then also takes those that are free. */
  enter(keys: readonly Key[], remainingMs: number, holdMs = HOLD_MS_DEFAULT): Ticket {
    const busy = keys.find((key) => this.#queues.has(key))
    const member: Member = { keys, holdMs, settle: null }
    const leave = () => this.#leave(member)
    if (busy === undefined) {
      this.#admit(member)
      return { wait: null, leave }
    }
    const queue = this.#queues.get(busy)!
    queue.waiters.add(member)
    this.#limitHold(busy, queue)
    const cancelTimeout = this.#clock.setTimer(Math.max(0, remainingMs * WAIT_FRACTION), leave)
    const wait = new Promise<boolean>((resolve) => {
      member.settle = (isAdmitted) => {
        cancelTimeout()
        resolve(isAdmitted)
      }
    })
    return { wait, leave }
  }

  #admit(member: Member): void {
    for (const key of member.keys) {
      if (!this.#queues.has(key)) this.#queues.set(key, { holder: member, waiters: new Set(), cancelTimer: null })
    }
    member.settle?.(true)
  }

  #leave(member: Member): void {
    member.settle?.(false)
    for (const key of member.keys) {
      const queue = this.#queues.get(key)
      if (queue?.holder === member) this.#passOn(key, queue)
      else queue?.waiters.delete(member)
    }
  }

  #passOn(key: Key, queue: KeyQueue): void {
    queue.cancelTimer?.()
    queue.cancelTimer = null
    const [next] = queue.waiters
    if (next === undefined) return void this.#queues.delete(key)
    queue.waiters.delete(next)
    queue.holder = next
    if (queue.waiters.size > 0) this.#limitHold(key, queue)
    this.#admit(next)
  }

  #limitHold(key: Key, queue: KeyQueue): void {
    queue.cancelTimer ??= this.#clock.setTimer(queue.holder.holdMs, () => this.#passOn(key, queue))
  }
}
