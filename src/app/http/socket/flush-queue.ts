import type { Clock } from '../../../common/base/ports.js'

/** Runs the flushes of a server's sockets after this turn of the event loop, in one deferred call for all of them. */
export class FlushQueue {
  readonly #clock: Clock
  #flushes: (() => void)[] = []

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(flush: () => void): void {
    if (this.#flushes.length === 0) this.#clock.defer(() => this.#run())
    this.#flushes.push(flush)
  }

  #run(): void {
    const flushes = this.#flushes
    this.#flushes = []
    for (const flush of flushes) flush()
  }
}
