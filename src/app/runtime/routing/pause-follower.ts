import type { AppPorts } from '../base/ports.js'
import { coalesced } from '../base/timing.js'
import { describePause, mayRepeatWork, readHome } from './home.js'

/** This process's view of whether its app is paused. */
export class PauseFollower {
  isPaused = false
  /** See `HomeRow.restoredAtMs`. It is Infinity until a restored app is resumed, and -Infinity if it never was restored. */
  restoredAtMs = Number.NEGATIVE_INFINITY
  readonly #ports: AppPorts
  readonly #app: string
  readonly #listeners = new Set<() => void>()

  constructor(ports: AppPorts, app: string) {
    this.#ports = ports
    this.#app = app
  }

  /** Only hosts and HTTP services subscribe. A mere caller need not poll. */
  get hasSubscribers(): boolean {
    return this.#listeners.size > 0
  }

  /** Calls `listener` after each change. Returns a function that unsubscribes. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  readonly refresh = coalesced(async () => {
    const { db, logger, generation = Number.POSITIVE_INFINITY } = this.#ports
    const { home, pause } = await readHome(db, this.#app)
    this.restoredAtMs = mayRepeatWork(pause)
      ? Number.POSITIVE_INFINITY
      : (home?.restoredAtMs ?? Number.NEGATIVE_INFINITY)
    const isPaused = pause !== null || generation < (home?.firstGeneration ?? 0)
    if (isPaused === this.isPaused) return
    this.isPaused = isPaused
    if (pause !== null) logger.log('warn', `the app ${this.#app} is paused: ${describePause(this.#app, pause)}`)
    if (!isPaused) logger.log('info', `the app ${this.#app} has been resumed`)
    for (const listener of this.#listeners) listener()
  })
}
