import type { Key } from '../../common/base/ids.js'
import type { Priority } from '../../common/protocol/transactions.js'
import type { ClientCore } from '../core.js'
import { reservesReads } from './priority.js'

/** A reservation lasts a second, so it survives two lost renewals. */
const RENEWAL_INTERVAL_MS = 300

/**
 * Renews the reservations of one attempt of a transaction, until it ends or its time is used up (decision 0067). The
 * renewals stop if the client dies, so its keys are free again within a second.
 */
export class ReservationKeeper {
  readonly #core: ClientCore
  readonly #priority: Priority
  readonly #reserveForMs: number
  /** One key of each range in which reads have made reservations. */
  readonly #keys = new Map<string, Key>()
  /** On the monotonic clock. The time runs from the first reservation, which may have had to wait for others. */
  #untilMs = Number.POSITIVE_INFINITY
  #cancelTimer: (() => void) | null = null

  constructor(core: ClientCore, priority: Priority, reserveForMs: number) {
    this.#core = core
    this.#priority = priority
    this.#reserveForMs = reserveForMs
  }

  /** Whether a read that begins now should reserve its keys. */
  get isReserving(): boolean {
    return reservesReads(this.#priority) && this.#remainingMs > 0
  }

  onReserved(range: string, key: Key): void {
    this.#keys.set(range, key)
    if (this.#untilMs !== Number.POSITIVE_INFINITY) return
    this.#untilMs = this.#core.clock.monotonicMs() + this.#reserveForMs
    this.#scheduleRenewal()
  }

  /** Stops the renewals. A successful commit has ended the reservations, so it needs no `release`. */
  stop(): void {
    this.#untilMs = Number.NEGATIVE_INFINITY
    this.#cancelTimer?.()
  }

  /** Ends the reservations, which would otherwise delay other writers until they expire. */
  release(): void {
    for (const key of this.#keys.values()) this.#core.notify({ kind: 'release', key, priority: this.#priority })
  }

  get #remainingMs(): number {
    return this.#untilMs - this.#core.clock.monotonicMs()
  }

  #scheduleRenewal(): void {
    this.#cancelTimer = this.#core.clock.setTimer(RENEWAL_INTERVAL_MS, () => this.#renew())
  }

  #renew(): void {
    const renewNextMs = Math.floor(this.#remainingMs)
    if (renewNextMs <= 0) return
    const priority = { ...this.#priority, attempt: this.#priority.attempt - 1 }
    for (const key of this.#keys.values()) this.#core.notify({ kind: 'release', key, priority, renewNextMs })
    this.#scheduleRenewal()
  }
}
