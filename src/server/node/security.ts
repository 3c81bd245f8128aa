import type { ClientCore } from '../../client/core.js'
import { AuditLog } from '../../common/access/audit.js'
import type { Logger, Metrics } from '../../common/base/ports.js'
import { Dialer } from '../../common/grpc/dialer.js'
import type { NodeSecurity } from '../../common/protocol/status.js'
import { Certificates } from '../../common/security/certificates.js'
import { authenticator } from '../../common/security/credentials.js'
import { UserStore } from '../../common/security/users.js'
import { realClock } from './real-ports.js'

const INSECURE_WARNING =
  '--insecure: connections require neither TLS nor authentication, so anyone who can reach this node can read and change all data and users, ' +
  'or join the cluster, and anyone on the network can see the data'

interface SecurityDeps {
  readonly certs: string | undefined
  readonly insecure: boolean
  /** The host names or addresses that others dial, which the certificate must cover. */
  readonly hosts: readonly string[]
  readonly logger: Logger
  readonly metrics: Metrics
  /** Returns the node's internal client, which is used to read and write users and roles. */
  core(): ClientCore
  /** Whether the internal client reaches this very node at the address. */
  isOwnAddress(address: string): boolean
}

/**
 * Sets up the TLS, authentication and audit log that all listeners and outgoing connections of a node share.
 *
 * @throws HoldfastError INVALID_ARGUMENT if the certificates are not valid for this node.
 */
export async function openSecurity({ certs, insecure, hosts, logger, metrics, core, isOwnAddress }: SecurityDeps) {
  const certificates = certs === undefined ? null : await Certificates.open(certs, { kinds: ['node'], hosts }, logger)
  const audit = new AuditLog(logger, realClock, () => metrics.count('requests_rejected_total', 1))
  const users = new UserStore(core, realClock)
  const createAuthenticator = (options: { allowStale: boolean }) =>
    authenticator({
      allowsUnauthenticated: insecure,
      audit,
      identify: certificates && ((claim, from) => users.identify(claim, from, options)),
    })
  const mode: NodeSecurity = insecure ? 'insecure' : certificates === null ? 'loopback' : 'tls'
  if (insecure) logger.log('warn', INSECURE_WARNING)
  // Make the counter appear in scrapes before the first rejection.
  metrics.count('requests_rejected_total', 0)
  return {
    mode,
    audit,
    users,
    dialer: new Dialer({ certificates, allowPlaintext: insecure, isOwnAddress }),
    tls: certificates && { certificates, allowsPlaintext: insecure, audit },
    authenticate: createAuthenticator({ allowStale: false }),
    /**
     * Authenticates metrics scrapes. If the users and roles cannot be read, it uses the last known ones, because
     * metrics matter most during an outage.
     */
    authenticateMonitor: createAuthenticator({ allowStale: true }),
  }
}
