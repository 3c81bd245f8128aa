import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Scope } from '../../jepsen-like-tests/runner/command.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { NodeProcess, type ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { STUCK_AFTER_MS } from '../../jepsen-like-tests/cluster/health.js'
import type { Holdfast } from '../../src/client/index.js'
import { Page } from './node-metrics.js'

type Placement = Awaited<ReturnType<Holdfast['cluster']['placement']>>

interface Parts {
  readonly cluster: ProcessCluster
  readonly flags: readonly string[]
  readonly db: Holdfast
  readonly scope: Scope
}

/** A cluster of processes that nodes join and leave. They are named by their ids. */
export class ElasticCluster {
  readonly #parts: Parts
  /** All nodes that there were, with the bytes of the snapshots that they have received. */
  readonly #received: Map<NodeProcess, number>

  constructor(parts: Parts) {
    this.#parts = parts
    this.#received = new Map(parts.cluster.nodes.map((node) => [node, 0]))
  }

  get endpoints(): string[] {
    return this.#running.map(({ clientAddress }) => clientAddress)
  }

  get #running(): NodeProcess[] {
    return [...this.#received.keys()].filter(({ isUp }) => isUp)
  }

  async join(): Promise<number> {
    const { cluster, flags, scope } = this.#parts
    const id = this.#received.size + 1
    const [listen, peerListen, http] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
    const directory = join(dirname(cluster.nodes[0]!.directory), `node-${id}`)
    const node = new NodeProcess({
      addresses: { listen: listen!, peerListen: peerListen!, http: http! },
      directory,
      logFile: `${directory}.log`,
      join: this.#running.map(({ peerAddress }) => peerAddress),
      flags,
    })
    scope.defer(`node ${id}`, () => node.close())
    node.start()
    this.#received.set(node, 0)
    await this.heard(id)
    return id
  }

  heard(id: number): Promise<void> {
    return this.#until(`node ${id} joins`, ({ nodes }) => nodes.some((each) => each.id === id && isLive(each)))
  }

  hasLeft(id: number): Promise<void> {
    return this.#until(`node ${id} leaves`, ({ nodes }) =>
      nodes.some((each) => each.id === id && each.membership === 'decommissioned'),
    )
  }

  /** Returns a function that asks the node what it has received. */
  async snapshotsOf(id: number): Promise<() => Promise<Page['snapshotsIn']>> {
    const { httpAddress } = await this.#processOf(id)
    return async () => (await Page.of(httpAddress)).snapshotsIn
  }

  /** Resolves with the bytes that the node had. */
  async decommission(id: number): Promise<number> {
    const [node, bytes] = [await this.#processOf(id), await this.bytesOn([id])]
    await this.#parts.db.cluster.decommission(id)
    await this.hasLeft(id)
    await this.movedBytes()
    await node.kill('SIGTERM')
    await this.settled()
    return bytes
  }

  async kill(id: number): Promise<void> {
    await this.movedBytes()
    await (await this.#processOf(id)).kill('SIGKILL')
  }

  /** Waits until every range has all its copies on running nodes, and nothing is to be moved. */
  settled(): Promise<void> {
    return this.#until(
      'the cluster settles',
      ({ balanced, problems, nodes }) =>
        balanced && problems.length === 0 && nodes.filter(isLive).length === this.#running.length,
    )
  }

  async bytesOn(ids: readonly number[]): Promise<number> {
    const { nodes } = await this.#parts.db.cluster.placement()
    return nodes.reduce((sum, { id, bytes }) => sum + (ids.includes(id) ? bytes : 0), 0)
  }

  async movedBytes(): Promise<number> {
    for (const node of this.#running) this.#received.set(node, (await Page.of(node.httpAddress)).snapshotsIn.bytes)
    return [...this.#received.values()].reduce((a, b) => a + b)
  }

  async #processOf(id: number): Promise<NodeProcess> {
    const { nodes } = await this.#parts.db.cluster.status()
    return this.#running.find(({ clientAddress }) => clientAddress === nodes.find((each) => each.id === id)?.address)!
  }

  async #until(what: string, isSo: (placement: Placement) => boolean): Promise<void> {
    let last = { done: '', moved: -1, atMs: 0 }
    for (; ; await sleep(1_000)) {
      const ended = [...this.#received.keys()].find(({ unrequestedExitStatus }) => unrequestedExitStatus !== null)
      if (ended !== undefined) throw new Error(`a node has ended:\n${(await ended.lastLines(5)).join('\n')}`)
      const placement = await this.#parts.db.cluster.placement({ timeout: 60_000 })
      if (isSo(placement)) return
      const done = JSON.stringify(placement.completed)
      if (done !== last.done) last = { ...last, done, atMs: performance.now() }
      if (performance.now() - last.atMs <= STUCK_AFTER_MS) continue
      const moved = await this.movedBytes()
      if (moved === last.moved)
        throw new Error(`${what}: nothing has moved in ${STUCK_AFTER_MS} ms: ${JSON.stringify(placement)}`)
      last = { done, moved, atMs: performance.now() }
    }
  }
}

function isLive({ health }: Placement['nodes'][number]): boolean {
  return health === 'up' || health === 'joining'
}
