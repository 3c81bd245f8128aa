import { type Descriptor, isJoint } from '../../../../common/base/descriptor.js'
import type { NodeId, Version } from '../../../../common/base/ids.js'
import { decisionOn, describeRetired, isMerging, isPresplit, lastWrittenOf } from '../../../kv/merge.js'
import type { StateStore } from '../../../storage/types.js'
import type { MergeMessage, MergeOfferMessage, RetireRequestMessage } from '../../base/merge-messages.js'
import type { Replica } from '../../replica/replica.js'
import { type MergeDeps, propose } from './deps.js'
import { EmptyRanges } from './empty-ranges.js'
import { SealedRanges } from './sealed-ranges.js'

/** For how long a range turns new transactions away, so that the open ones can end. */
const PREPARE_MS_MAX = 400
/** Those that are still open after this time are aborted. They may be waiting for the other range of the merge. */
const ABORT_AFTER_MS = 40
/** After offering itself to the left, a range ignores offers from the right for this long. */
const OFFER_VALID_MS = 100
/** The chance of an offer in each round. It drops after some rounds, because the neighbour probably has data. */
const OFFER_CHANCE = { atFirst: 1 / 2, later: 1 / 30, firstRounds: 60 }

/** A message that the range will act on once it is ready to merge. */
interface Preparation {
  readonly from: NodeId
  readonly message: MergeOfferMessage | RetireRequestMessage
  readonly sinceMs: number
  isProposed: boolean
}

interface Offers {
  /** The range starts over when this changes. */
  readonly lastWritten: Version
  rounds: number
  lastMs: number
}

/**
 * Merges neighbouring ranges that are both empty (decision 0013). The rules that make a merge safe are in kv/merge.ts.
 * This class only decides when to try, so it may use clocks and outdated information.
 *
 * In each round, the leader of an empty range tosses a coin, and may offer the range to its left neighbour. That one
 * seals itself unless it has made an offer too. A quarter of the boundaries in a run of empty ranges thus go away per
 * round, without any coordinator.
 */
export class RangeMerger {
  readonly #deps: MergeDeps
  readonly #empty: EmptyRanges
  readonly #sealed: SealedRanges
  readonly #preparing = new Map<Replica, Preparation>()
  readonly #offers = new WeakMap<Replica, Offers>()

  constructor(deps: MergeDeps & { readonly state: Pick<StateStore, 'scan'> }) {
    const send: MergeDeps['send'] = (to, message) =>
      to === deps.self ? this.handleMessage(to, message) : deps.send(to, message)
    this.#deps = { ...deps, send }
    this.#empty = new EmptyRanges(deps)
    this.#sealed = new SealedRanges(this.#deps)
  }

  /** The number of merges that wait for the right range, among the ranges that this node leads. */
  get sealedCount(): number {
    return this.#sealed.size
  }

  get isWaiting(): boolean {
    return this.#preparing.size + this.#sealed.size > 0
  }

  isPreparing(replica: Replica): boolean {
    return this.#preparing.size > 0 && this.#preparing.has(replica)
  }

  /** Call this at every tick while `isWaiting`. */
  poll(): void {
    for (const [replica, preparation] of this.#preparing) this.#advance(replica, preparation)
    this.#sealed.poll()
  }

  /** Makes this round's offers, and picks up the merges that former leaders have begun. */
  startRound(replicas: Iterable<Replica>): void {
    for (const replica of replicas) {
      if (!replica.isLeader) continue
      this.#sealed.discover(replica)
      if (this.#isEnabled && !isPresplit(replica.machine.bookkeeping)) this.#maybeOffer(replica)
    }
  }

  handleMessage(from: NodeId, message: MergeMessage): void {
    const replica = this.#deps.replicas.get(message.range)
    if (!replica?.hasState) return
    if (message.type === 'mergeOffer') this.#onOffer(replica, from, message)
    else if (message.type === 'retireRequest') this.#onRetireRequest(replica, from, message)
    else this.#sealed.onAnswer(replica, message)
  }

  get #isEnabled(): boolean {
    const { settings } = this.#deps.index
    return settings?.mergeRanges === true && !settings.paused
  }

  #maybeOffer(replica: Replica): void {
    const { index, random, monotonicMs, send } = this.#deps
    const { bookkeeping } = replica.machine
    const { descriptor: right, gcThreshold } = bookkeeping
    if (!this.#empty.isEmpty(replica) || isMerging(bookkeeping) || this.isPreparing(replica)) return
    const left = index.leftOf(right.span)
    if (left === null || this.#hasNodeDown(right)) return
    const offers = this.#offersOf(replica)
    offers.rounds++
    if (random.next() >= (offers.rounds <= OFFER_CHANCE.firstRounds ? OFFER_CHANCE.atFirst : OFFER_CHANCE.later)) return
    offers.lastMs = monotonicMs()
    for (const { node } of left.replicas) send(node, { type: 'mergeOffer', range: left.range, right, gcThreshold })
  }

  /**
   * No merge starts while a node of either range is down. A second failure would block the keys of both ranges, and the
   * node could not serve them on its return before it has caught up with the meta index. Nothing relies on this check,
   * because a node can fail right after it.
   */
  #hasNodeDown({ replicas }: Descriptor): boolean {
    const { self, limits, silentMs, buggify } = this.#deps
    const timeoutMs = limits.electionTicksMin * limits.tickMs
    return replicas.some(({ node }) => node !== self && silentMs(node) >= timeoutMs) && !buggify('merge without a node')
  }

  #offersOf(replica: Replica): Offers {
    const lastWritten = lastWrittenOf(replica.machine.bookkeeping)
    const known = this.#offers.get(replica)
    if (known?.lastWritten === lastWritten) return known
    const offers = { lastWritten, rounds: 0, lastMs: Number.NEGATIVE_INFINITY }
    this.#offers.set(replica, offers)
    return offers
  }

