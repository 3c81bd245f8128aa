import type { Span } from '../../../../common/base/descriptor.js'
import { mergeSpans } from '../../../../common/base/span.js'
import { RESERVATION_MS, RESERVATION_MS_MAX } from '../../../../common/protocol/release.js'
import {
  bytesOfSpans,
  comparePriorities,
  type Priority,
  type TransactionRead,
} from '../../../../common/protocol/transactions.js'
import { anyOverlap } from '../../../kv/transactions/footprint.js'

/** Reservations beyond this number are not made. */
const RESERVATIONS_MAX = 256
/** A larger reservation is widened to a few spans. */
const RESERVATION_BYTES_MAX = 64 * 1024
const WIDENED_SPANS = 8

interface Reservation {
  readonly priority: Priority
  readonly spans: readonly Span[]
  /** Those of `spans` that the transaction's user may write. */
  readonly writable: readonly Span[]
  /** These two are on the monotonic clock. */
  readonly sinceMs: number
  readonly untilMs: number
}

/**
 * The keys of one range that transactions have reserved after repeated conflicts (decision 0067). They exist only in the
 * leader's memory. A commit is validated in any case, so losing a reservation costs only a retry.
 */
export class Reservations {
  #all: readonly Reservation[] = []

  get isEmpty(): boolean {
    return this.#all.length === 0
  }

  /** Whether an older transaction has reserved any of the keys. A plain write has no priority, and yields to all. */
  blocks(spans: readonly Span[], priority: Priority | null, { onlyWritable }: { onlyWritable: boolean }): boolean {
    return this.#all.some(
      (each) =>
        (priority === null || comparePriorities(each.priority, priority) < 0) &&
        anyOverlap(onlyWritable ? each.writable : each.spans, spans),
    )
  }

  /** Whether this attempt has a reservation. */
  has(priority: Priority): boolean {
    return this.#all.some((each) => isSameAttempt(each.priority, priority))
  }

  /** Further reads of the same attempt add keys, but no time. */
  add(
    priority: Priority,
    added: readonly Span[],
    { nowMs, mayWrite }: { nowMs: number; mayWrite: TransactionRead['mayWrite'] },
  ): void {
    const extended = this.#all.find((each) => isSameAttempt(each.priority, priority))
    const others = this.#all.filter((each) => comparePriorities(each.priority, priority) !== 0)
    if (others.length >= RESERVATIONS_MAX) return
    const exact = mergeSpans([...(extended?.spans ?? []), ...added])
    const spans = bytesOfSpans(exact) > RESERVATION_BYTES_MAX ? widen(exact) : exact
    const writable = mayWrite === undefined ? spans : spans.filter(mayWrite)
    this.#all = [...others, { sinceMs: nowMs, untilMs: nowMs + RESERVATION_MS, ...extended, priority, spans, writable }]
  }

  /** Makes the attempt's reservation last for `forMs` from now, within the bounds. One that has ended stays so. */
  renew(priority: Priority, { nowMs, forMs }: { nowMs: number; forMs: number }): void {
    this.#all = this.#all.map((each) => {
      if (!isSameAttempt(each.priority, priority)) return each
      const untilMs = Math.min(nowMs + Math.min(forMs, RESERVATION_MS), each.sinceMs + RESERVATION_MS_MAX)
      return { ...each, untilMs }
    })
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

function isSameAttempt(a: Priority, b: Priority): boolean {
  return comparePriorities(a, b) === 0 && a.attempt === b.attempt
}

/**
 * Covers sorted spans with a few. It leaves open the gaps whose sides share the shortest prefix, because other tables and
 * other users' keys are most likely to lie there.
 */
function widen(spans: readonly Span[]): readonly Span[] {
  const gaps = spans
    .slice(1)
    .map((span, at) => ({ next: at + 1, shared: sharedPrefixLength(spans[at]!.start, span.start) }))
  const widest = gaps.sort((a, b) => a.shared - b.shared).slice(0, WIDENED_SPANS - 1)
  const firsts = [0, ...widest.map(({ next }) => next).sort((a, b) => a - b)]
  return firsts.map((first, at) => {
    const last = (firsts[at + 1] ?? spans.length) - 1
    return { start: spans[first]!.start, end: spans[last]!.end }
  })
}

function sharedPrefixLength(a: string, b: string): number {
  let length = 0
  while (length < a.length && a[length] === b[length]) length++
  return length
}
