/**
 * Applies the cluster's users and permissions at the gateway. A *principal* is an identified client. A visitor has no
 * credentials of the cluster, so only the app's hooks can identify it.
 */
import type { IncomingMessage } from 'node:http'
import type { AuditLog } from '../../common/access/audit.js'
import type { AppVerb } from '../../common/access/permissions.js'
import { ANYBODY, Principal } from '../../common/access/principal.js'
import type { HoldfastError } from '../../common/base/errors.js'
import { type HostPort, isLoopback } from '../../common/process/addresses.js'
import type { ListenerTls } from '../../common/security/acceptor.js'
import { type Authenticate, NO_CREDENTIALS, unauthenticated } from '../../common/security/credentials.js'
import { credentialsOf } from '../../common/security/http.js'
import { RejectedError } from '../model/entity/calls/outcome.js'
import { hash } from '../model/entity/rows.js'

const NO_VISITORS = `${NO_CREDENTIALS}; to serve visitors, give the app an authenticate option, such as authenticate: () => null`

/**
 * Authenticates, authorizes and audits the HTTP gateway's requests in a cluster with TLS. Under `holdfast dev` it has no
 * TLS, and acts like the guard of a cluster that has no users.
 */
export class GatewayGuard {
  readonly tls: ListenerTls | null
  readonly #audit: AuditLog
  readonly #admit: Authenticate
  readonly #app: string
  /**
   * Whether the app has an `authenticate` option. If so, the Authorization header is the app's and not a cluster login.
   */
  readonly #hasOwnLogins: boolean
  /** Whether the process has a certificate, but was told to accept plain connections too. Without one, `tls` is null. */
  readonly #isInsecure: boolean

  constructor(
    security: { tls: ListenerTls | null; admit: Authenticate; audit: AuditLog },
    options: { name: string; authenticate?: unknown },
    { host }: HostPort,
  ) {
    // Accept plain HTTP on loopback, for a local reverse proxy that has a certificate which browsers trust.
    this.tls = security.tls && { ...security.tls, allowsPlaintext: isLoopback(host) }
    this.#admit = security.admit
    this.#audit = security.audit
    this.#isInsecure = security.tls?.allowsPlaintext ?? false
    this.#app = options.name
    this.#hasOwnLogins = options.authenticate !== undefined
  }

  /**
   * Identifies the client and checks its permission on the entity type.
   *
   * @throws HoldfastError `UNAUTHENTICATED`, `PERMISSION_DENIED` or `UNAVAILABLE`.
   */
  async admit(request: IncomingMessage, permission: AppVerb, type: string): Promise<Principal> {
    const principal = await this.identify(request)
    principal.requireApp(permission, this.#app, type)
    return principal
  }

  /**
   * Makes a call and writes its audit record. The entity's host cannot do that, because it sees only the gateway's
   * identity.
   */
  async audited<Reply>(
    principal: Principal,
    { type, id, name, permission }: { type: string; id: string; name: string; permission: AppVerb },
    call: () => Promise<Reply>,
  ): Promise<Reply> {
    const isRepair = permission === 'repair'
    if (!isRepair && !principal.auditsCalls(this.#app)) return call()
    const audit = (outcome: string) =>
      principal.logCall('call', outcome, { app: this.#app, type, idHash: hash(id), command: name, isRepair })
    const reply = await call().catch((error: unknown) => {
      audit(error instanceof RejectedError ? 'REJECTED' : (error as HoldfastError).code)
      throw error
    })
    audit('OK')
    return reply
  }

  /** Presence runs an entity's handlers, so it is audited like a call, under the name that hosts give it. */
  auditPresence(principal: Principal, { type, id }: { type: string; id: string }): void {
    if (!principal.auditsCalls(this.#app)) return
    principal.logCall('leases', 'OK', { app: this.#app, type, idHash: hash(id), isRepair: false })
  }

  allows(principal: Principal, permission: AppVerb, type: string): boolean {
    return principal.identity.permissions().allowsApp(permission, this.#app, type)
  }

  /** Checks a permission of a client that was admitted earlier, whose credentials may have been revoked since. */
  async recheck(principal: Principal, permission: AppVerb, type: string): Promise<void> {
    await principal.identity.renew?.()
    principal.requireApp(permission, this.#app, type)
  }

  async identify(request: IncomingMessage): Promise<Principal> {
    const credentials = { ...credentialsOf(request), ...(this.#hasOwnLogins && { authorization: null }) }
    const hasCredentials = credentials.subject !== null || credentials.authorization !== null
    if (this.#isInsecure || (hasCredentials && this.tls !== null)) return this.#admit(credentials)
    // A visitor passes all checks of the cluster's permissions. The app's `expose` and hooks decide what it may do, as
    // they do without TLS, and it can never do more than the user as which this process runs.
    if (this.#hasOwnLogins) return new Principal(ANYBODY, { from: credentials.from }, this.#audit)
    this.#audit.logRejection(credentials.from, NO_VISITORS)
    throw unauthenticated(NO_VISITORS)
  }
}
