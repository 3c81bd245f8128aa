import { BoundedMap } from '../../../../common/base/bounded.js'
import type { RangeId } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { type Random, randomBelow } from '../../../../common/base/ports.js'
import type { ReplyError } from '../../../../common/protocol/requests.js'
import { failure } from '../../base/replies.js'

/** Ticks after which an unanswered request is repeated. */
const REPEAT_TICKS = 25
/** The number of outstanding requests whose replies are still accepted. */
const UNANSWERED_MAX = 64

/** A split that is waiting for a range id. Either `use` or `reject` is called, exactly once. */
export interface IdWaiter {
  use(id: RangeId): void
  reject(error: ReplyError): void
  /** In milliseconds of the monotonic clock. */
  readonly expiresAt: number
}

/**
 * Gets new range ids from the meta range's counter. It keeps none in reserve, because a range with an old id would look
 * older than it is to a node that has replaced its disk since (see `SkippedSplits`).
 */
export class RangeIdAllocator {
  #waiting: IdWaiter[] = []
  /** Starts at a random number, so that answers to requests from before a restart are not accepted. */
  #request: number
  /** Unanswered requests, and who was waiting when each was sent. A repeated answer finds no entry. */
  readonly #unanswered = new BoundedMap<number, ReadonlySet<IdWaiter>>(UNANSWERED_MAX)
  #ticksUntilRepeat = 0
  readonly #limits: Limits
  readonly #requestIds: (request: number, count: number) => void

  constructor(random: Random, limits: Limits, requestIds: (request: number, count: number) => void) {
    this.#limits = limits
    this.#request = randomBelow(random, 2 ** 32) * 2 ** 16
    this.#requestIds = requestIds
  }

  get isWaiting(): boolean {
    return this.#waiting.length > 0
  }

  /** Passes an id to the waiter when one arrives. Returns false if too many splits are already waiting. */
  take(waiter: IdWaiter): boolean {
    if (this.#limits.exceeds('splitsWaitingMax', this.#waiting.length + 1)) return false
    this.#waiting.push(waiter)
    if (this.#waiting.length === 1) this.#send()
    return true
  }

  #send(): void {
    this.#ticksUntilRepeat = REPEAT_TICKS
    this.#request++
    this.#unanswered.set(this.#request, new Set(this.#waiting))
    this.#requestIds(this.#request, this.#waiting.length)
  }

  /**
   * Handles a reply that grants ids from `first` on. It serves only those who were waiting when its request was sent,
   * so no id is older than its split. A refusal (null) is ignored, because the request may have gone to several nodes,
   * and the meta range's leader may yet grant it.
   */
  onAllocated(request: number, first: number | null): void {
    const requesters = this.#unanswered.get(request)
    if (first === null || requesters === undefined) return
    this.#unanswered.delete(request)
    const served = this.#waiting.filter((waiter) => requesters.has(waiter))
    this.#waiting = this.#waiting.filter((waiter) => !requesters.has(waiter))
    if (this.isWaiting) this.#send()
    for (const [index, waiter] of served.entries()) waiter.use((first + index) as RangeId)
  }

  rejectAll(error: ReplyError): void {
    for (const waiter of this.#waiting.splice(0)) waiter.reject(error)
  }

  tick(monotonicMs: number): void {
    const expired = this.#waiting.filter(({ expiresAt }) => expiresAt <= monotonicMs)
    if (expired.length > 0) {
      this.#waiting = this.#waiting.filter(({ expiresAt }) => expiresAt > monotonicMs)
      const error = failure('DEADLINE_EXCEEDED', 'the deadline passed while the split waited for a range id')
      for (const waiter of expired) waiter.reject(error)
    }
    if (this.#waiting.length === 0) return
    this.#ticksUntilRepeat--
    if (this.#ticksUntilRepeat <= 0) this.#send()
  }
}
