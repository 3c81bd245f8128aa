import { META_RANGE, type NodeId, type ReplicaId, type Term } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { RangeStats, SnapshotPullMessage, SnapshotRejectedMessage } from '../../base/ports.js'
import type { Replica } from '../../replica/replica.js'
import { SNAPSHOT_REJECTION } from '../snapshots/rejections.js'

/** How long a node counts as full for a range after it has refused its snapshot. */
const REFUSAL_MS = 30_000
/** A learner that is behind, and has neither pulled a chunk nor waited for its turn for this long, has stalled. */
const STALL_MS = 120_000

export interface SnapshotMonitorDeps {
  readonly limits: Limits
  monotonicMs(): number
}

/** What a leader has seen during one term. */
interface Observations {
  readonly term: Term
  readonly refusedAtMs: Map<NodeId, number>
  /** When each learner that is behind was last known to make progress. */
  activeAtMs: Map<ReplicaId, number>
}

/**
 * Finds the nodes that cannot take a copy of a range that this node leads, so that the allocator can choose others
 * (decision 0034). It runs on the leader, because a target that is cut off from it would have nothing to report.
 */
export class SnapshotMonitor {
  readonly #deps: SnapshotMonitorDeps
  readonly #observations = new WeakMap<Replica, Observations>()

  constructor(deps: SnapshotMonitorDeps) {
    this.#deps = deps
  }

  onReply(leader: Replica, from: NodeId, message: SnapshotPullMessage | SnapshotRejectedMessage): void {
    const { refusedAtMs, activeAtMs } = this.#observationsOf(leader)
    const nowMs = this.#deps.monotonicMs()
    const reason = message.type === 'snapshotRejected' ? message.reason : null
    if (reason === SNAPSHOT_REJECTION.diskFull) refusedAtMs.set(from, nowMs)
    if (reason === null) refusedAtMs.delete(from)
    if (reason === null || reason === SNAPSHOT_REJECTION.busy) activeAtMs.set(message.from, nowMs)
  }

  obstaclesOf(leader: Replica): Pick<RangeStats, 'fullNodes' | 'stalledNodes'> {
    const behind = this.#learnersBehind(leader)
    if (behind.length === 0 && !this.#observations.has(leader)) return { fullNodes: [], stalledNodes: [] }
    const observations = this.#observationsOf(leader)
    const nowMs = this.#deps.monotonicMs()
    const activeAtMs = new Map(behind.map(({ replica }) => [replica, observations.activeAtMs.get(replica) ?? nowMs]))
    observations.activeAtMs = activeAtMs
    const refusals = [...observations.refusedAtMs].filter(([, atMs]) => nowMs - atMs < REFUSAL_MS)
    const stalled = behind.filter(({ replica }) => nowMs - activeAtMs.get(replica)! > STALL_MS)
    return { fullNodes: refusals.map(([node]) => node), stalledNodes: stalled.map(({ node }) => node) }
  }

  /** The meta range is exempt, because the allocator does not see its permanent learners. */
  #learnersBehind({ range, descriptor, raft }: Replica): Replica['descriptor']['replicas'] {
    const learners = descriptor.replicas.filter(({ role }) => role === 'learner')
    if (range === META_RANGE || learners.length === 0) return []
    const { electionTicksMin } = this.#deps.limits
    const { progress } = raft.status()
    const current = progress.filter(
      ({ state, needsSnapshot, silentTicks }) =>
        state === 'replicate' && !needsSnapshot && silentTicks < electionTicksMin,
    )
    return learners.filter((learner) => !current.some(({ replica }) => replica === learner.replica))
  }

  #observationsOf(leader: Replica): Observations {
    const { term } = leader.raft
    const known = this.#observations.get(leader)
    if (known?.term === term) return known
    const observations = { term, refusedAtMs: new Map(), activeAtMs: new Map() }
    this.#observations.set(leader, observations)
    return observations
  }
}
