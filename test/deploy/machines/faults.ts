// The faults through which the app must serve. None sends a reset or an ICMP error, as a closed port would.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Machine } from './rack.js'
import type { Roles, Site } from './site.js'
import { type Report, Visitors } from './visitors.js'

export interface Fault {
  readonly name: string
  /** For how long Holdfast deliberately does nothing about this fault. */
  readonly toleratedMs?: number
  inject(site: Site, roles: Roles): Promise<unknown>
  /** Undoes whatever `inject` did apart from dropping packets at the switch. */
  repair?(site: Site, roles: Roles): Promise<unknown>
}

const CLUSTER = { address: '10.0.0.1-10.0.0.3' }
const ANYWHERE = { address: '0.0.0.0/0' }
const FLAPS_MS = [500, 3_000, 1_500, 6_000]

type Endpoint = Pick<Machine, 'address'>

const oneWay = (from: Endpoint, to: Endpoint) => `ip saddr ${from.address} ip daddr ${to.address}`
const between = (a: Endpoint, b: Endpoint, match = '') => [`${oneWay(a, b)} ${match}`, `${oneWay(b, a)} ${match}`]
export const allPacketsOf = (machine: Machine) => between(machine, ANYWHERE)

function dropping(name: string, matches: (roles: Roles, site: Site) => string[]): Fault {
  return { name, inject: (site, roles) => site.rack.drop(...matches(roles, site)) }
}

/** `pids` is a command that lists the processes. */
function freezing(name: string, pids: string): Fault {
  return {
    name,
    inject: (_, { first }) => first.run(`kill -STOP $(${pids})`),
    repair: (_, { first }) => first.run('systemctl kill --signal CONT holdfast holdfast-runner'),
  }
}

const mainPidOf = (unit: string) => `systemctl show --value --property MainPID ${unit}`

export const FAULTS: readonly Fault[] = [
  {
    name: 'a machine loses power',
    async inject({ rack }, { first }) {
      await rack.drop(...allPacketsOf(first))
      await first.cutPower()
    },
    repair: (_, { first }) => first.boot(),
  },
  dropping('a machine is cut off from the other two', ({ first }) => between(first, CLUSTER)),
  dropping('a machine can send to the other two, but not receive', ({ first }) => [oneWay(CLUSTER, first)]),
  dropping('a machine can receive from the other two, but not send', ({ first }) => [oneWay(first, CLUSTER)]),
  dropping('the link between the two hosts is cut', ({ first, second }) => between(first, second)),
  dropping('the link between a host and the third machine is cut', ({ first, spare }) => between(first, spare)),
  dropping('the link between a machine and the balancer is cut', ({ first }, { balancer }) => between(first, balancer)),
  dropping('a firewall blocks the ports of all hosts', () => [`${oneWay(CLUSTER, CLUSTER)} tcp dport 7100-7399`]),
  dropping('a machine loses one packet in twenty', ({ first }) => between(first, ANYWHERE, 'numgen random mod 20 0')),
  dropping('an MTU black hole separates a machine from the other two', ({ first }) =>
    between(first, CLUSTER, 'ip length gt 1400'),
  ),
  {
    name: 'a link flaps',
    async inject({ rack }, { first }) {
      for (const downMs of FLAPS_MS) {
        await rack.drop(...allPacketsOf(first))
        await sleep(downMs)
        await rack.stopDropping()
        await sleep(2_000)
      }
    },
  },
  {
    name: 'a firewall forgets its connections',
    inject: (_, { first }) =>
      first.nft(
        'add table ip amnesia',
        'add chain ip amnesia input { type filter hook input priority -1; }',
        'add rule ip amnesia input tcp flags syn ct mark set 1',
        'add rule ip amnesia input iif eth0 ct mark != 1 drop',
      ),
    repair: (_, { first }) => first.nft('delete table ip amnesia'),
  },
  freezing('a node freezes', mainPidOf('holdfast')),
  freezing('a runner freezes', mainPidOf('holdfast-runner')),
  // A frozen host looks like a busy one, whose requests must not be cut off.
  { ...freezing('a host freezes', `pgrep --parent $(${mainPidOf('holdfast-runner')})`), toleratedMs: 30_000 },
]

export interface FaultReport extends Report {
  /** The pauses until the repair. A machine that boots takes CPU time from the others, as they all share the same cores. */
  readonly pausesBeforeRepairMs: Report['pausesMs']
}

/** Returns what visitors saw from before a fault until after its repair. Fails unless service returns while it lasts. */
export async function visitDuring(site: Site, fault: Fault): Promise<FaultReport> {
  const roles = await site.waitUntilHealthy()
  const visitors = await Visitors.start(site)
  let pausesBeforeRepairMs: Report['pausesMs']
  try {
    await site.rack.terminal.run(`# ${fault.name}, with hosts on ${roles.first.name} and ${roles.second.name}`)
    await fault.inject(site, roles)
    await visitors.waitUntilServed()
    pausesBeforeRepairMs = visitors.report.pausesMs
  } finally {
    await site.rack.stopDropping()
    await fault.repair?.(site, roles)
    await site.waitUntilHealthy().finally(() => visitors.finish())
  }
  return { ...visitors.report, pausesBeforeRepairMs }
}

export const ROLLING_REBOOT: Fault = {
  name: 'each machine is rebooted in turn',
  async inject(site) {
    for (const machine of site.machines) {
      await machine.shutDown()
      await site.rack.drop(...allPacketsOf(machine))
      await machine.boot()
      await site.rack.stopDropping()
      await site.waitUntilHealthy()
    }
  },
}
