import { invalidArgument } from '../common/base/arguments.js'
import type { DialerOptions } from '../common/grpc/dialer.js'
import type { ClientCore } from './core.js'
import type { CredentialOptions } from './credentials.js'
import type { AuthPort } from '../common/grpc/connector-port.js'
import type { Holdfast } from './types.js'

/** How a client reaches its cluster. Apps and the console reach hosts, and check their callers, in the same way. */
export interface Connection {
  readonly credentials: CredentialOptions
  readonly dialing: DialerOptions
  readonly core: ClientCore
  readonly access: AuthPort
  addresses(): readonly string[]
}

/** Beside the clients, so that printing one shows no secret. */
export const connections = new WeakMap<Holdfast['auth'], Connection>()

/** @throws HoldfastError INVALID_ARGUMENT: a host that knew nothing of its client's TLS would let anybody in. */
export function connectionOf(db: Holdfast): Connection {
  const connection = connections.get(db?.auth)
  if (connection === undefined) throw invalidArgument('db', db, 'what connect() resolves to')
  return connection
}
