import type { NodeId } from '../../../../common/base/ids.js'
import { isVoter } from '../../../raft/quorum.js'
import type { Replica } from '../../replica/replica.js'

/** Up to this many peers, all of them count as neighbours, because selecting some would save little. */
const FULL_MESH_PEERS_MAX = 8

/**
 * The peers whose node heartbeats this node needs: those with which it shares a range (decision 0033). Two learners do
 * not need each other, which matters because every node has a replica of the meta range.
 */
export class Neighbours {
  readonly #others: () => readonly NodeId[]
  /** Null while all peers are neighbours. */
  #nodes: Set<NodeId> | null = null

  constructor(others: () => readonly NodeId[]) {
    this.#others = others
  }

  has(node: NodeId): boolean {
    return this.#nodes === null || this.#nodes.has(node)
  }

  /** Selects the neighbours anew, from all of the node's replicas. */
  rebuild(replicas: Iterable<Replica>): void {
    this.#nodes = this.#others().length > FULL_MESH_PEERS_MAX ? new Set() : null
    this.extend(() => replicas)
  }

  /** Adds the neighbours of replicas whose configuration may have changed. */
  extend(replicas: () => Iterable<Replica>): void {
    const nodes = this.#nodes
    if (nodes === null) return
    for (const { id, raft, addressBook, isLeader, leaderNode } of replicas()) {
      const { voters, outgoing, learners } = raft.configuration
      const mayLead = isLeader || isVoter(raft.configuration, id)
      for (const peer of [...voters, ...outgoing, ...(mayLead ? learners : [])]) {
        const node = addressBook.nodeOf(peer)
        if (node !== null) nodes.add(node)
      }
      // A replica that has missed a membership change may follow a leader outside its configuration.
      if (leaderNode !== null) nodes.add(leaderNode)
    }
  }
}
