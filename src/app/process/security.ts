/**
 * Sets up TLS and authentication for the connections of an app's process: those that it dials to hosts, and those that
 * it accepts. A host has no list of users, so it asks the cluster's nodes to identify whoever connects.
 */
import { connectionOf } from '../../client/connections.js'
import { realClock } from '../../client/real-ports.js'
import type { Holdfast } from '../../client/types.js'
import { AuditLog } from '../../common/access/audit.js'
import { type AppVerb, formatAppPermission, Permissions } from '../../common/access/permissions.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Logger } from '../../common/base/ports.js'
import { Dialer } from '../../common/grpc/dialer.js'
import { CallerAuthenticator } from '../../common/security/callers.js'
import { Certificates } from '../../common/security/certificates.js'
import { authenticator, formatAuthorization } from '../../common/security/credentials.js'
import { LEASE_MS } from '../../common/security/leased-cache.js'

/** The kinds of certificate with which a process may accept an app's connections. */
const SERVERS = ['host', 'node'] as const

interface AppSecurityOptions {
  readonly app: string
  /** The host names or IP addresses at which other processes dial this one. Null if the process does not listen. */
  readonly hosts: readonly string[] | null
  readonly insecure: boolean
  readonly logger: Logger
}

/**
 * Sets up TLS and authentication for an app's connections. The app uses them exactly when its store client does.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` or `PERMISSION_DENIED` if the process is to listen but lacks a host
 * certificate or the host permission.
 */
export async function openSecurity(db: Holdfast, options: AppSecurityOptions) {
  const { app, hosts, insecure } = options
  const { credentials, dialerOptions } = connectionOf(db)
  const listener = await openListenerSecurity(db, options)
  const user = credentials.certs === undefined ? undefined : await requireAppPermission(db, app, hosts !== null)
  // Callers never send their password to a host. They send a token that is valid only for this app's hosts.
  const authorization = dialerOptions.authorization
    ? async () => formatAuthorization(await db.auth.login({ app }))
    : null
  const dialer = new Dialer({
    ...dialerOptions,
    authorization,
    expectedHolders: SERVERS,
    app,
    allowPlaintext: insecure,
  })
  return { user, dialer, ...listener }
}

/** Sets up TLS for the ports of a host or runner, and the authentication of those who connect to them. */
export async function openListenerSecurity(db: Holdfast, { app, hosts, insecure, logger }: AppSecurityOptions) {
  const { credentials, auth } = connectionOf(db)
  const { certs } = credentials
  // `hosts` is empty for ports that no SDK client dials, such as a metrics port. Any app's certificate suits those.
  const requirements = hosts && { kinds: SERVERS, hosts, ...(hosts.length > 0 && { app }) }
  const certificates =
    certs === undefined || requirements === null ? null : await Certificates.open(certs, requirements, logger)
  const audit = new AuditLog(logger, realClock)
  const callers = new CallerAuthenticator(realClock, (claim) => auth.call('identify', { app, ...claim }, LEASE_MS))
  return {
    audit,
    tls: certificates && { certificates, allowsPlaintext: insecure, audit },
    admit: authenticator({
      allowsUnauthenticated: insecure,
      audit,
      identify: certificates && ((claim) => callers.identify(claim)),
    }),
  }
}

/**
 * Fails early if the user may not use the app. The store would reject the user too, but its error would name a key
 * instead of the missing permission.
 *
 * @returns The name of a user with limited access to the app, or undefined for one who may host it, and so has full
 * access.
 */
async function requireAppPermission(db: Holdfast, app: string, isHost: boolean): Promise<string | undefined> {
  const { user, permissions } = await db.auth.whoAmI()
  const granted = Permissions.reported(permissions)
  if (granted.allowsApp('host', app, '*')) return undefined
  if (!isHost && granted.forApp(app).length > 0) return user
  const missing = isHost
    ? `the permission host:${app}, which is required to host the app or serve HTTP`
    : `a permission such as call:${app}/*`
  throw new HoldfastError('PERMISSION_DENIED', `the user ${user} lacks ${missing}`)
}

/** Fails early, and names the permission, unless the user has it on all of the app. */
export async function requirePermission(db: Holdfast, verb: AppVerb, app: string): Promise<void> {
  const { user, permissions } = await db.auth.whoAmI()
  if (Permissions.reported(permissions).allowsApp(verb, app, '*')) return
  const missing = formatAppPermission(verb, app, '*')
  throw new HoldfastError('PERMISSION_DENIED', `the user ${user} lacks the permission ${missing}`)
}
