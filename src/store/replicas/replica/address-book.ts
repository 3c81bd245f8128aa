import type { Descriptor, ReplicaDescriptor } from '../../../common/base/descriptor.js'
import type { NodeId, ReplicaId } from '../../../common/base/ids.js'

/**
 * Maps a range's replica ids, which Raft uses as addresses, to nodes. It has three sources, in order of precedence:
 *
 * 1. The applied descriptor.
 * 2. Received messages. They are reliable, because a replica is created only after its id is committed. They let a
 *   replica that missed a membership change reply to a leader that it does not know (thesis 4.1).
 * 3. Configuration entries that are not applied yet. They come last because they may be overwritten and their ids
 *   assigned to other nodes.
 */
export class AddressBook {
  readonly #descriptor: () => Descriptor
  /** Null until there is a membership change. */
  #fromLog: Map<ReplicaId, NodeId> | null = null
  #fromMessages: Map<ReplicaId, NodeId> | null = null
  /** Caches lookups in the applied descriptor by replica id, because every message needs one. */
  #fromDescriptor: (NodeId | undefined)[] = []

  constructor(descriptor: () => Descriptor) {
    this.#descriptor = descriptor
  }

  nodeOf(replica: ReplicaId): NodeId | null {
    return this.#confirmedNodeOf(replica) ?? this.#fromLog?.get(replica) ?? null
  }

  #confirmedNodeOf(replica: ReplicaId): NodeId | null {
    this.#fromDescriptor[replica] ??= this.#descriptor().replicas.find((each) => each.replica === replica)?.node
    return this.#fromDescriptor[replica] ?? this.#fromMessages?.get(replica) ?? null
  }

  /**
   * Whether the id was once assigned and is no longer in the applied descriptor. Ids are never reused, so this is
   * permanent.
   */
  isRemoved(replica: ReplicaId): boolean {
    const { replicas, nextReplica } = this.#descriptor()
    return replica < nextReplica && !replicas.some((each) => each.replica === replica)
  }

  /**
   * Records the replicas of a configuration entry that was appended to the Raft log. They are not forgotten if the
   * entry is later discarded, only when a newer configuration or descriptor supersedes them.
   */
  onConfigurationAppended(replicas: readonly ReplicaDescriptor[]): void {
    this.#fromLog ??= new Map()
    for (const { replica, node } of replicas) this.#fromLog.set(replica, node)
  }

  /**
   * Records that a message from `replica` came from `node`. Returns false if the replica is removed or known to be on
   * another node, in which case the message must be ignored.
   */
  acceptSender(replica: ReplicaId, node: NodeId): boolean {
    const known = this.#confirmedNodeOf(replica)
    if (known !== null) return known === node
    if (this.isRemoved(replica)) return false
    this.#fromMessages ??= new Map()
    this.#fromMessages.set(replica, node)
    return true
  }

  /** Drops the entries that the newly applied descriptor supersedes. */
  onDescriptorApplied(): void {
    this.#fromDescriptor = []
    const { nextReplica } = this.#descriptor()
    for (const book of [this.#fromLog, this.#fromMessages]) {
      if (book === null) continue
      for (const replica of book.keys()) if (replica < nextReplica) book.delete(replica)
    }
  }
}
