import type { Descriptor, ReplicaDescriptor } from '../../../common/base/descriptor.js'
import type { LogIndex, NodeId, RangeId, ReplicaId, Term } from '../../../common/base/ids.js'
import type { LogChecker } from './logs.js'
import type { Violations } from './violations.js'

interface CommittedEntry {
  readonly index: LogIndex
  readonly term: Term
  readonly descriptor: Descriptor
}

/**
 * Checks that acknowledged writes cannot be lost. A write is acknowledged only after its entry is applied, so two
 * checks suffice:
 *
 * - When an entry is first applied, it is durable on a majority of the voters (in a joint configuration, of both sets).
 * - From then on, the replicas that lack the entry never form a majority that could elect a leader.
 */
export class DurabilityChecker {
  readonly #violations: Violations
  readonly #logs: Pick<LogChecker, 'isDurable' | 'wasDurable' | 'minReplicaId'>
  readonly #newest = new Map<RangeId, CommittedEntry>()
  /** Replicas that have lost votes or data and must never vote again. */
  readonly #lostReplicas = new Set<string>()
  readonly #absorbed = new Set<RangeId>()

  constructor(violations: Violations, logs: Pick<LogChecker, 'isDurable' | 'wasDurable' | 'minReplicaId'>) {
    this.#violations = violations
    this.#logs = logs
  }

  /**
   * Checks an entry that has just been applied for the first time. `descriptor` is the range's descriptor after that
   * entry.
   */
  onCommitted({ index, term, descriptor }: CommittedEntry): void {
    const { range } = descriptor
    if (this.#absorbed.has(range)) return
    // In a joint configuration, only the entry that enters it is checked against both voter sets. Later entries (those
    // with an unchanged epoch) may commit after the leader has appended the final configuration, when only the new
    // voters count.
    const last = this.#newest.get(range)
    const mayHaveLeftJoint = last !== undefined && last.descriptor.epoch === descriptor.epoch
    for (const voters of voterSets(descriptor).slice(0, mayHaveLeftJoint ? 1 : 2)) {
      const holders = voters.filter(({ node }) => this.#logs.wasDurable(node, range, { index, term }))
      this.#violations.require(
        isMajority(holders.length, voters),
        () =>
          `entry ${index} of term ${term} of range ${range} was applied when ${describeReplicas(holders)} of ${describeReplicas(voters)} held it`,
      )
    }
    this.#newest.set(range, { index, term, descriptor })
  }

  /** Records that the range was merged into another, after which its replicas may be deleted. */
  onAbsorbed(range: RangeId): void {
    this.#absorbed.add(range)
    this.#newest.delete(range)
  }

  /** Records a split. A node that has lost the parent range's data has also lost the child's. */
  onSplit(parent: Descriptor, child: Descriptor): void {
    if (this.#newest.has(child.range)) return
    for (const { node, replica } of child.replicas) {
      const parentReplica = parent.replicas.find((each) => each.node === node)
      if (parentReplica !== undefined && this.#isLost(parent.range, parentReplica))
        this.#lostReplicas.add(replicaKey(child.range, replica))
    }
    this.#newest.set(child.range, { index: 0 as LogIndex, term: 0 as Term, descriptor: child })
  }

  /** Records that the node has lost all its data, or only that of one range. */
  onDataLost(node: NodeId, only?: RangeId): void {
    for (const [range, { descriptor }] of this.#newest) {
      if (only !== undefined && only !== range) continue
      for (const each of descriptor.replicas)
        if (each.node === node) this.#lostReplicas.add(replicaKey(range, each.replica))
    }
  }

  /**
   * Called when a node deletes its data of a range because the replica ids below `lowest` were removed. Such a replica
   * must not still be a voter, unless it had already lost its data.
   */
  onTombstone(node: NodeId, range: RangeId, lowest: ReplicaId): void {
    const replicas = this.#newest.get(range)?.descriptor.replicas ?? []
    const lost = replicas.find((each) => each.node === node && each.replica < lowest && each.role !== 'learner')
    this.#violations.require(
      lost === undefined || this.#lostReplicas.has(replicaKey(range, lost.replica)),
      () => `node ${node} deletes replica ${lost!.replica} of range ${range}, a voter that has not lost data`,
    )
  }

  /** Checks whether a leader without the last committed entries could be elected. */
  checkQuorums(): void {
    for (const [range, { index, term, descriptor }] of this.#newest) {
      if (index === 0) continue
      const lacks = (voter: ReplicaDescriptor) =>
        !this.#isLost(range, voter) && !this.#logs.isDurable(voter.node, range, { index, term })
      this.#violations.require(
        !voterSets(descriptor).every((voters) => isMajority(voters.filter(lacks).length, voters)),
        () => {
          const missing = descriptor.replicas.filter(lacks)
          return `entry ${index} of term ${term} of range ${range} is missing on a majority: ${describeReplicas(missing)}`
        },
      )
    }
  }

  #isLost(range: RangeId, { node, replica }: ReplicaDescriptor): boolean {
    return this.#lostReplicas.has(replicaKey(range, replica)) || this.#logs.minReplicaId(node, range) > replica
  }
}

/**
 * Returns the voter sets that each need a majority: one normally, and the new and the old set in a joint configuration.
 */
function voterSets({ replicas }: Descriptor): ReplicaDescriptor[][] {
  const now = replicas.filter(({ role }) => role === 'voter' || role === 'incoming')
  const before = replicas.filter(({ role }) => role === 'voter' || role === 'outgoing')
  return now.length === before.length && now.every((each, index) => each === before[index]) ? [now] : [now, before]
}

function isMajority(count: number, voters: readonly unknown[]): boolean {
  return 2 * count > voters.length
}

function replicaKey(range: RangeId, replica: ReplicaId): string {
  return `${range}/${replica}`
}

function describeReplicas(replicas: readonly ReplicaDescriptor[]): string {
  return `[${replicas.map(({ replica, node }) => `replica ${replica} on node ${node}`).join(', ')}]`
}
