import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Scope, SkipError } from '../../../jepsen-like-tests/runner/command.js'
import { ProxyNetwork } from '../../../jepsen-like-tests/network/proxies.js'
import { noFaults } from '../../../jepsen-like-tests/network/types.js'
import {
  eventually,
  type NodeAddresses,
  type NodeProcess,
  type ProcessCluster,
} from '../../../jepsen-like-tests/cluster/processes.js'
import { startTestCluster } from '../../../jepsen-like-tests/runner/cluster.js'
import type { Holdfast } from '../../../src/client/index.js'

const NODES = 3
const HOSTS = 3
/** Longer than the bar and a break between rounds, so that no pause adds up the failure and the return. */
const FAULT_MS = 7_000
const READY_MS = 60_000

type Victim = NodeProcess | HostProcess

/** Each causes the fault, and ends it. */
export const faults = {
  none: () => sleep(FAULT_MS),
  'host-kill': (stage) => restart(stage.anyHost(), 'SIGKILL'),
  'node-kill': async (stage) => restart(await stage.leader(), 'SIGKILL'),
  'host-stop': (stage) => pause(stage.anyHost()),
  'node-stop': async (stage) => pause(await stage.leader()),
  'host-cut': (stage) => stage.cutOff(stage.anyHost()),
  'node-cut': async (stage) => stage.cutOff(await stage.leader()),
  'host-term': (stage) => restart(stage.anyHost(), 'SIGTERM'),
  'node-term': async (stage) => restart(await stage.leader(), 'SIGTERM'),
} satisfies Record<string, (stage: Stage) => Promise<void>>

export type Fault = keyof typeof faults

async function restart(victim: Victim, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
  await victim.kill(signal)
  await sleep(FAULT_MS)
  await start(victim)
}

async function start(victim: Victim): Promise<void> {
  victim.start()
  await eventually('the start of a process', READY_MS, async () => (await victim.isReady()) || null)
}

async function pause({ pid }: Victim): Promise<void> {
  process.kill(pid, 'SIGSTOP')
  await sleep(FAULT_MS)
  process.kill(pid, 'SIGCONT')
}

/** Nodes and hosts in processes of their own, each behind proxies. */
export class Stage {
  readonly cluster: ProcessCluster
  readonly #network: ProxyNetwork
  readonly #db: Holdfast
  readonly #hosts: readonly HostProcess[]
  /** In the order of their numbers in the network. */
  readonly #all: readonly Victim[]

  static async start(scope: Scope): Promise<Stage> {
    const out = await mkdtemp(join(tmpdir(), 'holdfast-game-'))
    scope.defer(out, () => rm(out, { recursive: true, force: true }))
    const { random } = Math
    const network = await ProxyNetwork.create({ scope, nodes: NODES + HOSTS, random })
    const cluster = await startTestCluster({ scope, out, nodes: NODES, network, nemeses: [], splitAt: [], random })
    const stage = new Stage(cluster, network, await cluster.connect())
    scope.defer('the hosts', () => Promise.all(stage.#hosts.map((host) => host.kill('SIGKILL'))))
    await Promise.all(stage.#hosts.map(start))
    return stage
  }

  private constructor(cluster: ProcessCluster, network: ProxyNetwork, db: Holdfast) {
    this.cluster = cluster
    this.#network = network
    this.#db = db
    this.#hosts = Array.from({ length: HOSTS }, (_, at) => new HostProcess(network.addresses(NODES + at + 1), cluster))
    this.#all = [...cluster.nodes, ...this.#hosts]
    network.attachClients(this.#hosts)
  }

  /** Ends of processes that no fault has caused. */
  get unexpectedExits(): string[] {
    return this.#all.flatMap(({ unexpectedExits }, at) =>
      unexpectedExits.map(({ description }) => `a ${at < NODES ? 'node' : 'host'} ${description}`),
    )
  }

  anyHost(): HostProcess {
    return this.#hosts[Math.floor(Math.random() * HOSTS)]!
  }

  /** Of the one range that has all data. */
  leader(): Promise<NodeProcess> {
    return eventually('a leader', READY_MS, async () => {
      const [{ nodes }, ranges] = await Promise.all([this.#db.cluster.status(), this.#db.cluster.ranges()])
      const address = nodes.find(({ id }) => id === ranges.at(-1)!.leader)?.address
      return this.cluster.nodes.find(({ clientAddress }) => clientAddress === address) ?? null
    })
  }

  /** From all nodes, hosts and bots, in both directions. */
  async cutOff(victim: Victim): Promise<void> {
    if (this.#network.whyNoPartitions !== null) throw new SkipError(this.#network.whyNoPartitions)
    const own = this.#all.indexOf(victim) + 1
    const others = ['clients' as const, ...this.#all.map((_, at) => at + 1)].filter((other) => other !== own)
    const blocks = others.flatMap((other) => [
      { from: own, to: other },
      { from: other, to: own },
    ])
    await this.#network.setFaults({ ...noFaults, blocks })
    await sleep(FAULT_MS)
    await this.#network.setFaults(noFaults)
  }
}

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
      if (!child.killed) this.unexpectedExits.push({ description: `ended by itself: ${signal ?? code}` })
    })
  }

  async kill(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    if (this.#child?.kill(signal)) await once(this.#child, 'exit')
  }
}
