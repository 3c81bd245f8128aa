import { META_RANGE, type NodeId, type RangeId } from '../../../common/base/ids.js'
import { isVoter } from '../../raft/quorum.js'
import type { Replica } from '../replica/replica.js'
import type { MetaIndex } from './index/meta-index.js'

interface CatchUpDeps {
  readonly self: NodeId
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly index: Pick<MetaIndex, 'all'>
}

/**
 * Tracks whether a node has made up for what it missed before it started. Until then, its ranges cannot commit a write
 * with its help, so stopping another node may stall them.
 *
 * A node catches up once per start. Later lag does not count, or load would make its readiness flap.
 */
export class CatchUp {
  readonly #deps: CatchUpDeps
  #isDone = false

  constructor(deps: CatchUpDeps) {
    this.#deps = deps
  }

  /** The ranges in which the node has not caught up yet, in ascending order. */
  pendingRanges(): RangeId[] {
    this.poll()
    // A node that has just joined, or is decommissioned, has nothing to catch up on yet.
    if (this.#isDone || this.#deps.replicas.size === 0) return []
    return [...new Set(this.#pending())].sort((a, b) => a - b)
  }

  /** Call this regularly, so that the end of catching up does not depend on when somebody asks. */
  poll(): void {
    this.#isDone ||= this.#pending().next().done === true
  }

  *#pending(): Generator<RangeId> {
    const { self, replicas, index } = this.#deps
    // Even a learner of the meta range must be current, because the last check relies on its index.
    if (!hasCaughtUp(replicas.get(META_RANGE))) yield META_RANGE
    for (const replica of replicas.values()) {
      if (isVoter(replica.raft.configuration, replica.id) && !hasCaughtUp(replica)) yield replica.range
    }
    // A range can count on a voter that does not exist here: the node has missed the split, or has lost its disk.
    for (const { range, replicas: members } of index.all) {
      const voter = members.find(({ node, role }) => node === self && role !== 'learner')
      if (voter === undefined) continue
      const replica = replicas.get(range)
      if (replica?.id !== voter.replica || !hasCaughtUp(replica)) yield range
    }
  }
}

function hasCaughtUp(replica: Replica | undefined): boolean {
  return replica?.hasState === true && replica.raft.hasCaughtUp
}
