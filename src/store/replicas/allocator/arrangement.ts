import { META_RANGE, type NodeId, type Term } from '../../../common/base/ids.js'
import { SETTINGS_VERSION } from '../../../common/base/range-version.js'
import type { ConfigureRequest, PlacementRequest, Reply } from '../../../common/protocol/requests.js'
import type { MembershipChanger } from '../membership/membership-changer.js'
import type { AllocatorMessage, PlacementOperationMessage, PeerMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { errorReply, failure, type ProposalResult } from '../replies.js'
import { configure, configuredReply, placementReply } from './answers.js'
import { Arranger, type ArrangerParts, LOOK_TICKS } from './arranger.js'
import { Figures, type FiguresParts } from './figures.js'

export interface ArrangementParts extends FiguresParts, Omit<ArrangerParts, 'standBy'> {
  readonly node: NodeId
  readonly membership: Pick<MembershipChanger, 'setGoal' | 'setMetaStandbys'>
  send(to: NodeId, message: PeerMessage): void
  handLead(replica: Replica, to: NodeId): void
  splitByLoad(replica: Replica): void
  finalizeUpgrade(meta: Replica, done: (settled: ProposalResult) => void): void
}

/** A node's part in placement: it tells its figures, carries out orders, and is the arranger while it leads the meta range. */
export class Arrangement {
  readonly figures: Figures
  readonly #parts: ArrangementParts
  #arranger: Arranger | null = null

  constructor(parts: ArrangementParts) {
    this.#parts = parts
    this.figures = new Figures(parts)
  }

  isDue(tick: number): boolean {
    return tick % LOOK_TICKS === 0 && (this.#arranger !== null || this.#parts.replicas.get(META_RANGE)?.isLeader === true)
  }

  look(): void {
    const { replicas, membership, index } = this.#parts
    if (this.#arranger?.isInOffice === false) {
      this.#arranger = null
      membership.setMetaStandbys(null)
    }
    const meta = replicas.get(META_RANGE)
    if (!meta?.isLeader || meta.appliedTerm !== meta.raft.term || index.isEmpty) return
    // An older program answers no surveys, and would count as dead.
    if (meta.machine.bookkeeping.rangeVersion < SETTINGS_VERSION) return
    this.#arranger ??= new Arranger(meta, {
      ...this.#parts,
      send: (to, message) => this.#send(to, message),
      standBy: (nodes) => membership.setMetaStandbys(nodes),
    })
    this.#arranger.look()
  }

  answer(request: PlacementRequest | ConfigureRequest, reply: (reply: Reply) => void): void {
    const arranger = this.#arranger
    if (!arranger?.isInOffice || !arranger.isReady) {
      return reply(
        errorReply(
          request.id,
          failure(
            'UNAVAILABLE',
            'the leader of the meta range has not heard all nodes yet, or some run an older program',
          ),
        ),
      )
    }
    if (request.kind === 'placement') return reply(placementReply(arranger, this.#parts.node, request))
    if (!request.finalizeUpgrade) return configure(arranger, request, reply)
    this.#parts.finalizeUpgrade(this.#parts.replicas.get(META_RANGE)!, (settled) =>
      reply(configuredReply(request.id, settled)),
    )
  }

  /** An operator hands the lead to this node, or finds it there. It stays until the election after that. */
  pin({ range, raft }: Replica, to: NodeId): void {
    this.#send(to, { type: 'pin', range, term: (raft.term + (to === this.#parts.node ? 0 : 1)) as Term })
  }

  take(from: NodeId, message: AllocatorMessage): void {
    if (message.type === 'statsRequest') return this.#send(from, this.figures.answer(from, message))
    if (message.type === 'statsResponse') return this.#arranger?.census.heard(from, message)
    const replica = this.#parts.replicas.get(message.range)
    if (replica === undefined) return
    if (message.type === 'pin') this.figures.pin(replica, message.term)
    else this.#obey(replica, message)
  }

  #obey(replica: Replica, order: PlacementOperationMessage): void {
    const { epoch, generation } = replica.descriptor
    if (order.epoch < epoch || order.generation < generation) return
    if (order.kind === 'move') return this.#parts.membership.setGoal(replica, order)
    if (!replica.isLeader || (order.rule !== 'drain' && this.figures.isPinned(replica))) return
    if (order.kind === 'split') this.#parts.splitByLoad(replica)
    else if (order.to !== null && order.to !== this.#parts.node) this.#parts.handLead(replica, order.to)
  }

  #send(to: NodeId, message: AllocatorMessage): void {
    if (to === this.#parts.node) this.take(to, message)
    else this.#parts.send(to, message)
  }
}
