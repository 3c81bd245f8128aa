import type { Clock } from '../../../common/base/ports.js'
import { HOST_EXPIRY_MS } from './failure-detector.js'
import type { ReceivedEnvelope } from './frame-validation.js'

const HELD_MAX = 10_000

/**
 * Holds the envelopes from another host while its permissions cannot be read, as during an election or under overload.
 * Refusing one would close the connection, and the two hosts would then take each other's shards, which adds to the load.
 *
 * Pings pass, and each is an occasion to check again. A host that cannot read for longer is about to expire anyway.
 */
export class PermissionWait {
  readonly #clock: Clock
  readonly #canAuthorize: () => boolean
  readonly #held: ReceivedEnvelope[] = []
  #isFromHost = false
  #untilMs = 0

  constructor(clock: Clock, canAuthorize: () => boolean) {
    this.#clock = clock
    this.#canAuthorize = canAuthorize
  }

  /** Takes a received envelope, and returns those to authorize and handle now, in order. */
  take(envelope: ReceivedEnvelope): ReceivedEnvelope[] {
    if (!this.#isFromHost) {
      // A caller that makes this claim without the permission loses its connection.
      this.#isFromHost = envelope[0] === 'hello' && envelope[3] !== null
      return [envelope]
    }
    if (this.#canAuthorize() || this.#isExhausted()) return [...this.#held.splice(0), envelope]
    if (envelope[0] === 'ping') return [envelope]
    if (this.#held.length === 0) this.#untilMs = this.#clock.monotonicMs() + HOST_EXPIRY_MS
    this.#held.push(envelope)
    return []
  }

  #isExhausted(): boolean {
    if (this.#held.length === 0) return false
    return this.#held.length >= HELD_MAX || this.#clock.monotonicMs() >= this.#untilMs
  }
}
