import type { Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

/** A client that has sent nothing for this long after a response is unlikely to have a request on its way. */
export const QUIET_MS = 500

/**
 * Closes the connections of a stopping server without losing a request. A response announces the close in its headers.
 * If those have gone out already, the client may follow it at once with another request, which is then the last.
 */
export class KeepAliveConnections {
  readonly #responses = new Map<ServerResponse, Socket>()
  #isClosing = false

  constructor(server: Server) {
    server.prependListener('request', ({ socket }, response) => {
      if (this.#isClosing) response.shouldKeepAlive = false
      const forget = () => {
        socket.off('close', forget)
        this.#responses.delete(response)
      }
      this.#responses.set(response, socket)
      // The response to a pipelined request emits no 'close' when its connection closes.
      socket.setMaxListeners(0).on('close', forget)
      response.once('close', forget)
    })
  }

  /** Resolves when every connection that now carries a request has closed. */
  async close(): Promise<void> {
    this.#isClosing = true
    const closed = [...this.#responses].map(([response, socket]) => {
      if (!response.headersSent) response.shouldKeepAlive = false
      // After a response, Node sets the socket's timeout to its keep-alive timeout, which this shortens. If another
      // request is already in progress, the timeout is zero (disabled), and stays so.
      response.once('close', () => socket.setTimeout(Math.min(socket.timeout ?? 0, QUIET_MS)))
      return new Promise((resolve) => socket.once('close', resolve))
    })
    await Promise.all(closed)
  }
}
