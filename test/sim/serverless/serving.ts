/** Scenarios in which visitors reach an app through a load balancer, while its machines and their links fail. */
import { every } from '../../../src/app/runtime/base/timing.js'
import { onAbort } from '../../../src/common/base/abort.js'
import type { Machine } from './machine.js'
import type { Model } from './model.js'
import { APP, type Platform } from './platform.js'

const HEALTH_CHECK_MS = 500
const REQUEST_INTERVAL_MS = 100
const SLOW_MS = 1_000
/** No request may be left without an answer or an error for this long, unless its runner's machine is dead. */
const HUNG_MS = 15_000
const FAULT_MS = 10_000
/** This allows for a few failed elections of the store. */
const PAUSE_MS_MAX = 8_000

/** Starts a fault of `victim`, which has a host, and returns the function that ends it. */
type NetworkFault = (platform: Platform, victim: Machine) => () => unknown

const NETWORK_FAULTS = {
  'a machine loses power': (platform, victim) => {
    const heal = isolate(platform, victim, { includesNodes: true })
    victim.crash()
    return heal
  },
  'a machine is cut off': (platform, victim) => isolate(platform, victim, { includesNodes: true }),
  'a firewall blocks the ports of hosts': (platform, victim) => isolate(platform, victim, { includesNodes: false }),
  'the link between two hosts is cut': (platform, victim) => {
    const others = platform.machines.filter((machine) => machine !== victim)
    const other = others.find(({ children }) => children.size > 0) ?? others[0]!
    return platform.network.cut(victim, other, { includesNodes: true })
  },
  'the link between a host and a machine without one is cut': (platform, victim) => {
    const others = platform.machines.filter((machine) => machine !== victim)
    const other = others.find(({ children }) => children.size === 0) ?? others[0]!
    return platform.network.cut(victim, other, { includesNodes: true })
  },
  'a runner is restarted': (platform, victim) => {
    const restarted = victim.close().then(() => platform.addMachine())
    return () => restarted
  },
} satisfies Record<string, NetworkFault>

type FaultName = keyof typeof NETWORK_FAULTS

function isolate({ machines, network }: Platform, victim: Machine, options: { includesNodes: boolean }): () => void {
  const heals = machines.filter((each) => each !== victim).map((each) => network.cut(victim, each, options))
  return () => {
    for (const heal of heals) heal()
  }
}

interface Visit {
  readonly startMs: number
  readonly endMs: number
  readonly isServed: boolean
}

/** Sends requests to the runners in turn, except to those that have failed their last health check. */
class Balancer {
  readonly #platform: Platform
  readonly #visits: Promise<Visit>[] = []
  readonly #timers: (() => void)[]
  #ready: Machine[]

  constructor(platform: Platform) {
    this.#platform = platform
    this.#ready = platform.machines
    this.#timers = [
      every(platform.clock, HEALTH_CHECK_MS, () => void this.#checkHealth()),
      every(platform.clock, REQUEST_INTERVAL_MS, () => this.#visits.push(this.#visit(this.#visits.length))),
    ]
  }

  stop(): Promise<Visit[]> {
    for (const cancel of this.#timers) cancel()
    return Promise.all(this.#visits)
  }

  async #checkHealth(): Promise<void> {
    const { machines } = this.#platform
    const reasons = await Promise.all(machines.map(async ({ started }) => (await started).whyNotReady(APP)))
    this.#ready = machines.filter((_, at) => reasons[at] === null)
  }

  async #visit(number: number): Promise<Visit> {
    const platform = this.#platform
    const startMs = platform.cluster.nowMs
    const machine = this.#ready[number % this.#ready.length]
    if (machine === undefined) return { startMs, endMs: startMs, isServed: false }
    const hung = platform.sleep(HUNG_MS).then(() => 'hung' as const)
    const outcome = await Promise.race([this.#forward(machine, `${number % 4}`), hung])
    platform.check(outcome !== 'hung' || !machine.process.isAlive, `a request through ${machine.name} has hung`)
    return { startMs, endMs: platform.cluster.nowMs, isServed: outcome === true }
  }

  /** Does what a runner's proxy and a host's gateway do, and returns whether the request was served. */
  async #forward(machine: Machine, id: string): Promise<boolean> {
    const { network } = this.#platform
    const runner = await machine.started
    for (;;) {
      const gateways = await runner.httpAddresses(APP, new AbortController().signal)
      if (gateways.length === 0) return false
      for (const gateway of gateways) {
        const child = network.gateways.get(gateway.address)!
        const lost = new Promise<false>((resolve) => onAbort(gateway.lost, () => resolve(false)))
        // The client may have had this connection before the cut, so it cannot count on another attempt.
        if (network.isCut(machine, child.machine)) return lost
        if (child.host!.state !== 'up') continue
        const call = child.host!.entity('counter', id).add!()
        return Promise.race([lost, call.then(() => true).catch(() => false)])
      }
      await this.#platform.sleep(50)
    }
  }
}

/**
 * Service returns while a fault lasts, and no request hangs. Returns the time from the start of the fault until the last
 * failed request began or the last slow one was answered.
 */
export async function networkFault(
  platform: Platform,
  model: Model,
  name = platform.random.pick(Object.keys(NETWORK_FAULTS) as FaultName[]),
  settings: { maxHosts?: number } = {},
): Promise<number> {
  const { cluster, random } = platform
  platform.count(`network: ${name}`)
  while (platform.machines.length < 3) await platform.addMachine()
  for (const [at, machine] of platform.machines.entries()) machine.node = cluster.nodes[at]!.endpoint
  await platform.sleep(4_000)
  await platform.deploy(model.program({ idleTimeoutMs: 10_000, ...settings }), { minHealthyTime: 0 })
  const balancer = new Balancer(platform)
  await platform.sleep(random.between(4_000, 5_000))
  const faultMs = cluster.nowMs
  const heal = NETWORK_FAULTS[name](
    platform,
    random.pick(platform.machines.filter(({ children }) => children.size > 0)),
  )
  await platform.sleep(FAULT_MS)
  const visits = (await balancer.stop()).filter(({ endMs }) => endMs > faultMs)
  await heal()

  const failedMs = visits.filter(({ isServed }) => !isServed).map(({ startMs }) => startMs)
  const slowMs = visits.filter((each) => each.isServed && each.endMs - each.startMs > SLOW_MS).map(({ endMs }) => endMs)
  const pauseMs = Math.max(faultMs, ...failedMs, ...slowMs) - faultMs
  platform.check(pauseMs <= PAUSE_MS_MAX, `after ${name}, the app has paused for ${pauseMs} ms`)
  platform.check(name !== 'a runner is restarted' || failedMs.length === 0, 'a restart has failed requests')
  return pauseMs
}
