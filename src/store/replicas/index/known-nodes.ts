import type { NodeInfo } from '../../../common/base/descriptor.js'
import type { NodeId } from '../../../common/base/ids.js'
import type { MetaIndex } from './meta-index.js'

/** The ids and addresses of the cluster's nodes, this one included. */
export class KnownNodes {
  readonly #self: NodeInfo
  readonly #nodes = new Map<NodeId, NodeInfo>()
  /** Nodes that announced themselves and are still connected: the index may have older addresses for them. */
  readonly #connected = new Set<NodeId>()
  /** The newest range version that each node's program supports, as last announced; for a node that is down, as before. */
  readonly #rangeVersions = new Map<NodeId, number>()
  readonly #onNode: (info: NodeInfo) => void

  /** `onNode` is called for a new node or changed addresses, but not for those of `born`. */
  constructor(self: NodeInfo, initialNodes: readonly NodeInfo[], onNode: (info: NodeInfo) => void) {
    this.#self = self
    this.#onNode = onNode
    for (const node of [...initialNodes, self]) this.#nodes.set(node.node, node)
  }

  get byId(): ReadonlyMap<NodeId, NodeInfo> {
    return this.#nodes
  }

  get all(): NodeInfo[] {
    return [...this.#nodes.values()]
  }

  get others(): NodeId[] {
    return [...this.#nodes.keys()].filter((node) => node !== this.#self.node)
  }

  /** A node announced its own id and addresses. */
  onAnnounced(info: NodeInfo, rangeVersion?: number): void {
    if (rangeVersion !== undefined) this.#rangeVersions.set(info.node, rangeVersion)
    this.#connected.add(info.node)
    this.#update(info)
  }

  /**
   * The index has an address for a node. It is ignored for a connected node, as it may be from before that node moved:
   * dialling the old address would fail, and the node would then hear from no leader to which it could report the new
   * one.
   */
  onIndexed(info: NodeInfo): void {
    if (!this.#connected.has(info.node)) this.#update(info)
  }

  /** Takes over the nodes of the index, and forgets those that have left and are not connected. Returns these. */
  syncFromIndex({ nodes, settings }: Pick<MetaIndex, 'nodes' | 'settings'>): NodeId[] {
    const isDecommissioned = (node: NodeId) => settings?.intents[node] === 'decommissioned'
    for (const info of nodes) if (!isDecommissioned(info.node)) this.onIndexed(info)
    const gone = this.others.filter((node) => isDecommissioned(node) && !this.#connected.has(node))
    for (const node of gone) this.#nodes.delete(node)
    return gone
  }

  /** The newest range version that the program on that node supports; null if it has not announced it yet. */
  maxRangeVersionOf(node: NodeId): number | null {
    return this.#rangeVersions.get(node) ?? null
  }

  /** The connection to the node was lost. */
  onDisconnected(node: NodeId): void {
    this.#connected.delete(node)
  }

  #update(info: NodeInfo): void {
    const known = this.#nodes.get(info.node)
    const same =
      known?.clientAddress === info.clientAddress && known.peerAddress === info.peerAddress && known.pid === info.pid
    if (same || info.node === this.#self.node) return
    this.#nodes.set(info.node, info)
    this.#onNode(info)
  }
}
