import { invalidArgument } from '../common/base/arguments.js'
import { expectCompatibleCopy } from '../common/base/brand.js'
import { processWide } from '../common/base/process-wide.js'
import type { AuthPort } from '../common/grpc/connector-port.js'
import type { DialerOptions } from '../common/grpc/dialer.js'
import type { ClientCore } from './core.js'
import type { CredentialOptions } from './credentials.js'
import type { Holdfast } from './types.js'

/**
 * The internals of a connected client. The app layer and the web console reuse them to connect to hosts (the processes
 * that run entities and workflows), and to authenticate their own callers.
 */
export interface Connection {
  /** The `COPY_VERSION` of the copy of the SDK that connected. */
  readonly copyVersion: string
  readonly credentials: CredentialOptions
  readonly dialerOptions: DialerOptions
  readonly core: ClientCore
  readonly auth: AuthPort
  addresses(): readonly string[]
}

/**
 * The internals of each client, keyed by its `db.auth` object. They are kept outside the client, so that logging a
 * client never prints a password.
 */
export const connections = processWide('connections', new WeakMap<Holdfast['auth'], Connection>())

/**
 * Returns the internals of a client.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if `db` did not come from `connect`. There is no fallback, because a host
 * that did not know its client's TLS settings would accept any caller.
 */
export function connectionOf(db: Holdfast): Connection {
  const connection = connections.get(db?.auth)
  if (connection === undefined) throw invalidArgument('db', db, 'what connect() resolves to')
  expectCompatibleCopy(connection.copyVersion)
  return connection
}
