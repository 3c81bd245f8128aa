import { type Descriptor, isJoint, voterNodes } from '../../../common/base/descriptor.js'
import {
  type LogIndex,
  META_RANGE,
  NO_INDEX,
  type NodeId,
  type RangeId,
  type ReplicaId,
  type Term,
} from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Logger } from '../../../common/base/ports.js'
import type { AbsentMessage, PeerMessage, VacantMessage, InviteAcceptedMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { transferTargetsOf } from '../maintenance/drain.js'
import { type MembershipView, nextChange, type ReplicasChange } from './next-change.js'
import { type PlacementGoal, type MoveView, nodesToAdd, nextMove } from './next-move.js'
import { removalNotice } from './orphaned-replicas.js'
import { Vacancies } from './vacancies.js'

/** A replica that has missed this many heartbeats may be gone. */
const MISSED_HEARTBEATS_MAX = 3
/** How long a range is looked at after the last reason for it, and an order holds unless it is repeated. */
const WATCH_POLLS = 30
/** A replica has caught up once it has everything that was committed up to this many looks ago. */
const LAG_POLLS_MAX = 5
/** Between two offers of the lead: one that is not taken holds writes up for an election timeout. */
const TRANSFER_INTERVAL_POLLS = 30

export interface MembershipChangerDeps {
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  send(to: NodeId, message: PeerMessage): void
  monotonicMs(): number
  markActive(replica: Replica): void
  readonly logger: Logger
}

/** What the leader keeps about one range while its replicas change. The next leader needs none of it. */
interface LeaderState {
  readonly term: Term
  readonly vacancies: Vacancies
  /** The nonces of the nodes that have answered an invitation. */
  readonly inviteNonces: Map<NodeId, number>
  /** As of the last look. */
  descriptor: Descriptor
  catchUpTarget: { readonly commit: LogIndex; readonly poll: number }
  transferAttempts: { readonly count: number; readonly nextPoll: number }
}

/**
 * The leader's part in changing a range's replicas: on order (see `nextMove`), and by itself for those that are gone
 * for good, because a disk was wiped or a log may have lost votes. A replica id that its node does not know is never
 * reused, as it may have voted. The node reports `absent`, is asked to accept a new replica, and answers `vacant`. Then
 * the range adds a learner under a new id, promotes it, and removes the old id.
 *
 * The new id is sent to the node only once the entry that assigns it is applied here. Until then another leader might
 * truncate that entry and assign the same id to another node.
 */
export class MembershipChanger {
  readonly #deps: MembershipChangerDeps
  readonly #leaderStates = new WeakMap<Replica, LeaderState>()
  /** The only ranges that are looked at, each with the last look that it gets if nothing is half done. */
  readonly #watched = new Map<Replica, number>()
  readonly #goals = new WeakMap<Replica, Omit<PlacementGoal, 'standbys'> & { readonly untilPoll: number }>()
  #standbys: readonly NodeId[] | null = null
  #polls = 0

  constructor(deps: MembershipChangerDeps) {
    this.#deps = deps
  }

  get isWaiting(): boolean {
    return this.#watched.size > 0
  }

  /** The replica has become the leader, or has applied a change. */
  onRangeChanged(replica: Replica): void {
    if (replica.isLeader && (hasChangeInProgress(replica.descriptor) || this.#leaderStates.has(replica))) this.#watch(replica)
  }

  /** Followers keep it too: one of them may lead next. */
  setGoal(replica: Replica, { voters, rule }: Omit<PlacementGoal, 'standbys'>): void {
    this.#goals.set(replica, { voters, rule, untilPoll: this.#polls + WATCH_POLLS })
    this.#watch(replica)
  }

  /** The nodes that are to have a replica of the meta range. Null: this node no longer decides that. */
  setMetaStandbys(nodes: readonly NodeId[] | null): void {
    this.#standbys = nodes
    const meta = this.#deps.replicas.get(META_RANGE)
    if (meta === undefined || nodes === null) return
    const { replicas } = meta.descriptor
    const isSurplus = replicas.some(({ node, role }) => role === 'learner' && !nodes.includes(node))
    if (isSurplus || nodes.some((node) => !replicas.some((each) => each.node === node))) this.#watch(meta)
  }

  /**
   * Only a leader assigns a new id. But any replica can answer with the descriptor: if the node skipped the split that
   * created the range, it may then create this very replica.
   */
  onAbsent(from: NodeId, { range, replica: id }: AbsentMessage): void {
    const replica = this.#replicaListing(range, id, from)
    if (replica === null) return
    const nonce = replica.isLeader ? this.#leaderStateOf(replica).vacancies.nonceFor(id) : null
    this.#deps.send(from, { type: 'place', replica: id, descriptor: replica.descriptor, nonce })
  }

  onVacant(from: NodeId, { range, replica: id, nonce }: VacantMessage): void {
    const replica = this.#replicaListing(range, id, from)
    if (replica?.isLeader !== true) return
    this.#leaderStateOf(replica).vacancies.record(id, { node: from, nonce, nowMs: this.#deps.monotonicMs() })
    this.#watch(replica)
  }

  onInviteAccepted(from: NodeId, { range, nonce }: InviteAcceptedMessage): void {
    const replica = this.#deps.replicas.get(range)
    if (replica?.isLeader && this.#watched.has(replica)) this.#leaderStateOf(replica).inviteNonces.set(from, nonce)
  }

  /** The range's replica here, if it has applied that `id` is on `node`; else null. */
  #replicaListing(range: RangeId, id: ReplicaId, node: NodeId): Replica | null {
    const replica = this.#deps.replicas.get(range)
    if (replica === undefined) return null
    const isListed = replica.descriptor.replicas.some((each) => each.replica === id && each.node === node)
    return isListed ? replica : null
  }

  #watch(replica: Replica): void {
    this.#watched.set(replica, this.#polls + WATCH_POLLS)
  }

  #leaderStateOf(replica: Replica): LeaderState {
    const { descriptor, raft } = replica
    const known = this.#leaderStates.get(replica)
    if (known?.term === raft.term) return known
    const catchUpTarget = { commit: raft.commit, poll: Number.NEGATIVE_INFINITY }
    const leaderState = {
      term: raft.term,
      vacancies: new Vacancies(),
      inviteNonces: new Map(),
      descriptor,
      catchUpTarget,
      transferAttempts: { count: 0, nextPoll: 0 },
    }
    this.#leaderStates.set(replica, leaderState)
    return leaderState
  }

  /** Call this about ten times a second. */
  poll(): void {
    this.#polls++
    for (const [replica, untilPoll] of this.#watched) {
      if (replica.isLeader) this.#advanceChange(replica, this.#leaderStateOf(replica))
      if (this.#polls < untilPoll || (replica.isLeader && hasChangeInProgress(replica.descriptor))) continue
      this.#watched.delete(replica)
      this.#leaderStates.delete(replica)
      this.#goals.delete(replica)
    }
  }

  #advanceChange(replica: Replica, leaderState: LeaderState): void {
    const { descriptor, raft } = replica
    const { send } = this.#deps
    for (const { replica: id, node } of leaderState.descriptor.replicas) {
      if (replica.addressBook.isRemoved(id)) send(node, removalNotice(id, replica))
    }
    leaderState.descriptor = descriptor
    replica.syncTicks()
    if (replica.mayChangeReplicas && !raft.configuration.voters.includes(replica.id)) this.#transferLeadership(replica, leaderState)
    else if (replica.mayChangeReplicas) {
      const view = this.#viewOf(replica, leaderState)
      const goal = this.#goalOf(replica)
      const change = nextChange(view) ?? (goal && nextMove(view, goal))
      if (change !== null) this.#propose(replica, leaderState, change)
      else
        for (const node of goal === null ? [] : nodesToAdd(descriptor, goal)) send(node, { type: 'invite', descriptor })
    }
    leaderState.inviteNonces.clear()
    if (this.#polls >= leaderState.catchUpTarget.poll + LAG_POLLS_MAX) leaderState.catchUpTarget = { commit: raft.commit, poll: this.#polls }
  }

  #viewOf({ id: own, descriptor, raft }: Replica, { vacancies, inviteNonces, catchUpTarget }: LeaderState): MembershipView & MoveView {
    const quietTicksMax = MISSED_HEARTBEATS_MAX * this.#deps.limits.heartbeatTicks
    // `match` starts at 0 in each leader's term, so it shows that the replica has acknowledged something to this leader.
    // After a rest `quietTicks` are those of its node, which may be back without it: then it is still being probed.
    const live = raft
      .status()
      .progress.filter(
        ({ match, state, quietTicks }) => match > NO_INDEX && state !== 'probe' && quietTicks <= quietTicksMax,
      )
    const caughtUp = live.filter((each) => each.match >= catchUpTarget.commit && each.state !== 'snapshot' && !each.needsSnapshot)
    return {
      descriptor,
      isGone: (id) => vacancies.isGone(id, this.#deps.monotonicMs()),
      acceptedInvite: (node) => inviteNonces.has(node),
      isResponsive: (id) => id === own || live.some(({ replica }) => replica === id),
      isCaughtUp: (id) => id === own || caughtUp.some(({ replica }) => replica === id),
    }
  }

  #goalOf(replica: Replica): PlacementGoal | null {
    const standbys = replica.range === META_RANGE ? this.#standbys : []
    if (standbys === null) return null
    const goal = this.#goals.get(replica)
    if (goal !== undefined && this.#polls <= goal.untilPoll) return { ...goal, standbys }
    return replica.range === META_RANGE ? { voters: voterNodes(replica.descriptor), rule: 'replication', standbys } : null
  }

  /**
   * A leader that is on its way out never ends the joint change. So whoever does stays, and has a state: the others may
   * have lost theirs, and still acknowledge entries. Nor is a write left without an outcome.
   */
  #transferLeadership(replica: Replica, leaderState: LeaderState): void {
    const { count, nextPoll } = leaderState.transferAttempts
    const successors = transferTargetsOf(replica).filter(this.#viewOf(replica, leaderState).isCaughtUp)
    if (this.#polls < nextPoll || successors.length === 0) return
    leaderState.transferAttempts = { count: count + 1, nextPoll: this.#polls + TRANSFER_INTERVAL_POLLS }
    replica.raft.transferLead(successors[count % successors.length]!)
    this.#deps.markActive(replica)
  }

  #propose(replica: Replica, { vacancies, inviteNonces }: LeaderState, change: ReplicasChange): void {
    const added = change.replicas.find((each) => each.replica === replica.descriptor.nextReplica)
    if (!replica.proposeReplicas(change)) return
    if (change.placed !== null) vacancies.placed(change.placed)
    else if (added !== undefined) vacancies.invited(added.replica, inviteNonces.get(added.node)!)
    this.#deps.logger.log('info', 'replicas change', {
      range: replica.range,
      replicas: change.replicas.map(({ replica: id, node, role }) => `${id} on node ${node}: ${role}`),
    })
    this.#deps.markActive(replica)
  }
}

/** Whether the leader has something to finish without an order. */
function hasChangeInProgress(descriptor: Descriptor): boolean {
  return isJoint(descriptor) || new Set(descriptor.replicas.map(({ node }) => node)).size < descriptor.replicas.length
}
