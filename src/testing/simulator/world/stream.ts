import type { Held, Place, SimNetwork } from './network.js'
import type { Scheduler } from './scheduler.js'

/** A lost segment of a stream is sent again after this time, in milliseconds, like TCP's minimum retransmission time-out. */
export const RESEND_MS = 200

interface PipeOptions {
  readonly scheduler: Scheduler
  readonly network: SimNetwork
  readonly from: Place
  readonly to: Place
  /** Whether deliveries may resolve promises. See `Scheduler.schedule`. */
  readonly settles: boolean
  /** `onTimeout` is called when data has been undeliverable for this many milliseconds. */
  readonly silenceMs: number
  onSilence(): void
}

/**
 * One direction of a simulated TCP connection. It delivers everything in order until it is closed, and buffers while
 * its link is not open.
 */
export class Pipe implements Held {
  readonly #options: PipeOptions
  readonly #stuck: (() => void)[] = []
  #lastArrivalMs = 0
  #closed = false

  constructor(options: PipeOptions) {
    this.#options = options
  }

  get from(): Place {
    return this.#options.from
  }

  get to(): Place {
    return this.#options.to
  }

  /** Calls `arrive` at the other end, after everything sent earlier, unless the pipe is closed first. */
  send(arrive: () => void): void {
    if (this.#closed) return
    const { scheduler, network, settles } = this.#options
    const resendMs = network.drawLoss(this.from, this.to) ? RESEND_MS : 0
    const delayMs = network.drawDelayMs(this.from, this.to)
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, scheduler.nowMs + delayMs + resendMs)
    scheduler.schedule(this.#lastArrivalMs - scheduler.nowMs, () => this.#arrive(arrive), settles)
  }

  /** Closes the pipe and drops everything in flight. */
  close(): void {
    this.#closed = true
    this.#stuck.length = 0
  }

  released(): void {
    const { scheduler, network, settles } = this.#options
    scheduler.schedule(
      network.drawDelayMs(this.from, this.to),
      () => {
        if (!network.isOpen(this.from, this.to)) network.hold(this)
        else for (const arrive of this.#stuck.splice(0)) if (!this.#closed) arrive()
      },
      settles,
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
    const { scheduler, network, silenceMs, onSilence } = this.#options
    network.counters.blocked++
    network.hold(this)
    const first = this.#stuck[0]
    scheduler.schedule(
      silenceMs,
      () => {
        if (!this.#closed && this.#stuck[0] === first) onSilence()
      },
      true,
    )
  }
}
