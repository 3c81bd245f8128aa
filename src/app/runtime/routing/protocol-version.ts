/** Keeps processes apart that have no version of the host protocol in common (decision 0117). */
import { clusterIdOf } from '../../../client/cluster-id.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { type HostRow, keys } from '../../model/entity/rows.js'
import { type Failure, failure, HOST_PROTOCOL_VERSION } from '../base/messages.js'
import type { AppPorts } from '../base/ports.js'
import { HOST_EXPIRY_MS } from './failure-detector.js'
import { hostsOfCluster, type Registry, readRegistry } from './registry.js'

export function speaksOurProtocol({ protocols }: HostRow): boolean {
  return protocols.includes(HOST_PROTOCOL_VERSION)
}

/** Says why this process cannot use a host. The host is the newer one, because `readRegistry` refuses older ones. */
export function describeMismatch(name: string, { protocols }: HostRow): string {
  const problem = `host ${name} speaks version ${protocols.join(' or ')} of the host protocol, and this process version ${HOST_PROTOCOL_VERSION}`
  return `${problem}; ${adviceFor({ isHostOlder: false })}`
}

/** Returns the reply to all requests of a peer whose `hello` has named another version. */
export function refusalOf(protocol: number, { isHost }: { isHost: boolean }): Failure {
  const problem = `the host speaks version ${HOST_PROTOCOL_VERSION} of the host protocol, and this process version ${protocol}`
  const message = `${problem}; ${adviceFor({ isHostOlder: HOST_PROTOCOL_VERSION < protocol })}`
  // A host must keep its messages and tasks for later, so it gets an error that is retried.
  return failure({ code: isHost ? 'UNAVAILABLE' : 'FAILED_PRECONDITION', message })
}

function adviceFor({ isHostOlder }: { isHostOlder: boolean }): string {
  return isHostOlder
    ? "stop all of the app's older hosts and runners, and then start them with this release of Holdfast"
    : "upgrade this process to the hosts' release of Holdfast"
}

/**
 * Throws `FAILED_PRECONDITION` if the app has a running host that this one could not talk to. The two would keep taking
 * shards from each other.
 */
export async function rejectIncompatibleHosts(ports: Pick<AppPorts, 'db' | 'clock'>, app: string) {
  const registry = await readRegistry(ports.db, app)
  const [incompatible] = await selectRunningHosts(ports, app, registry, (host) => !speaksOurProtocol(host))
  if (incompatible === undefined) return
  throw new HoldfastError('FAILED_PRECONDITION', `cannot host the app ${app}: ${describeMismatch(...incompatible)}`)
}

/** Returns those of the selected hosts that are running. That takes a few seconds, unless none is registered as alive. */
export async function selectRunningHosts(
  { db, clock }: Pick<AppPorts, 'db' | 'clock'>,
  app: string,
  { hosts }: Registry,
  isSelected: (host: HostRow) => boolean,
): Promise<[name: string, host: HostRow][]> {
  const local = hostsOfCluster(hosts, await clusterIdOf(db))
  const selected = local.filter(([, host]) => host.silentSinceMs === null && isSelected(host))
  // Hosts are marked as expired by other hosts. If all were killed, their rows still look alive. So wait, and see
  // whether the host writes another heartbeat.
  const isRunning = async (name: string) => {
    const before = await db.getEntry(keys.heartbeat(app, name))
    await new Promise<void>((resolve) => clock.setTimer(HOST_EXPIRY_MS, resolve))
    const after = await db.getEntry(keys.heartbeat(app, name))
    return after !== undefined && after.version !== before?.version
  }
  const verdicts = await Promise.all(selected.map(([name]) => isRunning(name)))
  return selected.filter((_, at) => verdicts[at])
}
