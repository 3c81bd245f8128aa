import { AuditLog } from '../common/access/audit.js'
import type { Logger, Metrics } from '../common/base/ports.js'
import type { ClientCore } from '../client/core.js'
import type { NodeSecurity } from '../common/protocol/status.js'
import { Certificates } from '../common/security/certificates.js'
import { authenticator } from '../common/security/credentials.js'
import { UserStore } from '../common/security/users.js'
import { Dialer } from '../common/grpc/dialer.js'
import { realClock } from './real-ports.js'

const GIVEN_UP =
  '--insecure: connections need neither TLS nor a user, so whoever reaches this node can read and change all data and users, ' +
  'or join as a node, and whoever sees the network sees the data'

interface Parts {
  readonly certs: string | undefined
  readonly insecure: boolean
  /** The names or addresses under which this node is dialled. */
  readonly hosts: readonly string[]
  readonly logger: Logger
  readonly metrics: Metrics
  /** The node's own client of the cluster, and whether an address is the one at which that reaches this node. */
  core(): ClientCore
  isOwn(address: string): boolean
}

/** What the listeners and connections of a node share. @throws HoldfastError INVALID_ARGUMENT for unfit certificates. */
export async function openSecurity({ certs, insecure, hosts, logger, metrics, core, isOwn: isOwnAddress }: Parts) {
  const certificates = certs === undefined ? null : await Certificates.open(certs, { kinds: ['node'], hosts }, logger)
  const audit = new AuditLog(logger, realClock, () => metrics.count('requests_rejected_total', 1))
  const users = new UserStore(core, realClock)
  const checking = (how: { allowStale: boolean }) =>
    authenticator({
      allowsUnauthenticated: insecure,
      audit,
      identify: certificates && ((claim, from) => users.identify(claim, from, how)),
    })
  const mode: NodeSecurity = insecure ? 'insecure' : certificates === null ? 'loopback' : 'tls'
  if (insecure) logger.log('warn', GIVEN_UP)
  metrics.count('requests_rejected_total', 0)
  return {
    mode,
    audit,
    users,
    dialer: new Dialer({ certificates, allowPlaintext: insecure, isOwnAddress }),
    tls: certificates && { certificates, allowsPlaintext: insecure, audit },
    authenticate: checking({ allowStale: false }),
    /** Metrics matter most when the meta range can't be reached. */
    authenticateMonitor: checking({ allowStale: true }),
  }
}
