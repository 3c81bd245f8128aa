/**
 * Distinguishes a dead peer from a busy one by counting heartbeat intervals instead of time: if this process itself was
 * stalled, the peer is not to blame. An interval without anything received counts as silent. But while the last ping
 * still waits behind other bytes, progress in sending these counts as a sign of life, as the peer can't answer what it
 * has not received.
 */
export class Pulse {
  #heard = false
  #progressed = false
  #pingWaits = false
  #silentBeats = 0

  /** Something was received from the peer. */
  hear(): void {
    this.#heard = true
  }

  /** Some bytes were sent. */
  progress(): void {
    this.#progressed = true
  }

  /** Call this when writing a ping, and pass the returned function as the callback of the write. */
  pinging(): () => void {
    this.#pingWaits = true
    return () => {
      this.#pingWaits = false
      this.#progressed = true
    }
  }

  /** False while a ping is unsent: another one behind it would be useless. */
  get wantsPing(): boolean {
    return !this.#pingWaits
  }

  /** An interval has ended. Returns the number of consecutive silent intervals, including this one. */
  beat(): number {
    const isAlive = this.#heard || (this.#pingWaits && this.#progressed)
    this.#silentBeats = isAlive ? 0 : this.#silentBeats + 1
    this.#heard = false
    this.#progressed = false
    return this.#silentBeats
  }
}
