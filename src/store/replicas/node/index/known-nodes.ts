import type { NodeInfo } from '../../../../common/base/descriptor.js'
import type { NodeId } from '../../../../common/base/ids.js'
import type { MetaIndex } from './meta-index.js'

/**
 * The ids and addresses of the cluster's nodes, this one included. They come from the nodes' own announcements, and
 * from the meta index (the local copy of the meta range, which lists all nodes).
 */
export class KnownNodes {
  readonly #self: NodeInfo
  readonly #nodes = new Map<NodeId, NodeInfo>()
  /** Nodes that announced themselves and are still connected: the index may have older addresses for them. */
  readonly #connected = new Set<NodeId>()
  /**
   * The newest range version that each node's binary supports, as last announced. A range version selects how commands
   * are applied, and is raised after an upgrade. The entry is kept while the node is down.
   */
  readonly #rangeVersions = new Map<NodeId, number>()
  readonly #onNode: (info: NodeInfo) => void

  /** `onNode` is called when a node is added or its addresses change, but not for `initialNodes`. */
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
   * Records a node's addresses from the meta index. They are ignored for a connected node, because the index may
   * predate an address change. Dialling the old address would fail, and the node would then never hear from a leader to
   * which it could report the new one.
   */
  onIndexed(info: NodeInfo): void {
    if (!this.#connected.has(info.node)) this.#update(info)
  }

  /**
   * Adds the nodes of the meta index. Removes and returns the nodes that are decommissioned and no longer connected.
   */
  syncFromIndex({ nodes, settings }: Pick<MetaIndex, 'nodes' | 'settings'>): NodeId[] {
    const isDecommissioned = (node: NodeId) => settings?.memberships[node] === 'decommissioned'
    for (const info of nodes) if (!isDecommissioned(info.node)) this.onIndexed(info)
    const gone = this.others.filter((node) => isDecommissioned(node) && !this.#connected.has(node))
    for (const node of gone) this.#nodes.delete(node)
    return gone
  }

  /** The newest range version that the binary on that node supports; null if it has not announced it yet. */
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
