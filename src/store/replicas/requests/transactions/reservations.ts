import type { Span } from '../../../../common/base/descriptor.js'
import { mergeSpans } from '../../../../common/base/span.js'
import { bytesOfSpans, comparePriorities, type Priority } from '../../../../common/protocol/transactions.js'
import { anyOverlap } from '../../../kv/transactions/footprint.js'

/** How long a reservation lasts, and how long a write waits for all reservations together. */
export const RESERVATION_MS = 1_000
/** Reservations beyond these bounds are not made. */
const RESERVATIONS_MAX = 256
const RESERVATION_BYTES_MAX = 64 * 1024

interface Reservation {
  readonly priority: Priority
  readonly spans: readonly Span[]
  readonly untilMs: number
}

/**
 * The keys of one range that transactions have reserved after repeated conflicts (decision 0068). They exist only in the
 * leader's memory. A commit is validated in any case, so losing a reservation costs only a retry.
 */
export class Reservations {
  #all: readonly Reservation[] = []

  get isEmpty(): boolean {
    return this.#all.length === 0
  }

  /** Whether an older transaction has reserved any of the keys. A plain write has no priority, and yields to all. */
  blocks(spans: readonly Span[], priority: Priority | null): boolean {
    return this.#all.some(
      (each) => (priority === null || comparePriorities(each.priority, priority) < 0) && anyOverlap(each.spans, spans),
    )
  }

  /** Further reads of the same attempt add keys, but no time. */
  add(priority: Priority, added: readonly Span[], nowMs: number): void {
    const own = this.#all.find((each) => comparePriorities(each.priority, priority) === 0)
    const extended = own?.priority.attempt === priority.attempt ? own : undefined
    const spans = mergeSpans([...(extended?.spans ?? []), ...added])
    const others = this.#all.filter((each) => each !== own)
    if (others.length >= RESERVATIONS_MAX || bytesOfSpans(spans) > RESERVATION_BYTES_MAX) return
    this.#all = [...others, { priority, spans, untilMs: extended?.untilMs ?? nowMs + RESERVATION_MS }]
  }

  /** A delayed release leaves the reservation of a later attempt alone. */
  release(by: Priority): void {
    this.#all = this.#all.filter(
      ({ priority }) => comparePriorities(priority, by) !== 0 || priority.attempt > by.attempt,
    )
  }

  expire(nowMs: number): void {
    this.#all = this.#all.filter(({ untilMs }) => nowMs < untilMs)
  }
}
