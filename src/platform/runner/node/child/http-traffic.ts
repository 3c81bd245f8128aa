import type { Server } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { QUIET_MS } from '../../../../app/http/keep-alive.js'

const DRAIN_MS_MAX = 5_000

/** Observes a host's HTTP server, to tell when it is idle and to move its clients away before it closes. */
export class HttpTraffic {
  #open = 0
  #lastActiveMs = Number.NEGATIVE_INFINITY
  #isDraining = false

  constructor(server: Server) {
    const count = (change: number) => {
      this.#open += change
      this.#lastActiveMs = performance.now()
    }
    server.on('connection', () => count(0))
    server.prependListener('request', (_, response) => {
      if (this.#isDraining) response.setHeader('Connection', 'close')
      count(1)
      response.once('close', () => count(-1))
    })
  }

  get idleMs(): number {
    return this.#open > 0 ? 0 : performance.now() - this.#lastActiveMs
  }

  /**
   * Asks clients to reconnect, and waits until requests stop arriving. Closing a busy keep-alive connection between two
   * requests would fail the one that is already on its way.
   */
  async drain(): Promise<void> {
    this.#isDraining = true
    const deadlineMs = performance.now() + DRAIN_MS_MAX
    for (;;) {
      const remainingMs = Math.min(deadlineMs, this.#lastActiveMs + QUIET_MS) - performance.now()
      if (remainingMs <= 0) return
      await sleep(remainingMs)
    }
  }
}
