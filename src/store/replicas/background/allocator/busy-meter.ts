const HALF_LIFE_MS = 2_000

/** A moving average of the fraction of time that the node spends working. It is updated only when read. */
export class BusyMeter {
  readonly #monotonicMs: () => number
  readonly #busyMs: () => number
  #last: { readonly atMs: number; readonly busyMs: number }
  #share = 0

  constructor({ monotonicMs, busyMs }: { monotonicMs(): number; busyMs(): number }) {
    this.#monotonicMs = monotonicMs
    this.#busyMs = busyMs
    this.#last = { atMs: monotonicMs(), busyMs: busyMs() }
  }

  /** From 0 to 1. */
  get share(): number {
    const now = { atMs: this.#monotonicMs(), busyMs: this.#busyMs() }
    const elapsedMs = now.atMs - this.#last.atMs
    if (elapsedMs > 0) {
      const recentShare = (now.busyMs - this.#last.busyMs) / elapsedMs
      this.#share = recentShare + (this.#share - recentShare) * 0.5 ** (elapsedMs / HALF_LIFE_MS)
      this.#last = now
    }
    return Math.min(1, this.#share)
  }
}
