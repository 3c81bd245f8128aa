import { HoldfastError } from '../../common/base/errors.js'
import type { LinkPool } from './link-pool.js'

/** Implements `Holdfast.outageSignal`. It does nothing for a client that never asks for a signal. */
export class OutageDetector {
  readonly #links: LinkPool
  #controller: AbortController | null = null

  constructor(links: LinkPool) {
    this.#links = links
  }

  signal(): AbortSignal {
    this.#controller ??= new AbortController()
    const { signal } = this.#controller
    this.check()
    // A call with an aborted signal dials nobody, and so would not notice the end of the outage.
    if (signal.aborted) this.#links.connectAll()
    return signal
  }

  /** Call this when a link has failed. */
  check(): void {
    const controller = this.#controller
    if (controller === null || !this.#links.probeOutage()) return
    this.#controller = null
    controller.abort(new HoldfastError('UNAVAILABLE', `no node accepts connections: ${this.#links.describe()}`))
  }
}
