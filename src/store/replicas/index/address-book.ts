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
  #logged: Map<ReplicaId, NodeId> | null = null
  #heard: Map<ReplicaId, NodeId> | null = null
  /** The nodes found in the applied descriptor so far, by replica id: every message needs one. */
  #applied: (NodeId | undefined)[] = []

  constructor(descriptor: () => Descriptor) {
    this.#descriptor = descriptor
  }

  nodeOf(replica: ReplicaId): NodeId | null {
    return this.#surelyOn(replica) ?? this.#logged?.get(replica) ?? null
  }

  #surelyOn(replica: ReplicaId): NodeId | null {
    this.#applied[replica] ??= this.#descriptor().replicas.find((each) => each.replica === replica)?.node
    return this.#applied[replica] ?? this.#heard?.get(replica) ?? null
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
  logged(replicas: readonly ReplicaDescriptor[]): void {
    this.#logged ??= new Map()
    for (const { replica, node } of replicas) this.#logged.set(replica, node)
  }

  /**
   * A message claims that `replica` is on `node`. False: it is known to be on another node or removed, and the message
   * must be ignored.
   */
  hears(replica: ReplicaId, node: NodeId): boolean {
    const known = this.#surelyOn(replica)
    if (known !== null) return known === node
    if (this.isRemoved(replica)) return false
    this.#heard ??= new Map()
    this.#heard.set(replica, node)
    return true
  }

  /** The applied descriptor changed: forgets what it now covers. */
  applied(): void {
    this.#applied = []
    const { nextReplica } = this.#descriptor()
    for (const book of [this.#logged, this.#heard]) {
      if (book === null) continue
      for (const replica of book.keys()) if (replica < nextReplica) book.delete(replica)
    }
  }
}
