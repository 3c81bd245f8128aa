import { META_RANGE, type NodeId, type Term } from '../../../../common/base/ids.js'
import type { ConfigureRequest, PlacementRequest, Reply } from '../../../../common/protocol/requests.js'
import type {
  AllocatorMessage,
  PeerMessage,
  PlacementOperationMessage,
  SnapshotPullMessage,
  SnapshotRejectedMessage,
} from '../../base/ports.js'
import { errorReply, failure, type ProposalResult } from '../../base/replies.js'
import type { Replica } from '../../replica/replica.js'
import type { MembershipChanger } from '../membership/membership-changer.js'
import { configure, configuredReply, placementReply } from './admin-requests.js'
import { ALLOCATOR_CYCLE_TICKS, Allocator, type AllocatorDeps } from './allocator.js'
import { StatsReporter, type StatsReporterDeps } from './stats-reporter.js'

export interface PlacementAgentDeps extends StatsReporterDeps, Omit<AllocatorDeps, 'setMetaStandbys'> {
  readonly node: NodeId
  readonly membership: Pick<MembershipChanger, 'setGoal' | 'setMetaStandbys'>
  send(to: NodeId, message: PeerMessage): void
  transferLeadership(replica: Replica, to: NodeId): void
  splitByLoad(replica: Replica): void
  finalizeUpgrade(meta: Replica, done: (result: ProposalResult) => void): void
}

/**
 * The placement component of every node. It reports stats to the allocator and executes its operations. While this node
 * leads the meta range, it also hosts the `Allocator` itself.
 */
export class PlacementAgent {
  readonly stats: StatsReporter
  readonly #deps: PlacementAgentDeps
  #allocator: Allocator | null = null

  constructor(deps: PlacementAgentDeps) {
    this.#deps = deps
    this.stats = new StatsReporter(deps)
  }

  get underReplicatedRanges(): number {
    return this.#allocator?.isCurrent ? this.#allocator.underReplicatedRanges : 0
  }

  isDue(tick: number): boolean {
    return (
      tick % ALLOCATOR_CYCLE_TICKS === 0 &&
      (this.#allocator !== null || this.#deps.replicas.get(META_RANGE)?.isLeader === true)
    )
  }

  /**
   * Runs the allocator if this node leads the meta range. A new leader first waits until it has applied an entry of its
   * own term, so that it sees all settings saved by its predecessors.
   */
  runCycle(): void {
    const { replicas, membership, index } = this.#deps
    if (this.#allocator?.isCurrent === false) {
      this.#allocator = null
      membership.setMetaStandbys(null)
    }
    const meta = replicas.get(META_RANGE)
    if (!meta?.isLeader || meta.appliedTerm !== meta.raft.term || index.isEmpty) return
    this.#allocator ??= new Allocator(meta, {
      ...this.#deps,
      send: (to, message) => this.#send(to, message),
      setMetaStandbys: (nodes) => membership.setMetaStandbys(nodes),
    })
    this.#allocator.runCycle()
  }

  handleRequest(request: PlacementRequest | ConfigureRequest, reply: (reply: Reply) => void): void {
    const allocator = this.#allocator
    if (!allocator?.isCurrent || !allocator.isReady) {
      return reply(
        errorReply(
          request.id,
          failure('UNAVAILABLE', 'the allocator is not ready: it is still polling the nodes or saving settings'),
        ),
      )
    }
    if (request.kind === 'placement') return reply(placementReply(allocator, this.#deps.node, request))
    if (!request.finalizeUpgrade) return configure(allocator, request, reply)
    this.#deps.finalizeUpgrade(this.#deps.replicas.get(META_RANGE)!, (result) =>
      reply(configuredReply(request.id, result)),
    )
  }

  /**
   * Tells node `to` that an operator chose it as the range's leader, so that rebalancing does not undo the choice. The
   * pin holds for one Raft term: the current term if this node stays the leader, or else the term that the transfer
   * will start.
   */
  pin({ range, raft }: Replica, to: NodeId): void {
    this.#send(to, { type: 'pin', range, term: (raft.term + (to === this.#deps.node ? 0 : 1)) as Term })
  }

  handleMessage(from: NodeId, message: AllocatorMessage): void {
    if (message.type === 'statsRequest') return this.#send(from, this.stats.report(from, message))
    if (message.type === 'statsResponse') return this.#allocator?.poller.onResponse(from, message)
    const replica = this.#deps.replicas.get(message.range)
    if (replica === undefined) return
    if (message.type === 'pin') this.stats.pin(replica, message.term)
    else this.#execute(replica, message)
  }

  onSnapshotReply(from: NodeId, message: SnapshotPullMessage | SnapshotRejectedMessage): void {
    const replica = this.#deps.replicas.get(message.range)
    if (!replica?.isLeader) return
    this.stats.snapshots.onReply(replica, from, message)
    this.stats.markDirty(replica)
  }

  /**
   * Carries out an operation, unless it was planned before the range's latest membership change (`epoch`) or split
   * (`generation`). Every replica remembers a move, in case it becomes the leader. Only the leader splits or transfers,
   * and a leader pinned by an operator gives way only to a drain.
   */
  #execute(replica: Replica, operation: PlacementOperationMessage): void {
    const { epoch, generation } = replica.descriptor
    if (operation.epoch < epoch || operation.generation < generation) return
    if (operation.kind === 'move') return this.#deps.membership.setGoal(replica, operation)
    if (!replica.isLeader || (operation.rule !== 'drain' && this.stats.isPinned(replica))) return
    if (operation.kind === 'split') this.#deps.splitByLoad(replica)
    else if (operation.to !== null && operation.to !== this.#deps.node)
      this.#deps.transferLeadership(replica, operation.to)
  }

  #send(to: NodeId, message: AllocatorMessage): void {
    if (to === this.#deps.node) this.handleMessage(to, message)
    else this.#deps.send(to, message)
  }
}
