import type { Clock } from '../../../../common/base/ports.js'

const ENTITIES_PER_SECOND = { busy: 500, idle: 5_000 }
/** A host counts as busy for this long after it was seen to serve a request. */
const BUSY_MS = 1_000

/**
 * Limits the rate at which a host loads entities in order to add them to a new index, or to replay their runs. The limit is lower while the host
 * serves requests. A shard only reserves a time slot here, so a shard whose range is slow holds up no other.
 */
export class BuildPacer {
  readonly #clock: Clock
  readonly #requestsServed: () => number
  #lastRequests = 0
  #busyUntilMs = 0
  #nextTurnMs = 0

  constructor(clock: Clock, requestsServed: () => number) {
    this.#clock = clock
    this.#requestsServed = requestsServed
  }

  /** Reserves a turn to load some entities, and returns how many milliseconds to wait for it. */
  reserve(entities: number): number {
    const nowMs = this.#clock.monotonicMs()
    const requests = this.#requestsServed()
    if (requests !== this.#lastRequests) this.#busyUntilMs = nowMs + BUSY_MS
    this.#lastRequests = requests
    const rate = ENTITIES_PER_SECOND[nowMs < this.#busyUntilMs ? 'busy' : 'idle']
    const turnMs = Math.max(nowMs, this.#nextTurnMs)
    this.#nextTurnMs = turnMs + (1_000 * entities) / rate
    return turnMs - nowMs
  }
}
