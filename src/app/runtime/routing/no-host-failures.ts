/**
 * The failures of a request that the router cannot send to any host, one function for each case. Only `typeNeverHosted`
 * is final. Callers retry the others, so that a call can outlast the replacement of the hosts.
 */
import { formatArgument } from '../../../common/base/arguments.js'
import { type Failure, failure, unavailable } from '../base/messages.js'

const DOWN_REASONS_MAX = 3

/** What the router knows about a shard for which it has found no host. */
export interface UnservedShard {
  readonly app: string
  readonly type: string
  /** See `Router.minVersionOf`. */
  readonly minVersion: number
  /** For each live host that could serve the shard, why this process cannot connect to it. */
  readonly downReasons: readonly string[]
}

/** The registry does not have the type. `knownTypes` are the user's types that it does have. */
export function typeNeverHosted(app: string, type: string, knownTypes: readonly string[]): Failure {
  const known = knownTypes.length === 0 ? 'nor any other type' : `only ${knownTypes.join(', ')}`
  const message =
    `no host of the app ${app} has ever run ${formatArgument(type)}, ${known}; ` +
    `start a process that lists it in createApp(db, { name: '${app}', … }), or deploy a file that exports it`
  return failure({ code: 'NOT_FOUND', message })
}

/** The user starts the app's hosts, and none that has the type is running. */
export function noSelfManagedHost(shard: UnservedShard): Failure {
  return unavailable(
    `no host that can be reached runs ${describeNeededType(shard)}; ` +
      `start a process that lists it in createApp(db, { name: '${shard.app}', … })`,
  )
}

/** The user starts the app's hosts. Some that have the type are registered, but this process cannot connect to them. */
export function selfManagedHostsUnreachable(shard: UnservedShard): Failure {
  return unavailable(
    `no host that can be reached runs ${describeNeededType(shard)} ${describeDownHosts(shard)}; ` +
      'callers connect to hosts directly, so a tunnel or load balancer to the nodes is not enough. ' +
      `If the hosts are down: start a process that lists it in createApp(db, { name: '${shard.app}', … })`,
  )
}

/** The app is deployed, and its runners have not started a host for the type. */
export function noDeployedHost(shard: UnservedShard): Failure {
  return unavailable(
    `no host that can be reached runs ${describeNeededType(shard)}; ` +
      `to see why, run \`holdfast app status ${shard.app}\``,
  )
}

/** The app is deployed. Some hosts that have the type are registered, but this process cannot connect to them. */
export function deployedHostsUnreachable(shard: UnservedShard): Failure {
  return unavailable(
    `no host that can be reached runs ${describeNeededType(shard)} ${describeDownHosts(shard)}; ` +
      'callers connect to hosts directly, so a tunnel or load balancer to the nodes is not enough. ' +
      `If the hosts are down: to see why, run \`holdfast app status ${shard.app}\``,
  )
}

/**
 * The app is deployed and has hosts, but none of them has the type. This is not final, because a host of a newer
 * release that has the type may be starting.
 */
export function typeNotInRelease(shard: UnservedShard): Failure {
  return unavailable(
    `no host that can be reached runs ${describeNeededType(shard)}; ` +
      `the running release of ${shard.app} does not export it; ` +
      `deploy one that does, or run \`holdfast rollback ${shard.app}\``,
  )
}

function describeNeededType({ type, minVersion }: UnservedShard): string {
  return minVersion > 1 ? `${type} with version ${minVersion} or higher` : type
}

function describeDownHosts({ downReasons }: UnservedShard): string {
  return downReasons
    .slice(0, DOWN_REASONS_MAX)
    .map((reason) => `(${reason})`)
    .join(' ')
}
