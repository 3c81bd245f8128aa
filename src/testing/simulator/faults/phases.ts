import type { Descriptor } from '../../../common/base/descriptor.js'
import type { LogIndex, NodeId, RangeId, Term } from '../../../common/base/ids.js'
import { isMerging } from '../../../store/kv/merge.js'
import type { Replica } from '../../../store/replicas/replica/replica.js'
import { descriptorsOf, hasTransitionalRole } from '../health.js'
import type { SimNode } from '../node.js'

/**
 * What a cluster can be doing while a fault occurs; several phases can apply simultaneously.
 *
 * - 'election': a range has no leader among the running replicas of its highest term.
 * - 'snapshot': a node is receiving a snapshot.
 * - 'split': a split is in a log, and some running replica has not applied it.
 * - 'transfer': a leader is transferring its leadership.
 * - 'membership': a range's replicas are changing: there is a learner or a joint configuration.
 * - 'restart': a process is opening its files and replaying its log.
 * - 'recovery': a node is serving again but lacks entries that had been applied before, or a state.
 * - 'idle': none of these.
 */
export const PHASES = [
  'idle',
  'election',
  'snapshot',
  'split',
  'transfer',
  'membership',
  'restart',
  'recovery',
] as const

export type Phase = (typeof PHASES)[number]

/** What a fault can wait for. Only some runs have merges, so coverage does not count them as a phase. */
export type AwaitedPhase = Phase | 'merge'

type BusyPhase = Exclude<Phase, 'idle'>

const busyPhases = PHASES.filter((phase): phase is BusyPhase => phase !== 'idle')

/** Determines the current phases from the state of the nodes. */
export class PhaseDetector {
  readonly #nodes: readonly SimNode[]
  /** The index that each replica of a node must apply before the node has recovered from its last start. */
  readonly #toApply = new Map<NodeId, Map<RangeId, LogIndex>>()

  constructor(nodes: readonly SimNode[]) {
    this.#nodes = nodes
  }

  /**
   * Called when a node starts serving. `appliedAnywhere` returns the highest index of a range that any replica has
   * applied.
   */
  onServing(node: SimNode, appliedAnywhere: (range: RangeId) => LogIndex): void {
    const replicas = [...(node.store?.replicas ?? [])]
    this.#toApply.set(node.id, new Map(replicas.map(({ range }) => [range, appliedAnywhere(range)])))
  }

  /** All current phases. */
  now(): Phase[] {
    const busy: Phase[] = busyPhases.filter((phase) => this.#isBusyWith(phase))
    return busy.length === 0 ? ['idle'] : busy
  }

  isIn(phase: AwaitedPhase): boolean {
    if (phase === 'merge')
      return this.#running().some(({ store }) => some(store!.replicas, ({ machine }) => isMerging(machine.bookkeeping)))
    return phase === 'idle' ? !busyPhases.some((each) => this.#isBusyWith(each)) : this.#isBusyWith(phase)
  }

  #isBusyWith(phase: BusyPhase): boolean {
    switch (phase) {
      case 'election':
        return hasLeaderlessRange(this.#running())
      case 'snapshot':
        return this.#running().some(({ store }) => store!.snapshots.in > 0)
      case 'split':
        return isSplitting(this.#running())
      case 'transfer':
        return this.#running().some(({ store }) => some(store!.replicas, ({ raft }) => raft.isTransferring))
      case 'membership':
        return this.#isChangingMembership()
      case 'restart':
        return this.#nodes.some((node) => node.isUp && !node.isServing)
      case 'recovery':
        return this.#nodes.some((node) => node.isServing && this.#isRecovering(node))
    }
  }

  #running(): SimNode[] {
    return this.#nodes.filter((node) => node.isServing && !node.isPaused)
  }

  #isChangingMembership(): boolean {
    for (const descriptor of descriptorsOf(this.#nodes).values()) {
      if (descriptor.replicas.some((each) => hasTransitionalRole(each, descriptor))) return true
    }
    return this.#running().some(({ store }) =>
      some(store!.replicas, ({ isLeader, raft, descriptor }) => {
        const { outgoing, learners } = raft.configuration
        // The change may be appended but not yet applied. A new learner then has the descriptor's next unused id.
        return isLeader && (outgoing.length > 0 || learners.includes(descriptor.nextReplica))
      }),
    )
  }

  #isRecovering(node: SimNode): boolean {
    const { store } = node
    if (some(store!.replicas, ({ hasState }) => !hasState)) return true
    const toApply = this.#toApply.get(node.id)
    if (toApply === undefined) return false
    for (const [range, index] of toApply) if ((store!.replica(range)?.applied ?? index) < index) return true
    this.#toApply.delete(node.id)
    return false
  }
}

function hasLeaderlessRange(nodes: readonly SimNode[]): boolean {
  const best = new Map<RangeId, { readonly term: Term; readonly isLeader: boolean }>()
  for (const { store } of nodes) {
    for (const { range, raft, isLeader } of store!.replicas) {
      const known = best.get(range)
      if (known === undefined || raft.term > known.term || (raft.term === known.term && isLeader)) {
        best.set(range, { term: raft.term, isLeader })
      }
    }
  }
  return some(best.values(), ({ isLeader }) => !isLeader)
}

/** Whether a split is proposed, or applied by only some replicas. In the latter case their generations differ. */
function isSplitting(nodes: readonly SimNode[]): boolean {
  const generations = new Map<RangeId, Descriptor['generation']>()
  for (const { store } of nodes) {
    for (const replica of store!.replicas) {
      if (!replica.hasState) continue
      const { range, descriptor } = replica
      const known = generations.getOrInsert(range, descriptor.generation)
      if (known !== descriptor.generation || hasSplitInLog(replica)) return true
    }
  }
  return false
}

/** Whether the replica is the leader and has proposed a split that it has not applied yet. */
function hasSplitInLog({ isLeader, applied, raft, proposals }: Replica): boolean {
  if (!isLeader) return false
  for (let at = applied + 1; at <= raft.lastIndex; at++) {
    const index = at as LogIndex
    if (proposals.commandsAt({ index, term: raft.termAt(index) })?.at(-1)?.kind === 'split') return true
  }
  return false
}

function some<T>(items: Iterable<T>, holds: (item: T) => boolean): boolean {
  for (const item of items) if (holds(item)) return true
  return false
}
