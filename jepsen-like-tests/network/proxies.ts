import type { Socket } from 'node:net'
import { freePorts } from '../../src/common/process/free-ports.js'
import type { NodeAddresses, NodeProcess } from '../cluster/processes.js'
import type { Scope } from '../runner/command.js'
import { connectionOwner } from './connection-owner.js'
import { HoldingProxy, type LinkState } from './holding-proxy.js'
import { Jitter } from './jitter.js'
import { type Network, type NetworkFaults, type NetworkHost, type NetworkOptions, noFaults } from './types.js'

type Process = Pick<NodeProcess, 'pid' | 'isUp'>

/**
 * A network that needs no privileges. All nodes are on loopback, each behind one proxy for peers and one for clients.
 * Blocked data is held back and no connection is closed, because a reset would notify both sides, unlike a partition.
 */
export class ProxyNetwork implements Network {
  readonly description = 'loopback, with proxies in front of every node'
  readonly whyNoPartitions =
    process.platform === 'linux' ? null : 'proxies distinguish nodes by /proc, which needs Linux'
  readonly whyNoPacketLoss = 'TCP proxies cannot drop individual packets'
  readonly whyNoDelay = null
  readonly #addresses: NodeAddresses[] = []
  readonly #proxies: HoldingProxy[] = []
  #nodes: readonly NodeProcess[] = []
  #clients: readonly Process[] = []
  #faults: NetworkFaults = noFaults

  readonly #random: () => number

  private constructor(random: () => number) {
    this.#random = random
  }

  static async create({ scope, nodes, random }: NetworkOptions): Promise<ProxyNetwork> {
    const network = new ProxyNetwork(random)
    const ports = await freePorts(nodes * 3)
    const address = (index: number): string => `127.0.0.1:${ports[index]}`
    for (let index = 0; index < nodes; index++) {
      const addresses = { listen: address(index), peerListen: address(nodes + index), http: address(2 * nodes + index) }
      const peers = await network.#proxy(scope, { number: index + 1, target: addresses.peerListen })
      const clients = await network.#proxy(scope, { number: index + 1, target: addresses.listen, isForClients: true })
      network.#addresses.push({ ...addresses, advertise: clients.address, peerAdvertise: peers.address })
    }
    return network
  }

  addresses(number: number): NodeAddresses {
    return this.#addresses[number - 1]!
  }

  attach(nodes: readonly NodeProcess[]): void {
    this.#nodes = nodes
  }

  /** Registers client processes that can be partitioned individually. They are numbered after the nodes. */
  attachClients(clients: readonly Process[]): void {
    this.#clients = clients
  }

  async setFaults(faults: NetworkFaults): Promise<void> {
    this.#faults = faults
    for (const proxy of this.#proxies) proxy.flush()
  }

  async #proxy(
    scope: Scope,
    { number, target, isForClients = false }: { number: number; target: string; isForClients?: boolean },
  ): Promise<HoldingProxy> {
    const proxy = await HoldingProxy.start({
      target,
      callerOf: async (socket) => {
        // Skip the search of /proc, which takes milliseconds, if the target is a dead client: it is redialled
        // constantly.
        if (this.#clients[number - this.#nodes.length - 1]?.isUp === false) return 'clients'
        return this.#callerOf(socket, isForClients ? this.#clients : this.#nodes)
      },
      linkState: (caller, direction) => this.#linkState(direction === 'in' ? [caller, number] : [number, caller]),
    })
    scope.defer(`proxy of node ${number}`, () => proxy.close())
    this.#proxies.push(proxy)
    return proxy
  }

  /** Finds the host that opened a connection. An unknown or exited process counts as 'clients'. */
  async #callerOf(socket: Socket, candidates: readonly Process[]): Promise<NetworkHost> {
    const running = candidates.filter((node) => node.isUp)
    if (running.length === 0) return 'clients'
    const ports = { from: socket.remotePort ?? 0, to: socket.localPort ?? 0 }
    const pid = await connectionOwner(
      ports,
      running.map((node) => node.pid),
    )
    const index = [...this.#nodes, ...this.#clients].findIndex((node) => node.isUp && node.pid === pid)
    return index === -1 ? 'clients' : index + 1
  }

  /** Returns a function that gives the current state of one direction of a connection. */
  #linkState([from, to]: readonly [NetworkHost, NetworkHost]): () => LinkState {
    const jitter = new Jitter(this.#random, () => performance.now())
    return () => {
      const { blocks, delayMs, jitterMs } = this.#faults
      return {
        isHeld: blocks.some((block) => block.from === from && block.to === to),
        delayMs: delayMs + jitter.fraction * jitterMs,
      }
    }
  }
}
