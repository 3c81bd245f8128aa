/** Says why a runner cannot pass its HTTP connections to a host on another machine. Pure. */
import type { HostLoad } from '../../app/for-runners.js'
import type { PlannedHost, RunnerHeartbeat, RunnerRow } from './rows.js'

type NamedRunner = RunnerRow & RunnerHeartbeat & { readonly name: string }

/**
 * Whether a client that dials `runner` would reject the certificate of a host, because that names nothing except other
 * machines. Any further name, such as a wildcard or that of a service, may be the one that clients verify.
 */
export function isCertifiedForOthers(
  { certificateNames }: Pick<HostLoad, 'certificateNames'>,
  runner: RunnerRow,
  runners: readonly RunnerRow[],
): boolean {
  const isOtherMachine = (name: string) => name !== runner.address && runners.some(({ address }) => address === name)
  return certificateNames?.every(isOtherMachine) === true
}

export function cannotReach({ unreachable = [] }: RunnerHeartbeat, { probeAddress }: RunnerRow): boolean {
  return probeAddress !== undefined && unreachable.includes(probeAddress)
}

/** Returns which of the runners cannot connect to `runner`, with advice, or null if all can. */
export function explainPartition(runner: NamedRunner, runners: readonly NamedRunner[]): string | null {
  const blocked = runners.filter((other) => cannotReach(other, runner)).map(({ name }) => name)
  if (blocked.length === 0) return null
  const advice = 'check that its machine is up, and that no firewall blocks its --host-ports'
  return `the runner ${runner.name} at ${runner.probeAddress} cannot be reached from ${blocked.join(', ')}; ${advice}`
}

/** Returns why clients of one of the runners would reject a host's certificate, with advice, or null if none would. */
export function explainWrongCertificate(
  app: string,
  host: Pick<PlannedHost, 'id'> & { readonly load: HostLoad | null },
  runners: readonly NamedRunner[],
): string | null {
  const rejected = runners.find(
    (runner) => runner.httpApps?.includes(app) && isCertifiedForOthers(host.load ?? {}, runner, runners),
  )
  if (rejected === undefined) return null
  const addresses = [...new Set(runners.flatMap(({ address }) => address ?? []))].sort()
  const problem = `the certificate of host-${host.id} is not for ${rejected.address}, whose runner passes connections to it`
  const command = `holdfast cert create certs --host ${app}=${addresses.join()}`
  const advice = `issue one for all machines with \`${command}\`, adding any name that your load balancer verifies`
  return `${problem}; ${advice}, and copy it to each runner's --app-certs`
}
