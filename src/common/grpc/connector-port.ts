import type { AuthRequest, AuthMethod, AuthResponse } from '../protocol/access.js'
import type { Reply, Request, ServerHello } from '../protocol/requests.js'

/** One long-lived stream to one node. */
export interface ClientConnection {
  /** Sends all requests of one tick in one message (split into frames if too large). Only after onOpen. */
  send(requests: readonly Request[]): void
  /** Cancels gets and scans: the node answers them with CANCELLED. Only after onOpen. */
  cancel(ids: readonly number[]): void
  close(): void
}

export interface ConnectionEvents {
  onOpen(hello: ServerHello): void
  onReplies(replies: readonly Reply[]): void
  /** Called for anything received, even the answer to a ping: the node is alive, though replies may be outstanding. */
  onAlive?(): void
  /** Called at most once, and last. Requests that were sent and not answered may have been executed. */
  onClose(error: Error): void
}

/** Implemented over gRPC by src/common/grpc, and over a simulated network by src/testing/simulator. */
export interface Connector {
  /** Starts connecting at once. `address` is host:port. */
  connect(address: string, events: ConnectionEvents): ClientConnection
}

/** The service Access of any node. */
export interface AuthPort {
  call<Name extends AuthMethod>(name: Name, asked: AuthRequest<Name>, deadlineMs: number): Promise<AuthResponse<Name>>
  close(): void
}
