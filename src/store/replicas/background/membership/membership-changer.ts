import { type Descriptor, isJoint, voterNodes } from '../../../../common/base/descriptor.js'
import {
  type LogIndex,
  META_RANGE,
  NO_INDEX,
  type NodeId,
  type RangeId,
  type ReplicaId,
  type Term,
} from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Logger } from '../../../../common/base/ports.js'
import type { AbsentMessage, InviteAcceptedMessage, PeerMessage, VacantMessage } from '../../base/ports.js'
import type { Replica } from '../../replica/replica.js'
import { transferTargetsOf } from '../../replica/transfer-targets.js'
import { type MembershipView, nextChange, type ReplicasChange } from './next-change.js'
import { type MoveView, nextMove, nodesToAdd, type PlacementGoal } from './next-move.js'
import { removalNotice } from './orphaned-replicas.js'
import { Vacancies } from './vacancies.js'

/** A replica that has missed this many heartbeats may be gone. */
const MISSED_HEARTBEATS_MAX = 3
/** For how many polls a range stays watched after its last event, and a goal stays valid unless it is repeated. */
const WATCH_POLLS = 30
/** A replica counts as caught up if it has reached a commit index that is at most this many polls old. */
const LAG_POLLS_MAX = 5
/** The polls between two leadership transfer attempts. A failed attempt blocks writes for an election timeout. */
const TRANSFER_INTERVAL_POLLS = 30

export interface MembershipChangerDeps {
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  send(to: NodeId, message: PeerMessage): void
  monotonicMs(): number
  markActive(replica: Replica): void
  readonly logger: Logger
}

/** A leader's in-memory state for a membership change. The next leader needs none of it. */
interface LeaderState {
  readonly term: Term
  readonly vacancies: Vacancies
  /** The nonces of the nodes that have answered an invitation. */
  readonly inviteNonces: Map<NodeId, number>
  /** The descriptor at the last poll, used to notify replicas that have been removed since. */
  descriptor: Descriptor
  /** A recent commit index that a replica must reach to count as caught up, and the poll that sampled it. */
  catchUpTarget: { readonly commit: LogIndex; readonly poll: number }
  transferAttempts: { readonly count: number; readonly nextPoll: number }
}

/**
 * Drives the membership changes of locally led ranges. It moves replicas at the allocator's request (see `nextMove`).
 * It also replaces replicas that are permanently lost, because a disk was wiped or a WAL may have lost votes (see
 * `nextChange`).
 *
 * A lost replica may have voted, so its id is never reused. It is replaced as follows:
 *
 * 1. Its node answers a Raft message with `absent`: "I do not have this replica".
 * 2. The leader sends `place` without a nonce: "would you accept a new one?"
 * 3. The node replies `vacant`, with a nonce: "yes, I have no replica in that span".
 * 4. The leader adds a learner under a new id, and sends `place` with that id and the nonce. The node creates it.
 * 5. Once the learner has caught up, it is promoted and the old id is removed.
 *
 * For a move, `invite` and `inviteAccepted` take the place of steps 1 to 3.
 *
 * The new id is sent to the node only after the entry that assigns it is applied. Until then, another leader could
 * overwrite that entry and assign the same id to another node.
 *
 * An invitation has no replica id, or the node could conclude that it had missed a split, and create a voter with that
 * id.
 */
export class MembershipChanger {
  readonly #deps: MembershipChangerDeps
  readonly #leaderStates = new WeakMap<Replica, LeaderState>()
  /** The replicas that `poll` visits, each with the poll at which it is dropped unless a change is in progress. */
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

