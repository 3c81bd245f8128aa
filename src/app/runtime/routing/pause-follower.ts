import type { AppPorts } from '../base/ports.js'
import { coalesced } from '../base/timing.js'
import { describePause, mayRepeatWork, readHome } from './home.js'

/**
 * This process's view of whether its app is paused. An operator can pause an app, and a copied or restored app begins
 * paused. `refresh` reads the state from the store.
 */
export class PauseFollower {
  isPaused = false
  /**
   * Work from before this time may have been done already and then forgotten, because the app was restored from older
   * data. It is Infinity until such an app is resumed, and -Infinity if the app was never restored.
   */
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
    // A deployed host's generation counts the deploys. Hosts from before `firstGeneration` were started without the
    // secrets that a copied app inherits, so they stay paused after it is resumed. Other hosts have no generation.
    const isPaused = pause !== null || generation < (home?.firstGeneration ?? 0)
    if (isPaused === this.isPaused) return
    this.isPaused = isPaused
    if (pause !== null) logger.log('warn', `the app ${this.#app} is paused: ${describePause(this.#app, pause)}`)
    if (!isPaused) logger.log('info', `the app ${this.#app} has been resumed`)
    for (const listener of this.#listeners) listener()
  })
}