  #onOffer(replica: Replica, from: NodeId, offer: MergeOfferMessage): void {
    const { index, monotonicMs } = this.#deps
    if (!replica.isLeader || !this.#isEnabled || this.isPreparing(replica) || index.isAbsorbed(offer.right)) return
    if (monotonicMs() - this.#offersOf(replica).lastMs < OFFER_VALID_MS) return
    if (this.#hasNodeDown(replica.descriptor)) return
    this.#prepare(replica, from, offer)
  }

  #onRetireRequest(replica: Replica, from: NodeId, request: RetireRequestMessage): void {
    if (this.#maybeAnswer(replica, from, request)) return
    if (replica.isLeader) {
      const current = this.#preparing.get(replica)
      const isBusy = current !== undefined && (current.isProposed || current.message.type === 'retireRequest')
      if (!isBusy) this.#prepare(replica, from, request)
    } else if (replica.leaderNode !== null && !request.isForwarded) {
      // The link between the two leaders may be broken. This replica then answers a repeated request.
      this.#deps.send(replica.leaderNode, { ...request, isForwarded: true })
    }
  }

  #maybeAnswer({ machine, retention }: Replica, to: NodeId, { left, seal }: RetireRequestMessage): boolean {
    const decision = decisionOn(seal, machine.bookkeeping)
    if (decision === 'undecided') return false
    const retired = decision === 'retired' ? describeRetired(machine.bookkeeping) : null
    this.#deps.send(to, { type: 'retireAnswer', range: left, seal, retired, oldestRead: retention.readers.lowest })
    return true
  }

  #prepare(replica: Replica, from: NodeId, message: Preparation['message']): void {
    const preparation = { from, message, sinceMs: this.#deps.monotonicMs(), isProposed: false }
    this.#preparing.set(replica, preparation)
    this.#advance(replica, preparation)
  }

  #advance(replica: Replica, preparation: Preparation): void {
    const { from, message, sinceMs, isProposed } = preparation
    if (isProposed) return
    const readiness = this.#readiness(replica, message)
    const waitedMs = this.#deps.monotonicMs() - sinceMs
    if (readiness === 'soon' && waitedMs < PREPARE_MS_MAX) {
      if (waitedMs >= ABORT_AFTER_MS)
        for (const lock of replica.machine.transactions.locks.values()) this.#deps.wound(lock)
      return
    }
    preparation.isProposed = true
    const done = (): void => void this.#preparing.delete(replica)
    if (message.type === 'retireRequest') this.#decide(replica, { from, message, agrees: readiness === 'ready' }, done)
    else if (readiness === 'ready') this.#seal(replica, message, done)
    else done()
  }

  /** Whether the range can merge with the sender of the message, without ending a read that is in progress. */
  #readiness(replica: Replica, message: Preparation['message']): 'ready' | 'soon' | 'no' {
    const { bookkeeping } = replica.machine
    const { descriptor, open } = bookkeeping
    if (isMerging(bookkeeping) || isJoint(descriptor) || !this.#isNeighbour(replica, message)) return 'no'
    const isEmpty = this.#empty.isEmpty(replica)
    if (isEmpty === false) return 'no'
    // New reads get the version of the range's clock, which the merged range must still be able to serve.
    if (replica.clock < message.gcThreshold) {
      replica.advanceTo(message.gcThreshold)
      this.#deps.markActive(replica)
      return 'soon'
    }
    const oldestRead = replica.retention.readers.lowest
    if (oldestRead !== null && oldestRead < message.gcThreshold) return 'no'
    return isEmpty && open.length === 0 && replica.proposals.isEmpty ? 'ready' : 'soon'
  }

  /** A request can arrive after a recovery has replaced its sender, which would then never absorb the range. */
  #isNeighbour({ descriptor: { span } }: Replica, message: Preparation['message']): boolean {
    if (message.type === 'mergeOffer') return message.right.span.start === span.end
    return this.#deps.index.leftOf(span)?.range === message.left
  }

  #seal(replica: Replica, { right }: MergeOfferMessage, done: () => void): void {
    const { generation } = replica.descriptor
    const lastWritten = lastWrittenOf(replica.machine.bookkeeping)
    const command = {
      kind: 'seal',
      generation,
      lastWritten,
      right: right.range,
      rightGeneration: right.generation,
    } as const
    propose(this.#deps, replica, { make: (version) => ({ ...command, version }) }, () => {
      done()
      this.#sealed.discover(replica)
    })
  }

  #decide(
    replica: Replica,
    { from, message, agrees }: { from: NodeId; message: RetireRequestMessage; agrees: boolean },
    done: () => void,
  ): void {
    const { seal } = message
    const lastWritten = agrees ? lastWrittenOf(replica.machine.bookkeeping) : null
    propose(this.#deps, replica, { make: (version) => ({ kind: 'retire', version, seal, lastWritten }) }, () => {
      done()
      this.#maybeAnswer(replica, from, message)
    })
  }
}
