import { HoldfastError } from '../../../common/base/errors.js'
import type { ServiceState } from '../exchange.js'

/** An entity's host keeps a feed for up to this long after its last watcher has gone. */
const LINGER_MS = 20_000
/** How many times its limit a caller may reach with the feeds that linger. */
const LINGERING_FACTOR = 8

/** For each view and arguments, the number of open watches, and the timer that forgets it once there are none. */
type Feeds = Map<string, { watches: number; cancelExpiry?: () => void }>

/** Limits the feeds that each caller causes on an entity, so that one player cannot use up those of a room. */
export class FeedQuota {
  readonly #shared: ServiceState
  readonly #feeds = new Map<string, Feeds>()

  constructor(shared: ServiceState) {
    this.#shared = shared
  }

  /**
   * Counts a watch, until the returned function is called.
   *
   * @param scope - Identifies the caller and the entity.
   * @param view - Identifies the view and its arguments.
   * @throws HoldfastError `OVERLOADED`.
   */
  acquire({ scope, view }: { scope: string; view: string }): () => void {
    const { clock, limits } = this.#shared
    const feeds: Feeds = this.#feeds.get(scope) ?? new Map()
    const feed = feeds.get(view) ?? { watches: 0 }
    const open = [...feeds.values()].filter(({ watches }) => watches > 0).length
    const isChurning = !feeds.has(view) && feeds.size >= LINGERING_FACTOR * limits.callerFeedsMax
    if (isChurning || (feed.watches === 0 && open >= limits.callerFeedsMax)) {
      const problem = `a caller may watch one entity with ${limits.callerFeedsMax} different views and arguments`
      throw new HoldfastError('OVERLOADED', `${problem}; stop some watches, or combine views`)
    }
    this.#feeds.set(scope, feeds)
    feeds.set(view, feed)
    feed.cancelExpiry?.()
    feed.watches++
    return () => {
      feed.watches--
      if (feed.watches > 0 || this.#feeds.get(scope) !== feeds) return
      feed.cancelExpiry = clock.setTimer(LINGER_MS, () => {
        feeds.delete(view)
        if (feeds.size === 0) this.#feeds.delete(scope)
      })
    }
  }

  /** Cancels all timers, which would keep the process running. */
  close(): void {
    for (const feeds of this.#feeds.values()) for (const feed of feeds.values()) feed.cancelExpiry?.()
    this.#feeds.clear()
  }
}
