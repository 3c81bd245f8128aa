/**
 * Bounds HTTP pipelining. Node starts every request that it has read from a connection, and one packet can hold
 * thousands. Here they are served one at a time instead, as their responses have to be sent anyway.
 */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

/** Browsers do not pipeline at all, and load generators send 10 or 16 requests at a time. */
export const PIPELINED_REQUESTS_MAX = 32

/** What Node's HTTP server adds to a socket. It documents neither, so the code below does no harm without them. */
interface HttpSocket extends Socket {
  /** The response that is being sent. */
  readonly _httpMessage?: unknown
  readonly parser?: { onIncoming: unknown } | null
}

/** What `onIncoming` returns to make the parser fail. */
const PARSE_ERROR = -1

/** The number of requests that wait on each connection. */
const waitingCounts = new WeakMap<Socket, number>()

/** Whether a response has to wait for earlier ones on its connection. */
export function isPipelined(response: ServerResponse): boolean {
  if (response.socket !== null || response.writableFinished) return false
  return Boolean((response.req?.socket as HttpSocket | undefined)?._httpMessage)
}

/**
 * Resolves when the earlier responses of the connection have been sent. If too many requests wait already, it closes the
 * connection instead. It never resolves after a close.
 */
export function awaitEarlierResponses(response: ServerResponse): Promise<void> {
  const { socket } = response.req
  const count = (waitingCounts.get(socket) ?? 0) + 1
  waitingCounts.set(socket, count)
  if (count > PIPELINED_REQUESTS_MAX) closePipeline(response)
  return new Promise((resolve) => {
    response.once('socket', () => {
      waitingCounts.set(socket, waitingCounts.get(socket)! - 1)
      resolve()
    })
  })
}

/** Closes a connection without parsing the requests that have already been read from it. Their client may repeat them. */
export function closePipeline(response: ServerResponse): void {
  const socket: HttpSocket = response.req.socket
  if (socket.parser) socket.parser.onIncoming = () => PARSE_ERROR
  socket.destroy()
}
