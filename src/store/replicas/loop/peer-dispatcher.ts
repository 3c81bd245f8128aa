import type { NodeId, RangeId, Version } from '../../../common/base/ids.js'
import type { Message } from '../../raft/types.js'
import type { PlacementAgent } from '../background/allocator/placement-agent.js'
import type { MembershipChanger } from '../background/membership/membership-changer.js'
import { type OrphanedReplicas, removalNotice } from '../background/membership/orphaned-replicas.js'
import type { ReplicaCreator } from '../background/membership/replica-creator.js'
import type { RangeMerger } from '../background/merges/range-merger.js'
import type { RecoveryHandler } from '../background/recovery/recovery.js'
import type { ConsistencyChecker } from '../background/repair/consistency-checker.js'
import type { EntryRepair } from '../background/repair/entry-repair.js'
import type { StateRepair } from '../background/repair/state-repair.js'
import type { SnapshotReceiver } from '../background/snapshots/receiver.js'
import type { SnapshotSender } from '../background/snapshots/sender.js'
import type { AdvanceMessage, PeerMessage } from '../base/ports.js'
import type { DiskSpace } from '../node/disk-space.js'
import type { KnownNodes } from '../node/index/known-nodes.js'
import type { MetaPublisher } from '../node/index/meta-publisher.js'
import type { RangeIdAllocator } from '../node/index/range-id-allocator.js'
import type { Replica } from '../replica/replica.js'
import type { TermChecks } from '../requests/reads/term-checks.js'
import type { Resolver } from '../requests/transactions/resolver.js'
import { EarlyVotes } from './early-votes.js'

export interface PeerDispatcherDeps {
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly nodes: KnownNodes
  readonly metaPublisher: MetaPublisher
  readonly resolver: Resolver
  readonly termChecks: TermChecks
  readonly ids: RangeIdAllocator
  readonly recovery: RecoveryHandler
  readonly diskSpace: DiskSpace
  readonly placement: PlacementAgent
  readonly orphans: OrphanedReplicas
  readonly creator: ReplicaCreator
  readonly membership: MembershipChanger
  readonly sender: SnapshotSender
  readonly receiver: SnapshotReceiver
  readonly repair: EntryRepair
  readonly stateRepair: StateRepair
  readonly consistency: ConsistencyChecker
  readonly merger: RangeMerger
  /**
   * Makes the range's Raft log reach an MVCC version, with an empty entry if necessary, so that a follower can serve
   * reads at that version.
   */
  advance(replica: Replica, version: Version): void
  monotonicMs(): number
  send(to: NodeId, message: PeerMessage): void
  markActive(replica: Replica): void
}

/** Routes each message from another node to the Raft core or store component that handles it. */
export class PeerDispatcher {
  readonly #deps: PeerDispatcherDeps
  readonly #earlyVotes: EarlyVotes

  constructor(deps: PeerDispatcherDeps) {
    this.#deps = deps
    this.#earlyVotes = new EarlyVotes(deps.monotonicMs)
  }

