import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { STUCK_AFTER_MS } from '../../jepsen-like-tests/cluster/health.js'
import { NodeProcess, type ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import type { Scope } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { NodeMetrics } from './node-metrics.js'

type Placement = Awaited<ReturnType<Holdfast['cluster']['placement']>>

interface ElasticClusterDeps {
  readonly cluster: ProcessCluster
  readonly db: Holdfast
  readonly scope: Scope
  /** Additional flags of `holdfast start` for the nodes that join. */
  readonly flags?: readonly string[]
}

/**
 * Adds nodes to a process cluster and removes them, and waits for rebalancing. Nodes are identified by their node ids.
 */
export class ElasticCluster {
  readonly #deps: ElasticClusterDeps
  /** The snapshot bytes received by each node, including nodes that have since stopped. */
  readonly #receivedBytes: Map<NodeProcess, number>

  constructor(deps: ElasticClusterDeps) {
    this.#deps = deps
    this.#receivedBytes = new Map(deps.cluster.nodes.map((node) => [node, 0]))
  }

  get endpoints(): string[] {
    return this.#running.map(({ clientAddress }) => clientAddress)
  }

  get #running(): NodeProcess[] {
    return [...this.#receivedBytes.keys()].filter(({ isUp }) => isUp)
  }

  async addNode(): Promise<number> {
    const { cluster, scope, flags = [] } = this.#deps
    const id = this.#receivedBytes.size + 1
    const [listen, peerListen, http] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
    const directory = join(dirname(cluster.nodes[0]!.directory), `node-${id}`)
    const node = new NodeProcess({
      addresses: { listen: listen!, peerListen: peerListen!, http: http! },
      directory,
      logFile: `${directory}.log`,
      join: this.#running.map(({ peerAddress }) => peerAddress),
      flags,
    })
    node.build = cluster.nodes[0]!.build
    scope.defer(`node ${id}`, () => node.close())
    node.start()
    this.#receivedBytes.set(node, 0)
    await this.#waitUntilLive(id)
    return id
  }

  #waitUntilLive(id: number): Promise<void> {
    return this.#waitUntil(`node ${id} joins`, ({ nodes }) => nodes.some((each) => each.id === id && isLive(each)))
  }

  #waitUntilDecommissioned(id: number): Promise<void> {
    return this.#waitUntil(`node ${id} leaves`, ({ nodes }) =>
      nodes.some((each) => each.id === id && each.membership === 'decommissioned'),
    )
  }

  /** Decommissions and stops a node. Resolves to the bytes that it stored before. */
  async decommission(id: number): Promise<number> {
    const node = await this.#processOf(id)
    const bytes = await this.bytesOn([id])
    await this.#deps.db.cluster.decommission(id)
    await this.#waitUntilDecommissioned(id)
    await this.#refreshCounters()
    await node.kill('SIGTERM')
    await this.waitUntilBalanced()
    return bytes
  }

  async kill(id: number): Promise<void> {
    await this.#refreshCounters()
    await (await this.#processOf(id)).kill('SIGKILL')
  }

  /** Waits until every range is fully replicated on running nodes, and the allocator has nothing left to move. */
  waitUntilBalanced(): Promise<void> {
    return this.#waitUntil(
      'the cluster is balanced',
      ({ balanced, problems, nodes }) =>
        balanced && problems.length === 0 && nodes.filter(isLive).length === this.#running.length,
    )
  }

  async bytesOn(ids: readonly number[]): Promise<number> {
    const { nodes } = await this.#deps.db.cluster.placement()
    return nodes.reduce((sum, { id, bytes }) => sum + (ids.includes(id) ? bytes : 0), 0)
  }

  async movedBytes(): Promise<number> {
    await this.#refreshCounters()
    return [...this.#receivedBytes.values()].reduce((a, b) => a + b)
  }

  /** Must also run before a node stops, because its counters are lost with the process. */
  async #refreshCounters(): Promise<void> {
    for (const node of this.#running)
      this.#receivedBytes.set(node, (await NodeMetrics.scrape(node.httpAddress)).snapshotBytesReceived)
  }

  async #processOf(id: number): Promise<NodeProcess> {
    const { nodes } = await this.#deps.db.cluster.status()
    return this.#running.find(({ clientAddress }) => clientAddress === nodes.find((each) => each.id === id)?.address)!
  }

  /**
   * Polls the placement report until the condition holds. Rebalancing can take very long, so this times out only if no
   * operation completes and no snapshot data moves.
   */
  async #waitUntil(description: string, condition: (placement: Placement) => boolean): Promise<void> {
    let lastProgress = { done: '', moved: -1, atMs: 0 }
    for (; ; await sleep(1_000)) {
      const crashed = [...this.#receivedBytes.keys()].find(
        ({ unrequestedExitStatus }) => unrequestedExitStatus !== null,
      )
      if (crashed !== undefined)
        throw new Error(`a node exited unexpectedly:\n${(await crashed.lastLines(5)).join('\n')}`)
      const placement = await this.#deps.db.cluster.placement({ timeout: 60_000 })
      if (condition(placement)) return
      const done = JSON.stringify(placement.completed)
      if (done !== lastProgress.done) lastProgress = { ...lastProgress, done, atMs: performance.now() }
      if (performance.now() - lastProgress.atMs <= STUCK_AFTER_MS) continue
      const moved = await this.movedBytes()
      if (moved === lastProgress.moved)
        throw new Error(
          `no progress for ${STUCK_AFTER_MS} ms while waiting until ${description}: ${JSON.stringify(placement)}`,
        )
      lastProgress = { done, moved, atMs: performance.now() }
    }
  }
}

function isLive({ health }: Placement['nodes'][number]): boolean {
  return health === 'up' || health === 'joining'
}
