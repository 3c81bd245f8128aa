import type { LinkWaiter, SimEndpoint, SimNetwork } from './network.js'
import type { Scheduler } from './scheduler.js'

/** A lost segment of a stream is sent again after this time, in milliseconds, like TCP's minimum retransmission time-out. */
export const RESEND_MS = 200

interface PipeOptions {
  readonly scheduler: Scheduler
  readonly network: SimNetwork
  readonly from: SimEndpoint
  readonly to: SimEndpoint
  /** Whether deliveries may resolve promises. See `Scheduler.schedule`. */
  readonly flushMicrotasks: boolean
  /** `onTimeout` is called when data has been undeliverable for this many milliseconds. */
  readonly keepaliveTimeoutMs: number
  onTimeout(): void
}

/**
 * One direction of a simulated TCP connection. It delivers everything in order until it is closed, and buffers while
 * its link is not open.
 */
export class Pipe implements LinkWaiter {
  readonly #options: PipeOptions
  /** The deliveries that wait for the link to open, in order. */
  readonly #stuck: (() => void)[] = []
  /** When the latest data will arrive. Later data never arrives earlier, which preserves the order. */
  #lastArrivalMs = 0
  #closed = false

  constructor(options: PipeOptions) {
    this.#options = options
  }

  get from(): SimEndpoint {
    return this.#options.from
  }

  get to(): SimEndpoint {
    return this.#options.to
  }

  /** Calls `arrive` at the other end, after everything sent earlier, unless the pipe is closed first. */
  send(arrive: () => void): void {
    if (this.#closed) return
    const { scheduler, network, flushMicrotasks } = this.#options
    const resendMs = network.randomLoss(this.from, this.to) ? RESEND_MS : 0
    const delayMs = network.randomDelayMs(this.from, this.to)
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, scheduler.nowMs + delayMs + resendMs)
    scheduler.schedule(this.#lastArrivalMs - scheduler.nowMs, () => this.#arrive(arrive), flushMicrotasks)
  }

  /** Closes the pipe and drops everything in flight. */
  close(): void {
    this.#closed = true
    this.#stuck.length = 0
  }

  onLinkOpen(): void {
    const { scheduler, network, flushMicrotasks } = this.#options
    scheduler.schedule(
      network.randomDelayMs(this.from, this.to),
      () => {
        if (!network.isOpen(this.from, this.to)) network.waitForLink(this)
        else for (const arrive of this.#stuck.splice(0)) if (!this.#closed) arrive()
      },
      flushMicrotasks,
    )
  }

  #arrive(arrive: () => void): void {
    if (this.#closed) return
    const { network } = this.#options
    if (this.#stuck.length === 0 && network.isOpen(this.from, this.to)) {
      arrive()
      return
    }
    this.#stuck.push(arrive)
    if (this.#stuck.length === 1) this.#becomeStuck()
  }

  #becomeStuck(): void {
    const { scheduler, network, keepaliveTimeoutMs, onTimeout } = this.#options
    network.counters.blocked++
    network.waitForLink(this)
    const first = this.#stuck[0]
    scheduler.schedule(
      keepaliveTimeoutMs,
      () => {
        if (!this.#closed && this.#stuck[0] === first) onTimeout()
      },
      true,
    )
  }
}
