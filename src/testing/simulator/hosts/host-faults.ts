import type { SeededRandom } from '../world/random.js'
import type { SimHost } from './host.js'
import type { SimHosts } from './hosts.js'

const HOUR_MS = 3_600_000

/** Starts a fault on a host, and returns a function that ends it. */
type StartHostFault = (host: SimHost, hosts: SimHosts, random: SeededRandom) => () => void

const hostFaults = {
  crash(host, hosts) {
    const { process } = host
    host.crash()
    return () => host.state === 'crashed' && host.process === process && hosts.restartInBackground(host)
  },
  pause(host) {
    host.pause()
    return () => host.resume()
  },
  /** Like `pause`, but the host's monotonic clock stops too. */
  suspend(host) {
    host.process.pause({ suspended: true })
    return () => host.resume()
  },
  isolated: (host) => host.partition('everything'),
  'partitioned from nodes': (host) => host.partition('nodes'),
  'partitioned from hosts': (host) => host.partition('hosts'),
  'partitioned from callers': (host) => host.partition('callers'),
  /** The host can still write to the store, while all other hosts and callers consider it dead. */
  zombie: (host) => host.partition('apps'),
  /** The host's writes are applied, but it never receives the replies. */
  'deaf to nodes'({ endpoint }, { cluster }) {
    const { network } = cluster
    const nodes = [...cluster.nodes]
    for (const node of nodes) network.block(node.endpoint, endpoint)
    return () => {
      for (const node of nodes) network.unblock(node.endpoint, endpoint)
    }
  },
  reset(host, hosts) {
    hosts.network.reset(host.endpoint)
    return () => {}
  },
  clock(host, _, random) {
    host.skewClock(random.pick([-HOUR_MS, HOUR_MS]))
    return () => host.skewClock(0)
  },
} satisfies Record<string, StartHostFault>

export type HostFault = keyof typeof hostFaults
export const HOST_FAULTS = Object.keys(hostFaults) as readonly HostFault[]

export interface HostFaultOptions {
  /** The virtual time by which all faults have ended. */
  readonly untilMs: number
  readonly kinds: readonly HostFault[]
  /** Mean time between the end of a fault and the next. */
  readonly gapMs: number
  /** Called when a fault is due. If it returns false, the fault is skipped. */
  mayInject(kind: HostFault): boolean
}

/**
 * Schedules a sequence of random faults for a host. Most are short, but some outlast the timeouts of its calls to the
 * store.
 */
export function scheduleHostFaults(hosts: SimHosts, host: SimHost, options: HostFaultOptions): void {
  const { scheduler, trace } = hosts.cluster
  const random = hosts.cluster.random.fork(`faults of ${host.endpoint}`)
  for (let inMs = 0; ;) {
    inMs += random.between(0, 2 * options.gapMs)
    const kind = random.pick(options.kinds)
    const longestMs = random.pick(kind === 'deaf to nodes' ? [6_000] : [300, 2_500, 6_000])
    const forMs = Math.min(random.between(0.2, 1) * longestMs, options.untilMs - scheduler.nowMs - inMs)
    if (forMs <= 0) return
    const inject = () => {
      if (host.state !== 'up' || host.process.isPaused || !options.mayInject(kind)) return
      trace.event(scheduler.nowMs, host.endpoint, kind, 'for', Math.round(forMs))
      scheduler.schedule(forMs, hostFaults[kind](host, hosts, random), true)
    }
    scheduler.schedule(inMs, inject, true)
    inMs += forMs
  }
}
