import type { NodeInfo } from '../../common/base/descriptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { ClusterId, NodeId } from '../../common/base/ids.js'
import { randomBelow } from '../../common/base/ports.js'
import type { ServerHello } from '../../common/protocol/requests.js'
import { ForwardingConnector } from './forwarding-connector.js'
import { type LinkOwner, NodeLink, type NodeLinkDeps } from './link.js'

/**
 * A client's connection pool. It has one link (a connection that reopens on demand) for each configured endpoint and
 * each discovered node. A node identifies itself and its cluster in its first message, the hello. The first hello
 * decides which cluster the pool belongs to.
 */
export class LinkPool {
  readonly #deps: NodeLinkDeps
  readonly #owner: LinkOwner
  readonly #connector: ForwardingConnector
  readonly #endpoints: readonly string[]
  readonly #byAddress = new Map<string, NodeLink>()
  /** The link on which a node last accepted a connection. */
  readonly #byNode = new Map<NodeId, NodeLink>()
  readonly #nodes = new Map<NodeId, NodeInfo>()
  #cluster: ClusterId | null = null
  /** Random start of the search for any node, so that clients spread over the nodes. */
  readonly #firstLink: number
  /** Random per client: determines which replicas it prefers for reads that any replica may answer. */
  readonly preference: number

