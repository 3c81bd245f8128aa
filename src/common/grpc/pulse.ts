/**
 * Detects a dead connection by counting keepalive intervals in which nothing was received. Counting intervals instead
 * of measuring time means that a stall of this process is not blamed on the peer.
 *
 * While the last ping is still queued behind other data, progress in sending that data also counts as a sign of life,
 * because the peer cannot answer a ping that it has not received.
 */
export class Pulse {
  #heard = false
  #progressed = false
  #pingWaits = false
  #silentBeats = 0

  hear(): void {
    this.#heard = true
  }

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

  /** False while the previous ping is unsent, because queueing another one would be useless. */
  get wantsPing(): boolean {
    return !this.#pingWaits
  }

  /** Ends an interval, and returns the number of consecutive silent intervals up to and including it. */
  beat(): number {
    const isAlive = this.#heard || (this.#pingWaits && this.#progressed)
    this.#silentBeats = isAlive ? 0 : this.#silentBeats + 1
    this.#heard = false
    this.#progressed = false
    return this.#silentBeats
  }
}