  /** Call this when the replica becomes the leader or applies a membership change. */
  onRangeChanged(replica: Replica): void {
    if (replica.isLeader && (hasChangeInProgress(replica.descriptor) || this.#leaderStates.has(replica)))
      this.#watch(replica)
  }

  /** Sets the range's target voters. Followers store the goal too, because one of them may be the next leader. */
  setGoal(replica: Replica, { voters, rule }: Omit<PlacementGoal, 'standbys'>): void {
    this.#goals.set(replica, { voters, rule, untilPoll: this.#polls + WATCH_POLLS })
    this.#watch(replica)
  }

  /**
   * Sets the nodes that should have a replica of the meta range. Pass null when this node stops being the allocator.
   */
  setMetaStandbys(nodes: readonly NodeId[] | null): void {
    this.#standbys = nodes
    const meta = this.#deps.replicas.get(META_RANGE)
    if (meta === undefined || nodes === null) return
    const { replicas } = meta.descriptor
    const isSurplus = replicas.some(({ node, role }) => role === 'learner' && !nodes.includes(node))
    if (isSurplus || nodes.some((node) => !replicas.some((each) => each.node === node))) this.#watch(meta)
  }

  /**
   * Replies to an `absent` report with the descriptor. Only a leader can assign a new id, but followers reply too: if
   * the node skipped the split that created the range, the descriptor lets it create the missing voter.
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

  /** Returns the local replica of the range if its applied descriptor lists `id` on `node`, and otherwise null. */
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

  /** Advances the change of each watched range by at most one step. Call it about ten times a second. */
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
    if (replica.mayChangeReplicas && !raft.configuration.voters.includes(replica.id))
      this.#transferLeadership(replica, leaderState)
    else if (replica.mayChangeReplicas) {
      const view = this.#viewOf(replica, leaderState)
      const goal = this.#goalOf(replica)
      const change = nextChange(view) ?? (goal && nextMove(view, goal))
      if (change !== null) this.#propose(replica, leaderState, change)
      else
        for (const node of goal === null ? [] : nodesToAdd(descriptor, goal)) send(node, { type: 'invite', descriptor })
    }
    leaderState.inviteNonces.clear()
    if (this.#polls >= leaderState.catchUpTarget.poll + LAG_POLLS_MAX)
      leaderState.catchUpTarget = { commit: raft.commit, poll: this.#polls }
  }

  #viewOf(
    { id: own, descriptor, raft }: Replica,
    { vacancies, inviteNonces, catchUpTarget }: LeaderState,
  ): MembershipView & MoveView {
    const silentTicksMax = MISSED_HEARTBEATS_MAX * this.#deps.limits.heartbeatTicks
    // A follower counts as live if all of these hold:
    // - It has acknowledged something to this leader. (`match` starts at 0 in each term.)
    // - It was heard from recently.
    // - It is not being probed. After quiescence, `silentTicks` shows only that the node is up, and the node may have
    //   restarted without the replica.
    const live = raft
      .status()
      .progress.filter(
        ({ match, state, silentTicks }) => match > NO_INDEX && state !== 'probe' && silentTicks <= silentTicksMax,
      )
    const caughtUp = live.filter(
      (each) => each.match >= catchUpTarget.commit && each.state !== 'snapshot' && !each.needsSnapshot,
    )
    return {
      descriptor,
      isLost: (id) => vacancies.isLost(id, this.#deps.monotonicMs()),
      acceptedInvite: (node) => inviteNonces.has(node),
      isResponsive: (id) => id === own || live.some(({ replica }) => replica === id),
      isCaughtUp: (id) => id === own || caughtUp.some(({ replica }) => replica === id),
    }
  }

  /**
   * The allocator's current goal for the range, or null. By default, the meta range keeps its voters and adjusts only
   * its standbys (the permanent learners on all other nodes).
   */
  #goalOf(replica: Replica): PlacementGoal | null {
    const standbys = replica.range === META_RANGE ? this.#standbys : []
    if (standbys === null) return null
    const goal = this.#goals.get(replica)
    if (goal !== undefined && this.#polls <= goal.untilPoll) return { ...goal, standbys }
    return replica.range === META_RANGE
      ? { voters: voterNodes(replica.descriptor), rule: 'replication', standbys }
      : null
  }

  /**
   * Hands leadership to another voter when this leader is the one being removed. The successor then completes the
   * change by leaving the joint configuration.
   *
   * If this leader completed the change itself, it might remove the last usable copy of the data, because the others
   * acknowledge entries even if they have lost their applied state. A successor can complete the change only if it has
   * a state. Unlike stepping down, a transfer also leaves no write with an unknown outcome.
   */
  #transferLeadership(replica: Replica, leaderState: LeaderState): void {
    const { count, nextPoll } = leaderState.transferAttempts
    const successors = transferTargetsOf(replica).filter(this.#viewOf(replica, leaderState).isCaughtUp)
    if (this.#polls < nextPoll || successors.length === 0) return
    leaderState.transferAttempts = { count: count + 1, nextPoll: this.#polls + TRANSFER_INTERVAL_POLLS }
    replica.raft.transferLeadership(successors[count % successors.length]!)
    this.#deps.markActive(replica)
  }

  #propose(replica: Replica, { vacancies, inviteNonces }: LeaderState, change: ReplicasChange): void {
    const added = change.replicas.find((each) => each.replica === replica.descriptor.nextReplica)
    if (!replica.proposeReplicas(change)) return
    if (change.replacement !== null) vacancies.recordReplacement(change.replacement)
    else if (added !== undefined) vacancies.recordInvite(added.replica, inviteNonces.get(added.node)!)
    this.#deps.logger.log('info', 'membership change proposed', {
      range: replica.range,
      replicas: change.replicas.map(({ replica: id, node, role }) => `${id} on node ${node}: ${role}`),
    })
    this.#deps.markActive(replica)
  }
}

/** Whether the descriptor shows an unfinished change: a joint configuration, or two replicas on one node. */
function hasChangeInProgress(descriptor: Descriptor): boolean {
  return isJoint(descriptor) || new Set(descriptor.replicas.map(({ node }) => node)).size < descriptor.replicas.length
}
