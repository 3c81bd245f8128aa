import type { Socket } from 'node:net'
import type { Scope } from '../runner/command.js'
import { freePorts } from '../cluster/free-ports.js'
import type { NodePlace, NodeProcess } from '../cluster/processes.js'
import { ownerOf } from './connection-owner.js'
import { HoldingProxy, type Obstacle } from './holding-proxy.js'
import { Pace } from './pace.js'
import { type Host, type Network, type NetworkFaults, type NetworkOptions, noFaults } from './types.js'

type Process = Pick<NodeProcess, 'pid' | 'isUp'>

/**
 * All nodes are on loopback, each behind two proxies: one for other nodes and one for clients. Blocked data is held
 * back and no connection is closed, as a reset would notify both sides at once, unlike a partition.
 */
export class ProxyNetwork implements Network {
  readonly kind = 'loopback, with a proxy before every node'
  readonly noBlocks = process.platform === 'linux' ? null : 'proxies distinguish nodes by /proc, which needs Linux'
  readonly noLoss = 'proxies see the bytes of a connection, not packets: none can be lost'
  readonly noDelay = null
  readonly #places: NodePlace[] = []
  readonly #proxies: HoldingProxy[] = []
  #nodes: readonly NodeProcess[] = []
  #clients: readonly Process[] = []
  #faults: NetworkFaults = noFaults

  readonly #random: () => number

  private constructor(random: () => number) {
    this.#random = random
  }

  static async make({ scope, nodes, random }: NetworkOptions): Promise<ProxyNetwork> {
    const network = new ProxyNetwork(random)
    const ports = await freePorts(nodes * 3)
    const address = (at: number): string => `127.0.0.1:${ports[at]}`
    for (let at = 0; at < nodes; at++) {
      const place = { listen: address(at), peerListen: address(nodes + at), http: address(2 * nodes + at) }
      const peers = await network.#proxy(scope, { number: at + 1, target: place.peerListen })
      const clients = await network.#proxy(scope, { number: at + 1, target: place.listen, isForClients: true })
      network.#places.push({ ...place, advertise: clients.address, peerAdvertise: peers.address })
    }
    return network
  }

  place(number: number): NodePlace {
    return this.#places[number - 1]!
  }

  attach(nodes: readonly NodeProcess[]): void {
    this.#nodes = nodes
  }

  /** Clients that can be cut off one by one. Their numbers follow those of the nodes. */
  attachClients(clients: readonly Process[]): void {
    this.#clients = clients
  }

  async impose(faults: NetworkFaults): Promise<void> {
    this.#faults = faults
    for (const proxy of this.#proxies) proxy.wake()
  }

  async #proxy(
    scope: Scope,
    { number, target, isForClients = false }: { number: number; target: string; isForClients?: boolean },
  ): Promise<HoldingProxy> {
    const proxy = await HoldingProxy.start({
      target,
      callerOf: async (socket) => {
        // A dead client is dialled all the time, in vain, and each search of /proc takes milliseconds.
        if (this.#clients[number - this.#nodes.length - 1]?.isUp === false) return 'clients'
        return this.#callerOf(socket, isForClients ? this.#clients : this.#nodes)
      },
      obstacle: (caller, direction) => this.#obstacles(direction === 'in' ? [caller, number] : [number, caller]),
    })
    scope.defer(`proxy of node ${number}`, () => proxy.close())
    this.#proxies.push(proxy)
    return proxy
  }

  /** If the process of a connection has already ended, its host does not matter. */
  async #callerOf(socket: Socket, among: readonly Process[]): Promise<Host> {
    const running = among.filter((node) => node.isUp)
    if (running.length === 0) return 'clients'
    const ports = { from: socket.remotePort ?? 0, to: socket.localPort ?? 0 }
    const pid = await ownerOf(
      ports,
      running.map((node) => node.pid),
    )
    const at = [...this.#nodes, ...this.#clients].findIndex((node) => node.isUp && node.pid === pid)
    return at === -1 ? 'clients' : at + 1
  }

  /** The obstacles for one connection. */
  #obstacles([from, to]: readonly [Host, Host]): () => Obstacle {
    const pace = new Pace(this.#random, () => performance.now())
    return () => {
      const { blocks, delayMs, jitterMs } = this.#faults
      return {
        isHeld: blocks.some((block) => block.from === from && block.to === to),
        delayMs: delayMs + pace.share * jitterMs,
      }
    }
  }
}
