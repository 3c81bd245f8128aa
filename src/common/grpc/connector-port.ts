import type { NodeId } from '../base/ids.js'
import type { AuthMethod, AuthRequest, AuthResponse } from '../protocol/auth.js'
import type { Reply, Request, ServerHello } from '../protocol/requests.js'

/** One long-lived stream to one node. */
export interface ClientConnection {
  /** Sends the requests in as few frames as possible. Must not be called before `onOpen`. */
  send(requests: readonly Request[]): void
  /** Cancels reads, which the node then answers with CANCELLED. Must not be called before `onOpen`. */
  cancel(ids: readonly number[]): void
  close(): void
}

export interface ConnectionEvents {
  onOpen(hello: ServerHello): void
  onReplies(replies: readonly Reply[]): void
  /**
   * Called whenever anything arrives, even a pong. It shows that the node is alive although replies may be outstanding.
   */
  onAlive?(): void
  /** Called periodically while a frame is crossing a slow network, in either direction. */
  onProgress?(): void
  /** Called at most once, as the last event. Requests that were sent but not answered may have been executed. */
  onClose(error: Error): void
}

/**
 * The port through which the SDK reaches nodes. src/client/grpc implements it over gRPC, and the simulator over a
 * simulated network.
 */
export interface Connector {
  /** Starts connecting immediately. `address` is host:port. */
  connect(address: string, events: ConnectionEvents): ClientConnection
  /** Connects to `node` through whichever node answers at the address `gateway`. */
  forward?(gateway: string, node: NodeId, events: ConnectionEvents): ClientConnection
}

/** The port through which the SDK calls the Auth service of any node. */
export interface AuthPort {
  call<Name extends AuthMethod>(name: Name, request: AuthRequest<Name>, timeoutMs: number): Promise<AuthResponse<Name>>
  close(): void
}
