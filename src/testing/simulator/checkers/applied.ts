import type { LogIndex, NodeId, RangeId, Term, Version } from '../../../common/base/ids.js'
import type { Violations } from './violations.js'

/** The state of a replica directly after it has applied an entry. */
export interface AppliedState {
  readonly range: RangeId
  readonly index: LogIndex
  readonly term: Term
  /** The range's hybrid logical clock after the entry. */
  readonly clock: Version
  /** Digest of everything that the range has ever written. */
  readonly digest: number
  readonly generation: number
  /** Incremented whenever the replica's state is replaced, as by a snapshot, after which its applied index may jump. */
  readonly incarnation: number
}

/**
 * State machine safety (thesis 3.2): no two replicas ever apply different entries at the same index, which also means
 * that committed entries never change; and equal entries lead to equal states. The applied index of a replica rises by
 * one each time, except that a restart may repeat entries.
 */
export class AppliedChecker {
  readonly #violations: Violations
  readonly #states = new Map<RangeId, AppliedState[]>()
  readonly #applied = new Map<string, LogIndex>()
  /** The replicas whose state a test has tampered with. They are excluded from comparisons. */
  readonly #tampered = new Set<string>()

  constructor(violations: Violations) {
    this.#violations = violations
  }

  /** The number of distinct entries applied across the cluster. */
  get count(): number {
    return [...this.#states.values()].reduce((sum, states) => sum + Object.keys(states).length, 0)
  }

  /** Returns the highest index of the range that any replica has applied, or 0. */
  highest(range: RangeId): LogIndex {
    return Math.max(0, (this.#states.get(range)?.length ?? 0) - 1) as LogIndex
  }

  /** Returns whether this is the first replica that applies the entry. */
  onApplied(node: NodeId, state: AppliedState): boolean {
    const { range, index } = state
    const key = replicaKey(node, state)
    const before = this.#applied.get(key)
    this.#violations.require(
      before === undefined || index === before + 1,
      () => `node ${node} applied entry ${index} of range ${range} after ${before}`,
    )
    this.#applied.set(key, index)
    if (this.isTampered(node, state)) return false
    const states = this.#states.getOrInsert(range, [])
    const known = states[index]
    if (known !== undefined) {
      this.#violations.require(
        isSame(known, state),
        () => `node ${node} differs: ${describeState(state)}, others have ${describeState(known)}`,
      )
      return false
    }
    states[index] = state
    this.#checkMonotonic(node, state, states[index - 1])
    return true
  }

  /** Along a Raft log, the term never decreases and the clock strictly increases. */
  #checkMonotonic(node: NodeId, state: AppliedState, before: AppliedState | undefined): void {
    if (before === undefined) return
    this.#violations.require(
      state.term >= before.term && state.clock > before.clock,
      () => `node ${node} went back: ${describeState(state)} after ${describeState(before)}`,
    )
  }

  /** Returns the term of the entry applied at this index, or null if none was applied. */
  termAt(range: RangeId, index: LogIndex): Term | null {
    return this.#states.get(range)?.[index]?.term ?? null
  }

  /** Records that a test tampers with the replica's state while its node is down. The store itself must detect that. */
  markTampered(node: NodeId, range: RangeId): void {
    this.#tampered.add(replicaKey(node, { range, incarnation: 0 }))
  }

  isTampered(node: NodeId, state: Pick<AppliedState, 'range' | 'incarnation'>): boolean {
    return this.#tampered.has(replicaKey(node, state))
  }

  /**
   * Records a restart of the node, or of only one of its replicas. Replayed entries are still compared, but replay may
   * start at any index.
   */
  onRestart(node: NodeId, only?: RangeId): void {
    const prefix = only === undefined ? `${node}/` : `${node}/${only}/`
    for (const key of [...this.#applied.keys()]) if (key.startsWith(prefix)) this.#applied.delete(key)
  }

  /** The highest applied entry of an earlier term than `term`: the leader of `term` must have it. */
  lastBefore(range: RangeId, term: Term): AppliedState | undefined {
    return this.#states.get(range)?.findLast((state) => state !== undefined && state.term < term)
  }
}

function isSame(a: AppliedState, b: AppliedState): boolean {
  return a.term === b.term && a.clock === b.clock && a.digest === b.digest && a.generation === b.generation
}

function describeState({ range, index, term, clock, digest, generation }: AppliedState): string {
  return `range ${range} index ${index} term ${term} clock ${clock} digest ${digest} generation ${generation}`
}

function replicaKey(node: NodeId, { range, incarnation }: Pick<AppliedState, 'range' | 'incarnation'>): string {
  return `${node}/${range}/${incarnation}`
}
