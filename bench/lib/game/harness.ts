import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type NodeAddresses,
  type NodeProcess,
  type ProcessCluster,
  waitUntil,
} from '../../../jepsen-like-tests/cluster/processes.js'
import { ProxyNetwork } from '../../../jepsen-like-tests/network/proxies.js'
import { noFaults } from '../../../jepsen-like-tests/network/types.js'
import { startTestCluster } from '../../../jepsen-like-tests/runner/cluster.js'
import { type Scope, SkipError } from '../../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../../src/client/index.js'

const NODES = 3
const HOSTS = 3
/** A fault outlasts a failover plus the break between rounds, so that failure and recovery cause separate pauses. */
const FAULT_MS = 7_000
const READY_TIMEOUT_MS = 60_000

type Victim = NodeProcess | HostProcess

/** Each function injects a fault and then heals it. */
export const faults = {
  none: () => sleep(FAULT_MS),
  'host-kill': (harness) => restart(harness.randomHost(), 'SIGKILL'),
  'node-kill': async (harness) => restart(await harness.leader(), 'SIGKILL'),
  'host-pause': (harness) => pause(harness.randomHost()),
  'node-pause': async (harness) => pause(await harness.leader()),
  'host-partition': (harness) => harness.isolate(harness.randomHost()),
  'node-partition': async (harness) => harness.isolate(await harness.leader()),
  'host-term': (harness) => restart(harness.randomHost(), 'SIGTERM'),
  'node-term': async (harness) => restart(await harness.leader(), 'SIGTERM'),
} satisfies Record<string, (harness: GameHarness) => Promise<void>>

export type Fault = keyof typeof faults

async function restart(victim: Victim, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
  await victim.kill(signal)
  await sleep(FAULT_MS)
  await start(victim)
}

async function start(victim: Victim): Promise<void> {
  victim.start()
  await waitUntil('the process is ready', READY_TIMEOUT_MS, async () => (await victim.isReady()) || null)
}

async function pause({ pid }: Victim): Promise<void> {
  process.kill(pid, 'SIGSTOP')
  await sleep(FAULT_MS)
  process.kill(pid, 'SIGCONT')
}

/** Runs the game's nodes and hosts as separate processes, behind proxies that can partition the network. */
export class GameHarness {
  readonly cluster: ProcessCluster
  readonly #network: ProxyNetwork
  readonly #db: Holdfast
  readonly #hosts: readonly HostProcess[]
  /** All processes, ordered by their number in the proxy network. */
  readonly #processes: readonly Victim[]

  static async start(scope: Scope): Promise<GameHarness> {
    const out = await mkdtemp(join(tmpdir(), 'holdfast-game-'))
    scope.defer(out, () => rm(out, { recursive: true, force: true }))
    const { random } = Math
    const network = await ProxyNetwork.create({ scope, nodes: NODES + HOSTS, random })
    const cluster = await startTestCluster({ scope, out, nodes: NODES, network, nemeses: [], splitAt: [], random })
    const harness = new GameHarness(cluster, network, await cluster.connect())
    scope.defer('the hosts', () => Promise.all(harness.#hosts.map((host) => host.kill('SIGKILL'))))
    await Promise.all(harness.#hosts.map(start))
    return harness
  }

  private constructor(cluster: ProcessCluster, network: ProxyNetwork, db: Holdfast) {
    this.cluster = cluster
    this.#network = network
    this.#db = db
    this.#hosts = Array.from(
      { length: HOSTS },
      (_, index) => new HostProcess(network.addresses(NODES + index + 1), cluster),
    )
    this.#processes = [...cluster.nodes, ...this.#hosts]
    network.attachClients(this.#hosts)
  }

  /** Describes the process exits that were not caused by an injected fault. */
  get unexpectedExits(): string[] {
    return this.#processes.flatMap(({ unexpectedExits }, index) =>
      unexpectedExits.map(({ description }) => `a ${index < NODES ? 'node' : 'host'} ${description}`),
    )
  }

  randomHost(): HostProcess {
    return this.#hosts[Math.floor(Math.random() * HOSTS)]!
  }

  /** Returns the leader of the range that holds the game's data. */
  leader(): Promise<NodeProcess> {
    return waitUntil('a leader', READY_TIMEOUT_MS, async () => {
      const [{ nodes }, ranges] = await Promise.all([this.#db.cluster.status(), this.#db.cluster.ranges()])
      const address = nodes.find(({ id }) => id === ranges.at(-1)!.leader)?.address
      return this.cluster.nodes.find(({ clientAddress }) => clientAddress === address) ?? null
    })
  }

  /** Partitions the victim from all nodes, hosts and bots, and heals the partition after FAULT_MS. */
  async isolate(victim: Victim): Promise<void> {
    if (this.#network.whyNoPartitions !== null) throw new SkipError(this.#network.whyNoPartitions)
    const victimNumber = this.#processes.indexOf(victim) + 1
    const others = ['clients' as const, ...this.#processes.map((_, index) => index + 1)].filter(
      (other) => other !== victimNumber,
    )
    const blocks = others.flatMap((other) => [
      { from: victimNumber, to: other },
      { from: other, to: victimNumber },
    ])
    await this.#network.setFaults({ ...noFaults, blocks })
    await sleep(FAULT_MS)
    await this.#network.setFaults(noFaults)
  }
}

/** A child process that runs the host of examples/cards. */
class HostProcess {
  readonly unexpectedExits: { description: string }[] = []
  readonly #args: string[]
  readonly #env: NodeJS.ProcessEnv
  #child: ChildProcess | null = null
  #isReady = false

  constructor({ listen, advertise = listen }: NodeAddresses, { endpoints }: ProcessCluster) {
    this.#args = [listen, advertise]
    this.#env = { ...process.env, HOLDFAST_ENDPOINTS: endpoints.join() }
  }

  get pid(): number {
    if (this.#child === null) throw new Error(`a host ${this.unexpectedExits.at(-1)?.description}`)
    return this.#child.pid!
  }

  get isUp(): boolean {
    return this.#child !== null
  }

  async isReady(): Promise<boolean> {
    return this.#isReady
  }

  start(): void {
    const child = fork(new URL('../../../examples/cards/host.js', import.meta.url), this.#args, { env: this.#env })
    this.#child = child
    this.#isReady = false
    child.on('message', () => {
      this.#isReady = true
    })
    child.on('exit', (code, signal) => {
      this.#child = null
      if (!child.killed) this.unexpectedExits.push({ description: `exited unexpectedly: ${signal ?? code}` })
    })
  }

  async kill(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    if (this.#child?.kill(signal)) await once(this.#child, 'exit')
  }
}
