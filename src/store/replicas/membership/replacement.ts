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
import type { AbsentMessage, PeerMessage, VacantMessage, WillingMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { transferTargetsOf } from '../maintenance/drain.js'
import { type MembershipView, nextChange, type ReplicasChange } from './next-change.js'
import { type Goal, type MoveView, newcomers, nextMove } from './next-move.js'
import { removalOf } from './strays.js'
import { Vacancies } from './vacancies.js'

/** A replica that has missed this many heartbeats may be gone. */
const QUIET_BEATS_MAX = 3
/** How long a range is looked at after the last reason for it, and an order holds unless it is repeated. */
const WATCHED_LOOKS = 30
/** A replica has caught up once it has everything that was committed up to this many looks ago. */
const BEHIND_LOOKS_MAX = 5
/** Between two offers of the lead: one that is not taken holds writes up for an election timeout. */
const OFFER_LOOKS = 30

export interface ReplacementParts {
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  send(to: NodeId, message: PeerMessage): void
  monotonicMs(): number
  touch(replica: Replica): void
  readonly logger: Logger
}

/** What the leader keeps about one range while its replicas change. The next leader needs none of it. */
interface Led {
  readonly term: Term
  readonly vacancies: Vacancies
  /** The nonces of the nodes that have answered an invitation. */
  readonly willing: Map<NodeId, number>
  /** As of the last look. */
  descriptor: Descriptor
  mark: { readonly commit: LogIndex; readonly look: number }
  offers: { readonly count: number; readonly nextLook: number }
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
export class Replacement {
  readonly #parts: ReplacementParts
  readonly #led = new WeakMap<Replica, Led>()
  /** The only ranges that are looked at, each with the last look that it gets if nothing is half done. */
  readonly #watched = new Map<Replica, number>()
  readonly #orders = new WeakMap<Replica, Omit<Goal, 'standbys'> & { readonly untilLook: number }>()
  #standbys: readonly NodeId[] | null = null
  #looks = 0

  constructor(parts: ReplacementParts) {
    this.#parts = parts
  }

  get isWaiting(): boolean {
    return this.#watched.size > 0
  }

  /** The replica has become the leader, or has applied a change. */
  changed(replica: Replica): void {
    if (replica.leads && (isHalfDone(replica.descriptor) || this.#led.has(replica))) this.#watch(replica)
  }

  /** Followers keep it too: one of them may lead next. */
  order(replica: Replica, { voters, rule }: Omit<Goal, 'standbys'>): void {
    this.#orders.set(replica, { voters, rule, untilLook: this.#looks + WATCHED_LOOKS })
    this.#watch(replica)
  }

  /** The nodes that are to have a replica of the meta range. Null: this node no longer decides that. */
  standBy(nodes: readonly NodeId[] | null): void {
    this.#standbys = nodes
    const meta = this.#parts.replicas.get(META_RANGE)
    if (meta === undefined || nodes === null) return
    const { replicas } = meta.descriptor
    const isSurplus = replicas.some(({ node, role }) => role === 'learner' && !nodes.includes(node))
    if (isSurplus || nodes.some((node) => !replicas.some((each) => each.node === node))) this.#watch(meta)
  }

  /**
   * Only a leader assigns a new id. But any replica can answer with the descriptor: if the node skipped the split that
   * created the range, it may then create this very replica.
   */
  absent(from: NodeId, { range, replica: id }: AbsentMessage): void {
    const replica = this.#naming(range, id, from)
    if (replica === null) return
    const nonce = replica.leads ? this.#ledOf(replica).vacancies.nonceFor(id) : null
    this.#parts.send(from, { type: 'place', replica: id, descriptor: replica.descriptor, nonce })
  }

  vacant(from: NodeId, { range, replica: id, nonce }: VacantMessage): void {
    const replica = this.#naming(range, id, from)
    if (replica?.leads !== true) return
    this.#ledOf(replica).vacancies.heard(id, { node: from, nonce, nowMs: this.#parts.monotonicMs() })
    this.#watch(replica)
  }

  willing(from: NodeId, { range, nonce }: WillingMessage): void {
    const replica = this.#parts.replicas.get(range)
    if (replica?.leads && this.#watched.has(replica)) this.#ledOf(replica).willing.set(from, nonce)
  }

  /** The range's replica here, if it has applied that `id` is on `node`; else null. */
  #naming(range: RangeId, id: ReplicaId, node: NodeId): Replica | null {
    const replica = this.#parts.replicas.get(range)
    if (replica === undefined) return null
    const named = replica.descriptor.replicas.some((each) => each.replica === id && each.node === node)
    return named ? replica : null
  }

  #watch(replica: Replica): void {
    this.#watched.set(replica, this.#looks + WATCHED_LOOKS)
  }

  #ledOf(replica: Replica): Led {
    const { descriptor, raft } = replica
    const known = this.#led.get(replica)
    if (known?.term === raft.term) return known
    const mark = { commit: raft.commit, look: Number.NEGATIVE_INFINITY }
    const led = {
      term: raft.term,
      vacancies: new Vacancies(),
      willing: new Map(),
      descriptor,
      mark,
      offers: { count: 0, nextLook: 0 },
    }
    this.#led.set(replica, led)
    return led
  }

  /** Call this about ten times a second. */
  look(): void {
    this.#looks++
    for (const [replica, untilLook] of this.#watched) {
      if (replica.leads) this.#look(replica, this.#ledOf(replica))
      if (this.#looks < untilLook || (replica.leads && isHalfDone(replica.descriptor))) continue
      this.#watched.delete(replica)
      this.#led.delete(replica)
      this.#orders.delete(replica)
    }
  }

  #look(replica: Replica, led: Led): void {
    const { descriptor, raft } = replica
    const { send } = this.#parts
    for (const { replica: id, node } of led.descriptor.replicas) {
      if (replica.book.isRemoved(id)) send(node, removalOf(id, replica))
    }
    led.descriptor = descriptor
    replica.takeTicks()
    if (replica.mayChangeReplicas && !raft.configuration.voters.includes(replica.id)) this.#offerLead(replica, led)
    else if (replica.mayChangeReplicas) {
      const view = this.#viewOf(replica, led)
      const goal = this.#goalOf(replica)
      const change = nextChange(view) ?? (goal && nextMove(view, goal))
      if (change !== null) this.#propose(replica, led, change)
      else
        for (const node of goal === null ? [] : newcomers(descriptor, goal)) send(node, { type: 'invite', descriptor })
    }
    led.willing.clear()
    if (this.#looks >= led.mark.look + BEHIND_LOOKS_MAX) led.mark = { commit: raft.commit, look: this.#looks }
  }

  #viewOf({ id: own, descriptor, raft }: Replica, { vacancies, willing, mark }: Led): MembershipView & MoveView {
    const quietTicksMax = QUIET_BEATS_MAX * this.#parts.limits.heartbeatTicks
    // `match` starts at 0 in each leader's term, so it shows that the replica has acknowledged something to this leader.
    // After a rest `quietTicks` are those of its node, which may be back without it: then it is still being probed.
    const live = raft
      .status()
      .progress.filter(
        ({ match, state, quietTicks }) => match > NO_INDEX && state !== 'probe' && quietTicks <= quietTicksMax,
      )
    const level = live.filter((each) => each.match >= mark.commit && each.state !== 'snapshot' && !each.needsSnapshot)
    return {
      descriptor,
      isGone: (id) => vacancies.isGone(id, this.#parts.monotonicMs()),
      isWilling: (node) => willing.has(node),
      answers: (id) => id === own || live.some(({ replica }) => replica === id),
      isCaughtUp: (id) => id === own || level.some(({ replica }) => replica === id),
    }
  }

  #goalOf(replica: Replica): Goal | null {
    const standbys = replica.range === META_RANGE ? this.#standbys : []
    if (standbys === null) return null
    const order = this.#orders.get(replica)
    if (order !== undefined && this.#looks <= order.untilLook) return { ...order, standbys }
    return replica.range === META_RANGE ? { voters: voterNodes(replica.descriptor), rule: 'copies', standbys } : null
  }

  /**
   * A leader that is on its way out never ends the joint change. So whoever does stays, and has a state: the others may
   * have lost theirs, and still acknowledge entries. Nor is a write left without an outcome.
   */
  #offerLead(replica: Replica, led: Led): void {
    const { count, nextLook } = led.offers
    const successors = transferTargetsOf(replica).filter(this.#viewOf(replica, led).isCaughtUp)
    if (this.#looks < nextLook || successors.length === 0) return
    led.offers = { count: count + 1, nextLook: this.#looks + OFFER_LOOKS }
    replica.raft.transferLead(successors[count % successors.length]!)
    this.#parts.touch(replica)
  }

  #propose(replica: Replica, { vacancies, willing }: Led, change: ReplicasChange): void {
    const added = change.replicas.find((each) => each.replica === replica.descriptor.nextReplica)
    if (!replica.proposeReplicas(change)) return
    if (change.placed !== null) vacancies.placed(change.placed)
    else if (added !== undefined) vacancies.invited(added.replica, willing.get(added.node)!)
    this.#parts.logger.log('info', 'replicas change', {
      range: replica.range,
      replicas: change.replicas.map(({ replica: id, node, role }) => `${id} on node ${node}: ${role}`),
    })
    this.#parts.touch(replica)
  }
}

/** Whether the leader has something to finish without an order. */
function isHalfDone(descriptor: Descriptor): boolean {
  return isJoint(descriptor) || new Set(descriptor.replicas.map(({ node }) => node)).size < descriptor.replicas.length
}