  /** Delivers the vote requests that arrived just before a split created their replica on this node. */
  deliverEarlyVotes(): void {
    if (this.#earlyVotes.isEmpty) return
    for (const { from, message } of this.#earlyVotes.take(this.#deps.replicas)) this.#step(from, message)
  }

  /** Whether the message is a Raft reply that its leader is not waiting for. */
  isRedundantReply(message: PeerMessage): boolean {
    if (message.type !== 'appendAccepted' && message.type !== 'heartbeatReply') return false
    return this.#deps.replicas.get(message.range)?.raft.isRedundantReply(message) ?? false
  }

  dispatch(from: NodeId, message: PeerMessage): void {
    const {
      metaPublisher,
      ids,
      diskSpace,
      nodes,
      creator,
      membership,
      sender,
      receiver,
      repair,
      stateRepair,
      consistency,
    } = this.#deps
    switch (message.type) {
      case 'report':
        for (const node of message.nodes) nodes.onAnnounced(node)
        return metaPublisher.onReport(message.descriptors, message.nodes)
      case 'allocate':
        return metaPublisher.allocateRanges(message.count, (first) =>
          this.#deps.send(from, { type: 'allocated', request: message.request, first }),
        )
      case 'recovered':
        return this.#deps.recovery.saveRecord(message.record)
      case 'allocated':
        return ids.onAllocated(message.request, message.first)
      case 'full':
        return diskSpace.onPeerFull(from, message)
      case 'needed':
        return diskSpace.onNeeded(from, message)
      case 'absent':
        return membership.onAbsent(from, message)
      case 'vacant':
        return membership.onVacant(from, message)
      case 'place':
        return creator.onPlace(from, message)
      case 'removed':
        return this.#deps.orphans.onRemoved(message)
      case 'removalCheck':
        return this.#deps.orphans.onRemovalCheck(from, message)
      case 'invite':
        return creator.onInvite(from, message)
      case 'inviteAccepted':
        return membership.onInviteAccepted(from, message)
      case 'statsRequest':
      case 'statsResponse':
      case 'placementOperation':
      case 'pin':
        return this.#deps.placement.handleMessage(from, message)
      case 'snapshotOffer':
        return receiver.onOffer(from, message)
      case 'snapshotPull':
        this.#deps.placement.onSnapshotReply(from, message)
        return sender.onPull(from, message)
      case 'snapshotChunk':
        return receiver.chunk(from, message)
      case 'snapshotRejected':
        this.#deps.placement.onSnapshotReply(from, message)
        receiver.onRejected(from, message)
        return sender.onRejected(from, message)
      case 'fetchEntry':
        return repair.onFetch(from, message)
      case 'fetchedEntry':
        return repair.onFetched(message)
      case 'fetchRecords':
        return stateRepair.onFetchRecords(from, message)
      case 'fetchedRecords':
        return stateRepair.onFetched(message)
      case 'digest':
        return consistency.onDigest(message)
      case 'push':
      case 'resolve':
      case 'resolved':
        return this.#deps.resolver.deliver(message)
      case 'mergeOffer':
      case 'retireRequest':
      case 'retireAnswer':
        return this.#deps.merger.handleMessage(from, message)
      case 'termCheckReply':
        return this.#deps.termChecks.onReply(from, message)
      case 'termCheck':
      case 'nodeHeartbeat':
        // `Store.receive` already handled these when the frame arrived.
        return
      case 'advance':
        return this.#advance(message)
      default:
        return this.#step(from, message)
    }
  }

  #advance({ range, from, version }: AdvanceMessage): void {
    const replica = this.#deps.replicas.get(range)
    if (!replica?.isLeader) return
    replica.retention.readers.record(version)
    replica.announceCommitsTo(from)
    this.#deps.advance(replica, version)
  }

  #step(from: NodeId, message: Message): void {
    const replica = this.#deps.replicas.get(message.range)
    if (replica === undefined && message.type === 'vote') this.#earlyVotes.add(from, message)
    if (replica === undefined || replica.id !== message.to) return this.#deps.creator.onUnknownReplica(from, message)
    if (message.type === 'append' && message.entries.length > 0 && this.#deps.diskSpace.isPaused(replica)) return
    if (replica.addressBook.acceptSender(message.from, from)) {
      replica.syncTicks()
      const isRedundant = this.isRedundantReply(message)
      replica.raft.step(message)
      if (!isRedundant) this.#deps.markActive(replica)
      return
    }
    // Messages from a removed replica are ignored, so it cannot depose the leader (thesis 4.2.3). Tell it of its
    // removal, or it would request votes forever.
    if (replica.addressBook.isRemoved(message.from) && expectsReply(message)) {
      this.#deps.send(from, removalNotice(message.from, replica))
    }
  }
}

function expectsReply({ type }: Message): boolean {
  return type === 'preVote' || type === 'vote' || type === 'unquiesce' || type === 'append' || type === 'heartbeat'
}
