import type { IncomingMessage } from 'node:http'
import { ANONYMOUS } from '../../common/access/policy.js'
import type { Principal } from '../../common/access/principal.js'
import type { HoldfastError } from '../../common/base/errors.js'
import { RejectedError } from '../entity/outcome.js'
import { hash } from '../entity/rows.js'
import type { ListenerTls } from '../../common/security/acceptor.js'
import { type Authenticate, NO_CREDENTIALS, unauthenticated } from '../../common/security/credentials.js'
import { credentialsOf } from '../../common/security/http.js'
import { type HostPort, isLoopback } from '../../common/process/addresses.js'
import type { Route } from './request.js'

/** The right that each method needs over the kind in its path. */
export const FRONT_RIGHTS = { GET: 'view', HEAD: 'view', POST: 'call' } as const

/** Who may use the front of a cluster with TLS. */
export class FrontGuard {
  readonly tls: ListenerTls
  readonly #admit: Authenticate
  readonly #app: string
  /** The app has logins of its own, to which the header Authorization belongs. */
  readonly #hasOwnLogins: boolean
  readonly #isInsecure: boolean

  constructor(
    security: { tls: ListenerTls; admit: Authenticate },
    options: { name: string; authenticate?: unknown },
    { host }: HostPort,
  ) {
    // For a proxy on the same machine, whose certificate browsers trust.
    this.tls = { ...security.tls, allowsPlaintext: isLoopback(host) }
    this.#admit = security.admit
    this.#isInsecure = security.tls.allowsPlaintext
    this.#app = options.name
    this.#hasOwnLogins = options.authenticate !== undefined
  }

  /** @throws HoldfastError UNAUTHENTICATED, PERMISSION_DENIED, UNAVAILABLE */
  async admit(request: IncomingMessage, kind: string): Promise<Principal> {
    const principal = await this.#identify(request)
    principal.requireApp(FRONT_RIGHTS[request.method as keyof typeof FRONT_RIGHTS], this.#app, kind)
    return principal
  }

  /** The front calls as its host, so the owner of the entity does not learn who it is. */
  async audited<Reply>(principal: Principal, { kind, id, name }: Route, call: () => Promise<Reply>): Promise<Reply> {
    if (!principal.isAudited) return call()
    const tell = (outcome: string) =>
      principal.logChange('call', outcome, { app: this.#app, type: kind, idHash: hash(id), command: name })
    const reply = await call().catch((error: unknown) => {
      tell(error instanceof RejectedError ? 'REFUSED' : (error as HoldfastError).code)
      throw error
    })
    tell('OK')
    return reply
  }

  /** Ends a stream as soon as an update is no longer allowed. */
  async *watch<Update>(principal: Principal, kind: string, updates: AsyncIterable<Update>): AsyncIterable<Update> {
    for await (const update of updates) {
      await principal.identity.renew?.()
      principal.requireApp('view', this.#app, kind)
      yield update
    }
  }

  #identify(request: IncomingMessage): Promise<Principal> {
    const shown = { ...credentialsOf(request), ...(this.#hasOwnLogins && { authorization: null }) }
    if (this.#isInsecure || shown.subject !== null || shown.authorization !== null) return this.#admit(shown)
    return this.#admit({ ...shown, subject: { kind: 'user', name: ANONYMOUS } }).catch((error: HoldfastError) => {
      throw error.code === 'UNAUTHENTICATED' ? unauthenticated(NO_CREDENTIALS) : error
    })
  }
}
