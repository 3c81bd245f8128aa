import type { Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Clock } from '../../common/base/ports.js'

/** A client that has sent nothing for this long after a response is unlikely to have a request on its way. */
export const QUIET_MS = 500

/**
 * A load balancer must be the one to close an idle connection, or the request that it is just sending fails with 502.
 * So `timeoutMs` is above the ten minutes of the most patient common balancer. Idle connections take memory, and those
 * beyond the most recent `connectionsMax` therefore get only `surplusTimeoutMs`.
 */
const IDLE_LIMITS = { timeoutMs: 620_000, connectionsMax: 1_000, surplusTimeoutMs: 5_000 }

/**
 * Keeps connections open between requests, and closes them without losing a request. A response announces the close in
 * its headers. If those have gone out already, the client may follow it at once with another request, which is then the
 * last.
 */
export class KeepAliveConnections {
  readonly #clock: Clock
  readonly #limits: typeof IDLE_LIMITS
  readonly #responses = new Map<ServerResponse, Socket>()
  /** The connections that wait for another request, oldest first. */
  readonly #idle = new Set<Socket>()
  /** The connections that have been idle before, and so have a listener that removes them from `#idle`. */
  readonly #known = new WeakSet<Socket>()
  /** The connections whose next response is their last. */
  readonly #drained = new WeakSet<Socket>()
  #isClosing = false

  constructor(server: Server, clock: Clock, limits = IDLE_LIMITS) {
    this.#clock = clock
    this.#limits = limits
    server.keepAliveTimeout = limits.timeoutMs
    server.prependListener('request', ({ socket }, response) => this.#onRequest(socket, response))
  }

  /** Closes those of the connections that stay idle for a moment. The others close after a response that can say so. */
  drain(sockets: readonly Socket[]): void {
    for (const socket of sockets) this.#drained.add(socket)
    const idle = new Set(sockets)
    for (const [response, socket] of this.#responses) {
      idle.delete(socket)
      if (this.#drained.has(socket) && !response.headersSent) response.shouldKeepAlive = false
    }
    const closeIdle = () => {
      for (const socket of this.#responses.values()) idle.delete(socket)
      for (const socket of idle) socket.destroySoon()
    }
    this.#clock.setTimer(QUIET_MS, closeIdle)
  }

  /** Resolves when every connection that now carries a request has closed. */
  async close(): Promise<void> {
    this.#isClosing = true
    const closed = [...this.#responses].map(([response, socket]) => {
      if (!response.headersSent) response.shouldKeepAlive = false
      response.once('close', () => shortenTimeout(socket, QUIET_MS))
      return new Promise((resolve) => socket.once('close', resolve))
    })
    await Promise.all(closed)
  }

  #onRequest(socket: Socket, response: ServerResponse): void {
    if (this.#isClosing || this.#drained.has(socket)) response.shouldKeepAlive = false
    const forget = () => {
      socket.off('close', forget)
      this.#responses.delete(response)
    }
    this.#responses.set(response, socket)
    this.#idle.delete(socket)
    // The response to a pipelined request emits no 'close' when its connection closes.
    socket.setMaxListeners(0).on('close', forget)
    response.once('close', () => {
      forget()
      if (socket.timeout && !socket.destroyed) this.#onIdle(socket)
    })
  }

  #onIdle(socket: Socket): void {
    if (!this.#known.has(socket)) socket.once('close', () => this.#idle.delete(socket))
    this.#known.add(socket)
    this.#idle.add(socket)
    if (this.#idle.size <= this.#limits.connectionsMax) return
    const [oldest] = this.#idle
    this.#idle.delete(oldest!)
    shortenTimeout(oldest!, this.#limits.surplusTimeoutMs)
  }
}

/**
 * After a response, Node sets the socket's timeout to its keep-alive timeout, which this shortens. If another request is
 * already in progress, the timeout is zero (disabled), and stays so.
 */
function shortenTimeout(socket: Socket, ms: number): void {
  socket.setTimeout(Math.min(socket.timeout ?? 0, ms))
}
