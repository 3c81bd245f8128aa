import type { Descriptor, ReplicaDescriptor } from '../../../common/base/descriptor.js'
import type { NodeId, ReplicaId } from '../../../common/base/ids.js'

/**
 * The nodes of a range's replicas, as one replica knows them: from the applied descriptor first, then from
 * messages, then from configuration entries that are in the log but not applied yet. Those come last, as they may be
 * truncated and their ids given to other nodes; a replica that sends has a committed id. Messages are needed by a
 * replica that was down during a membership change and gets messages from a leader it does not know (thesis 4.1:
 * messages are accepted from senders outside the configuration).
 */
export class AddressBook {
  readonly #descriptor: () => Descriptor
  /** Null until there is a membership change. */
  #fromLog: Map<ReplicaId, NodeId> | null = null
  #fromMessages: Map<ReplicaId, NodeId> | null = null
  /** The nodes found in the applied descriptor so far, by replica id: every message needs one. */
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

  /** The id was assigned once and is not in the applied descriptor: it was removed for good, since ids are never reused. */
  isRemoved(replica: ReplicaId): boolean {
    const { replicas, nextReplica } = this.#descriptor()
    return replica < nextReplica && !replicas.some((each) => each.replica === replica)
  }

  /**
   * A configuration entry was appended. Its content is kept even if the entry is truncated, until an applied descriptor
   * says otherwise.
   */
  onConfigurationAppended(replicas: readonly ReplicaDescriptor[]): void {
    this.#fromLog ??= new Map()
    for (const { replica, node } of replicas) this.#fromLog.set(replica, node)
  }

  /**
   * A message claims that `replica` is on `node`. False: it is known to be on another node or removed, and the message
   * must be ignored.
   */
  acceptSender(replica: ReplicaId, node: NodeId): boolean {
    const known = this.#confirmedNodeOf(replica)
    if (known !== null) return known === node
    if (this.isRemoved(replica)) return false
    this.#fromMessages ??= new Map()
    this.#fromMessages.set(replica, node)
    return true
  }

  /** The applied descriptor changed: forgets what it now covers. */
  onDescriptorApplied(): void {
    this.#fromDescriptor = []
    const { nextReplica } = this.#descriptor()
    for (const book of [this.#fromLog, this.#fromMessages]) {
      if (book === null) continue
      for (const replica of book.keys()) if (replica < nextReplica) book.delete(replica)
    }
  }
}
