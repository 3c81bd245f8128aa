/**
 * Detects a dead connection by counting keepalive intervals in which nothing was received. Counting intervals instead
 * of measuring time means that a stall of this process is not blamed on the peer.
 *
 * While the last ping is still queued behind other data, progress in sending that data also counts as a sign of life,
 * because the peer cannot answer a ping that it has not received.
 */
export class Keepalive {
  #hasReceived = false
  #hasSent = false
  #isPingQueued = false
  #silentIntervals = 0

  onReceived(): void {
    this.#hasReceived = true
  }

  onSent(): void {
    this.#hasSent = true
  }

  /** Call this when writing a ping, and pass the returned function as the callback of the write. */
  onPingQueued(): () => void {
    this.#isPingQueued = true
    return () => {
      this.#isPingQueued = false
      this.#hasSent = true
    }
  }

  /** False while the previous ping is unsent, because queueing another one would be useless. */
  get shouldPing(): boolean {
    return !this.#isPingQueued
  }

  /** Ends an interval, and returns the number of consecutive silent intervals up to and including it. */
  endInterval(): number {
    const isAlive = this.#hasReceived || (this.#isPingQueued && this.#hasSent)
    this.#silentIntervals = isAlive ? 0 : this.#silentIntervals + 1
    this.#hasReceived = false
    this.#hasSent = false
    return this.#silentIntervals
  }
}
