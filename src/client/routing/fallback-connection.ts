import { HoldfastError } from '../../common/base/errors.js'
import type { Clock } from '../../common/base/ports.js'
import type { ClientConnection, ConnectionEvents } from '../../common/grpc/connector-port.js'
import type { Request, ServerHello } from '../../common/protocol/requests.js'

/** The head start of the direct attempt. A firewall often drops packets instead of refusing them. */
const DIRECT_HEAD_START_MS = 200
/** How often the direct path is tried again while requests are forwarded. */
const DIRECT_RETRY_MS = 30_000

/** The two ways to reach a node. Neither raises events before it returns. */
interface Paths {
  direct(events: ConnectionEvents): ClientConnection
  /** Returns null if forwarding is not possible now. */
  forwarded(events: ConnectionEvents): ClientConnection | null
}

/**
 * A connection to a node that may be reachable only through another node (decision 0004). It dials directly, and also
 * through a gateway if that fails or is slow, like Happy Eyeballs (RFC 8305). Whenever the direct path opens, it takes
 * over, and the forwarded one is closed as soon as its requests are answered.
 */
export class FallbackConnection implements ClientConnection {
  readonly #paths: Paths
  readonly #events: ConnectionEvents
  readonly #clock: Clock
  #direct: ClientConnection | null = null
  #forwarded: ClientConnection | null = null
  /** The path that new requests take, or null until one has opened. */
  #active: ClientConnection | null = null
  #hello: ServerHello | null = null
  #hasTriedForwarding = false
  #unansweredForwarded = 0
  #directError: Error | null = null
  #cancelTimer: () => void
  #isClosed = false

  constructor(paths: Paths, events: ConnectionEvents, clock: Clock) {
    this.#paths = paths
    this.#events = events
    this.#clock = clock
    this.#cancelTimer = clock.setTimer(DIRECT_HEAD_START_MS, () => this.#onDirectSlow())
    this.#dialDirect()
  }

  send(requests: readonly Request[]): void {
    if (this.#active === this.#forwarded) this.#unansweredForwarded += requests.length
    this.#active?.send(requests)
  }

  cancel(ids: readonly number[]): void {
    this.#active?.cancel(ids)
    if (this.#active !== this.#forwarded) this.#forwarded?.cancel(ids)
  }

  close(): void {
    this.#isClosed = true
    this.#cancelTimer()
    this.#direct?.close()
    this.#forwarded?.close()
  }

  #dialDirect(): void {
    this.#direct = this.#paths.direct({
      ...this.#events,
      onOpen: (hello) => {
        this.#cancelTimer()
        this.#activate(this.#direct, hello)
      },
      onClose: (error) => this.#onDirectClosed(error),
    })
  }

  /** Forwarding may become possible only while the direct attempt hangs, so this repeats until it is. */
  #onDirectSlow(): void {
    this.#dialForwarded()
    if (this.#hasTriedForwarding) return
    this.#cancelTimer = this.#clock.setTimer(DIRECT_HEAD_START_MS, () => this.#onDirectSlow())
  }

  #onDirectClosed(error: Error): void {
    if (this.#active === this.#direct) return this.#fail(error)
    this.#direct = null
    this.#directError = error
    this.#cancelTimer()
    if (!this.#hasTriedForwarding) this.#dialForwarded()
    if (this.#forwarded === null) return this.#fail(error)
    this.#cancelTimer = this.#clock.setTimer(DIRECT_RETRY_MS, () => this.#dialDirect())
  }

  #dialForwarded(): void {
    this.#forwarded = this.#paths.forwarded({
      ...this.#events,
      onOpen: (hello) => this.#activate(this.#forwarded, hello),
      onReplies: (replies) => {
        this.#unansweredForwarded -= replies.length
        this.#events.onReplies(replies)
        this.#closeForwardedIfUnused()
      },
      onClose: (error) => {
        this.#forwarded = null
        const isRejected = error instanceof HoldfastError && error.code === 'UNAUTHENTICATED'
        if (this.#active !== null || isRejected) this.#fail(error)
        else if (this.#directError !== null) this.#fail(this.#directError)
      },
    })
    this.#hasTriedForwarding = this.#forwarded !== null
  }

  #activate(path: ClientConnection | null, hello: ServerHello): void {
    const earlier = this.#hello
    if (earlier !== null && (earlier.cluster !== hello.cluster || earlier.node !== hello.node))
      return this.#fail(new HoldfastError('UNAVAILABLE', `the address no longer leads to node ${earlier.node}`))
    this.#hello = hello
    this.#active = path
    this.#closeForwardedIfUnused()
    if (earlier === null) this.#events.onOpen(hello)
  }

  #closeForwardedIfUnused(): void {
    if (this.#active === this.#forwarded || this.#unansweredForwarded > 0) return
    this.#forwarded?.close()
    this.#forwarded = null
  }

  #fail(error: Error): void {
    if (this.#isClosed) return
    this.close()
    this.#events.onClose(error)
  }
}
