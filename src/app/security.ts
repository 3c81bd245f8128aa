import { AuditLog } from '../common/access/audit.js'
import { Permissions } from '../common/access/permissions.js'
import { HoldfastError } from '../common/base/errors.js'
import type { Logger } from '../common/base/ports.js'
import { connectionOf } from '../client/connections.js'
import { realClock } from '../client/real-ports.js'
import type { Holdfast } from '../client/types.js'
import { CallerAuthenticator } from '../common/security/callers.js'
import { Certificates } from '../common/security/certificates.js'
import { authenticator, formatAuthorization } from '../common/security/credentials.js'
import { LEASE_MS } from '../common/security/leased-cache.js'
import { Dialer } from '../common/grpc/dialer.js'

const SERVERS = ['host', 'node'] as const

interface AppSecurityOptions {
  readonly app: string
  /** The names or addresses under which others dial this process; null: it listens nowhere. */
  readonly hosts: readonly string[] | null
  readonly insecure: boolean
  readonly logger: Logger
}

/**
 * An app has TLS and permissions if its client of the store has.
 * @throws HoldfastError INVALID_ARGUMENT or PERMISSION_DENIED, if it is to listen without the certificate or right of a host.
 */
export async function openSecurity(db: Holdfast, { app, hosts, insecure, logger }: AppSecurityOptions) {
  const { credentials, dialerOptions, auth } = connectionOf(db)
  const { certs } = credentials
  const certificates =
    certs === undefined || hosts === null ? null : await Certificates.open(certs, { kinds: SERVERS, hosts }, logger)
  const user = certs === undefined ? undefined : await requireAppPermission(db, app, hosts !== null)
  const audit = new AuditLog(logger, realClock)
  const callers = new CallerAuthenticator(realClock, (claim) => auth.call('identify', { app, ...claim }, LEASE_MS))
  // A host never sees a password of its callers, only a token that is worthless elsewhere.
  const authorization = dialerOptions.authorization ? async () => formatAuthorization(await db.auth.login({ app })) : null
  return {
    user,
    dialer: new Dialer({ ...dialerOptions, authorization, expects: SERVERS, mayBePlain: insecure }),
    tls: certificates && { certificates, allowsPlaintext: insecure, audit },
    admit: authenticator({
      allowsUnauthenticated: insecure,
      audit,
      identify: certificates && ((claim) => callers.identify(claim)),
    }),
  }
}

/** The store would refuse it too, but name a key instead of the right. Returns the user, unless it may host the app. */
async function requireAppPermission(db: Holdfast, app: string, isHost: boolean): Promise<string | undefined> {
  const { user, permissions } = await db.auth.whoAmI()
  const granted = new Permissions(permissions)
  if (granted.allowsApp('host', app, '*')) return undefined
  if (!isHost && granted.forApp(app).length > 0) return user
  const missing = isHost ? `the right host:${app}, which runs and http need` : `a right such as call:${app}/*`
  throw new HoldfastError('PERMISSION_DENIED', `the user ${user} lacks ${missing}`)
}
