import { type Descriptor, voterNodes } from '../../../common/base/descriptor.js'
import type { Key, NodeId, RangeId, ReplicaId } from '../../../common/base/ids.js'
import { decodeSettings, SETTINGS_KEY } from '../../../store/kv/meta.js'
import type { AppliedEntry } from '../../../store/kv/state-machine.js'
import type { PeerMessage } from '../../../store/replicas/base/ports.js'
import type { Violations } from './violations.js'

/**
 * Checks the invariants of splits and replica moves:
 *
 * - A key is written by only one range at a time.
 * - A replica id is used only after it has been assigned, and only on one node.
 * - No membership change reduces a range's voters below the lowest replication factor that was ever configured. An
 *   incoming voter counts only if it has acknowledged entries.
 */
export class MoveChecker {
  readonly #violations: Violations
  readonly #descriptors = new Map<RangeId, Descriptor>()
  readonly #writers = new Map<Key, { readonly range: RangeId; readonly generation: number }>()
  /** The replicas that have sent messages, indexed by range id and replica id. */
  readonly #senders: { node: NodeId; hasAcknowledged: boolean }[][] = []
  #replicasMin = Number.POSITIVE_INFINITY

  constructor(violations: Violations) {
    this.#violations = violations
  }

  onSent(node: NodeId, messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      if (message.type === 'place') this.#checkIdAssigned(node, message.descriptor.range, message.replica)
      // Only messages with this field are checked, because they name the replica that sent them.
      if (!('incarnation' in message)) continue
      const { range, from, type } = message
      this.#senders[range] ??= []
      const senders = this.#senders[range]
      if (senders[from] === undefined) this.#checkIdAssigned(node, range, from)
      senders[from] ??= { node, hasAcknowledged: false }
      const sender = senders[from]
      sender.hasAcknowledged ||= type === 'appendAccepted'
      if (sender.node !== node)
        this.#violations.report(`replica ${from} of range ${range} is on nodes ${sender.node} and ${node}`)
    }
  }

  #checkIdAssigned(node: NodeId, range: RangeId, id: ReplicaId): void {
    this.#violations.require(
      id < (this.#descriptors.get(range)?.nextReplica ?? Number.POSITIVE_INFINITY),
      () => `node ${node} uses id ${id} of range ${range} before the entry that assigns it is applied`,
    )
  }

  /**
   * Checks an entry that has just been applied for the first time. `descriptor` is the range's descriptor after that
   * entry.
   */
  onApplied(descriptor: Descriptor, { records, replicas, split }: AppliedEntry): void {
    const { range } = descriptor
    // If the entry also splits the range, its writes were applied first, and so belong to the previous generation.
    const generation = descriptor.generation - (split === null ? 0 : 1)
    const writer = { range, generation }
    for (const { key, value } of records) {
      if (key === SETTINGS_KEY) this.#replicasMin = Math.min(this.#replicasMin, decodeSettings(value!).replicas)
      const last = this.#writers.get(key) ?? writer
      this.#writers.set(key, writer)
      // A key changes ranges only through a split, so its new range must have a higher generation.
      if (last.range === range || last.generation < generation) continue
      this.#violations.report(`range ${range} writes ${JSON.stringify(key)}, which now belongs to range ${last.range}`)
    }
    const before = this.#descriptors.get(range)
    this.#descriptors.set(range, descriptor)
    if (replicas !== null && before !== undefined) this.#checkVoterCount(before, descriptor)
  }

  #checkVoterCount(before: Descriptor, { range, replicas }: Descriptor): void {
    const live = replicas.filter(
      ({ role, replica }) =>
        role === 'voter' || (role === 'incoming' && this.#senders[range]?.[replica]?.hasAcknowledged),
    )
    const minVoters = Math.min(voterNodes(before).length, this.#replicasMin)
    this.#violations.require(
      live.length >= minVoters,
      () => `a membership change leaves range ${range} with ${live.length} of ${minVoters} voters`,
    )
  }
}
