/**
 * The interface between a `SocketSession`, which speaks our protocol, and the transport that provides its WebSocket.
 * The transport is the package `ws` in production, and a fake in the simulator.
 */
import type { HoldfastError } from '../../../common/base/errors.js'

/** The server's end of an open WebSocket. Its methods never throw, and do nothing once it has closed. */
export interface SocketPort {
  /** The bytes that have been sent, but that the operating system has not taken yet. */
  readonly bufferedBytes: number
  /** Sends one text frame. */
  send(text: string): void
  /** Stops reading. Frames that have been read already may still be delivered. */
  pause(): void
  resume(): void
  /** Starts the closing handshake. `reason` is ASCII, of at most 123 characters. */
  close(code: number, reason: string): void
  /** Drops the connection and its buffers. */
  destroy(): void
}

/** What a transport tells the session. It never does so synchronously from a method of the port. */
export interface SocketEvents {
  /** `text` is null for a binary frame. */
  onFrame(text: string | null): void
  /** Called exactly once, and last. `isClean` says whether the client has closed it with the code 1000 or 1001. */
  onClose(isClean: boolean): void
}

/** The handshake of a socket, after the transport has checked its origin. */
export interface SocketHandshake {
  /** What `authenticate` gets, for as long as the socket is open. The client's token is its bearer header. */
  readonly request: Request
  /** The framework's own object for the request. At a gateway, it is the `IncomingMessage`. */
  readonly native: unknown
  /** The client's IP address, if it is known. */
  readonly address?: string | null | undefined
  /** The subprotocol that the transport has selected: the first one offered that starts with `holdfast.v`. */
  readonly protocol: string
  /** Set if the transport refuses the client. A web page cannot see the status of a handshake, so the session tells it. */
  readonly refusal?: HoldfastError | undefined
}