  constructor(endpoints: readonly string[], deps: NodeLinkDeps, owner: LinkOwner) {
    this.#connector = new ForwardingConnector({
      ...deps,
      targetAt: (address) => this.#forwardingTarget(address),
      isPartitioned: (address) => this.#byAddress.get(address)?.isPartitioned ?? false,
      gateways: () => {
        // The node may turn out to be at one of the endpoints, which is better than forwarding.
        this.#connectUnidentified()
        return this.addresses
      },
    })
    this.#deps = { ...deps, connector: this.#connector }
    this.#owner = owner
    this.#endpoints = [...new Set(endpoints)]
    this.#firstLink = Math.floor(deps.random.next() * Math.max(1, this.#endpoints.length))
    this.preference = randomBelow(deps.random, 0x10000)
    for (const endpoint of this.#endpoints) this.#linkAt(endpoint)
  }

  get cluster(): ClusterId | null {
    return this.#cluster
  }

  get nodes(): readonly NodeInfo[] {
    return [...this.#nodes.values()]
  }

  /** Registers a node that has sent its hello. Returns an error if it belongs to another cluster. */
  register(link: NodeLink, hello: ServerHello): HoldfastError | null {
    if (this.#cluster !== null && this.#cluster !== hello.cluster) {
      return new HoldfastError(
        'WRONG_CLUSTER',
        `${link.address} belongs to cluster ${hello.cluster}, this client to ${this.#cluster}`,
      )
    }
    this.#cluster = hello.cluster
    link.node = hello.node
    const known = this.#byNode.get(hello.node)
    const isDetour = this.#isForwarded(link) && known?.node === hello.node && known.state === 'open'
    if (!isDetour) this.#byNode.set(hello.node, link)
    this.learn(hello.nodes)
    return null
  }

  /** Records the addresses that nodes advertise. */
  learn(nodes: readonly NodeInfo[]): void {
    for (const info of nodes) {
      const known = this.#nodes.get(info.node)
      if (known !== undefined && known.clientAddress !== info.clientAddress) this.#maybeDrop(known.clientAddress)
      this.#nodes.set(info.node, info)
    }
  }

  /** Removes a node that was decommissioned. */
  forget({ node, clientAddress }: NodeInfo): void {
    this.#nodes.delete(node)
    this.#byNode.delete(node)
    this.#maybeDrop(clientAddress)
  }

  /** The addresses of all endpoints and known nodes, responsive ones first. Omits those that need forwarding. */
  get addresses(): readonly string[] {
    const rank = (link: NodeLink) => (isResponsive(link) ? 0 : 1)
    return this.#known()
      .filter((link) => !this.#isForwarded(link))
      .sort((a, b) => rank(a) - rank(b))
      .map(({ address }) => address)
  }

  /** Whether the node at one of `addresses` has stopped responding, while another one responds. */
  isDown(address: string): boolean {
    const link = this.#byAddress.get(address)
    if (link === undefined) return false
    const hasFailed = link.isSilent || link.lastError !== null || this.#isForwarded(link)
    return hasFailed && this.#known().some((other) => isResponsive(other) && !this.#isForwarded(other))
  }

  get hasOpen(): boolean {
    for (const link of this.#byAddress.values()) if (link.state === 'open') return true
    return false
  }

  /**
   * Returns the link to a node, or undefined if the node is unknown.
   *
   * A node's advertised address may be unreachable from this client, for example behind a tunnel or a container's
   * published port. So the address at which the node last answered is preferred. While that link is down, the
   * advertised address is dialled too, and takes over if the node answers there.
   */
  forNode(node: NodeId): NodeLink | undefined {
    const connected = this.#byNode.get(node)
    if (connected?.node === node && connected.state === 'open') return connected
    const info = this.#nodes.get(node)
    const advertised = info === undefined ? undefined : this.#linkAt(info.clientAddress)
    if (connected?.node === node) {
      if (advertised !== connected) advertised?.maybeConnect()
      return connected
    }
    // The node may be at an endpoint that has not answered yet.
    if (advertised?.state === 'closed') this.#connectUnidentified()
    return advertised ?? connected
  }

  #isForwarded({ address }: NodeLink): boolean {
    return this.#connector.pathTo(address) === 'forwarded'
  }

  #forwardingTarget(address: string): Pick<ServerHello, 'cluster' | 'node'> | null {
    const node = this.nodes.findLast(({ clientAddress }) => clientAddress === address)?.node
    if (node === undefined || this.#cluster === null) return null
    const known = this.#byNode.get(node)
    const isAtEndpoint = known?.node === node && known.address !== address && this.#endpoints.includes(known.address)
    return isAtEndpoint ? null : { cluster: this.#cluster, node }
  }

  #connectUnidentified(): void {
    for (const endpoint of this.#endpoints) {
      const link = this.#linkAt(endpoint)
      if (link.node === null) link.maybeConnect()
    }
  }

  /**
   * Picks a link for a request that any node can answer. Increasing `rotation` cycles through open links, then the
   * others.
   */
  any(rotation: number): NodeLink | null {
    const nowMs = this.#deps.clock.monotonicMs()
    const links = this.#known()
    const rotated = [...links.slice(this.#firstLink), ...links.slice(0, this.#firstLink)]
    const usable = rotated.filter((link) => link.isUsable(nowMs))
    const open = usable.filter(({ state }) => state === 'open')
    const inOrder = [...open, ...usable.filter(({ state }) => state !== 'open')]
    return inOrder[rotation % inOrder.length] ?? null
  }

  /** Connects to every endpoint and node that is not connected and did not fail a moment ago. */
  connectAll(): void {
    for (const link of this.#known()) link.maybeConnect()
  }

  /** Whether no address leads to this pool's cluster. Dials those that are in doubt, so that a later call can tell. */
  probeClusterGone(): boolean {
    const nowMs = this.#deps.clock.monotonicMs()
    const candidates = this.#known().filter((link) => !link.isUnreachable(nowMs))
    for (const link of candidates) link.maybeConnect()
    return candidates.length === 0
  }

  /** Whether every address has just refused a connection, or is overdue. Dials those that are in doubt. */
  probeOutage(): boolean {
    if (this.hasOpen) return false
    const nowMs = this.#deps.clock.monotonicMs()
    const candidates = this.#known().filter((link) => !link.cannotConnect(nowMs))
    for (const link of candidates) link.maybeConnect()
    return candidates.length === 0
  }

  /** Describes the state of every link, with the reason if it failed, for error messages. */
  describe(): string {
    return this.#known().map(describeLink).join(', ')
  }

  close(): void {
    for (const link of this.#byAddress.values()) link.close()
  }

  /** Links to the endpoints and to the present addresses of all nodes. */
  #known(): NodeLink[] {
    const addresses = new Set(this.#endpoints)
    for (const info of this.#nodes.values()) addresses.add(info.clientAddress)
    return [...addresses].map((address) => this.#linkAt(address))
  }

  /** Drops the link to an address that a node has left, unless the link is in use or is a configured endpoint. */
  #maybeDrop(address: string): void {
    const link = this.#byAddress.get(address)
    if (link === undefined || link.state === 'open' || link.state === 'connecting') return
    if (this.#endpoints.includes(address)) return
    this.#byAddress.delete(address)
    this.#connector.forget(address)
  }

  #linkAt(address: string): NodeLink {
    return this.#byAddress.getOrInsertComputed(address, () => new NodeLink(address, this.#deps, this.#owner))
  }
}

function describeLink({ address, isSilent, lastError, state }: NodeLink): string {
  if (state === 'open') return `${address} (${isSilent ? 'silent' : 'connected'})`
  if (lastError === null) return `${address} (${state === 'idle' ? 'not tried' : 'no answer yet'})`
  // Many messages begin with the address, which is printed already.
  return `${address} (${lastError.message.replace(`${address}: `, '')})`
}

function isResponsive({ state, isSilent }: NodeLink): boolean {
  return state === 'open' && !isSilent
}
