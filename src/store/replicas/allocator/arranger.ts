import { type Descriptor, isJoint, voterNodes } from '../../../common/base/descriptor.js'
import { META_RANGE, NO_VERSION, type NodeId, type RangeId, type Term } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { DEAD_AFTER_MS } from '../../../common/base/placement.js'
import type { Logger } from '../../../common/base/ports.js'
import { encodeSettings, SETTINGS_KEY, type Settings } from '../../kv/meta.js'
import { arrange } from '../../placement/arrange.js'
import { BUSY_PERCENT } from '../../placement/lead-rules.js'
import { isLive, type NodePicture, type Order, type Picture, type RangePicture } from '../../placement/picture.js'
import type { BootstrapConfig } from '../factory.js'
import type { MetaIndex } from '../index/meta-index.js'
import type { PlacementOperationMessage, StatsRequestMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { failed, overloaded, type ProposalResult } from '../replies.js'
import { Census } from './census.js'
import { Orders, type Present } from './orders.js'

export const LOOK_TICKS = 10
const SURVEY_LOOKS = 5
const EXPIRY_LOOKS = 50
/** Leaders keep an order for three seconds, even a withdrawn one, and a survey later its target has told of the replica. */
const LEAVING_LOOKS_MIN = 25
const REPLICAS_RECOVERED = 3
/** After a pass over the ranges the next one waits a look for every so many of them. */
const RANGES_PER_LOOK = 500

export interface ArrangerParts {
  readonly limits: Limits
  readonly bootstrap: BootstrapConfig
  readonly index: MetaIndex
  readonly logger: Logger
  others(): readonly NodeId[]
  unreachableTicks(node: NodeId): number
  /** Also to this node. */
  send(to: NodeId, message: StatsRequestMessage | PlacementOperationMessage): void
  standBy(nodes: readonly NodeId[]): void
  markActive(replica: Replica): void
}

/**
 * The leader of the meta range, for one term: surveys the nodes, gives the orders of `arrange`, and repeats them until
 * the index shows them done. It needs no past: what is half done stands in the descriptors (decision 0034).
 */
export class Arranger {
  readonly census: Census
  readonly orders: Orders
  readonly #parts: ArrangerParts
  readonly #meta: Replica
  readonly #term: Term
  /** For each node, the last look at which it could be the target of an order. */
  readonly #activeAt = new Map<NodeId, number>()
  #looks = 0
  #lastPass = { fingerprint: '', nextLook: 0 }
  #isStoring = false

  /** `meta` has applied an entry of its own term, so the index has all settings that earlier arrangers stored. */
  constructor(meta: Replica, parts: ArrangerParts) {
    this.#parts = parts
    this.#meta = meta
    this.#term = meta.raft.term
    const lookMs = LOOK_TICKS * parts.limits.tickMs
    this.census = new Census(SURVEY_LOOKS * lookMs, (node) => parts.unreachableTicks(node) * parts.limits.tickMs)
    this.orders = new Orders(parts.logger, () => this.#looks * lookMs)
  }

  get isInOffice(): boolean {
    return this.#meta.isLeader && this.#meta.raft.term === this.#term
  }

  /** Whether its picture is good for a decision, and no change of settings is under way. */
  get isReady(): boolean {
    const isKnown = ({ node, intent }: NodePicture) => intent === 'decommissioned' || this.census.knows(node)
    return !this.#isStoring && this.#nodes.every(isKnown)
  }

  get settings(): Settings {
    const { index, bootstrap, others } = this.#parts
    if (index.settings !== null) return index.settings
    const { descriptor } = this.#meta
    // Only a recovery raises the meta range's generation. The settings that it has lost may have asked for more copies.
    const least = descriptor.generation > 1 && others().length > 0 ? REPLICAS_RECOVERED : 1
    const replicas = Math.max(least, voterNodes(bootstrap.ranges[0] ?? descriptor).length)
    return { replicas, deadAfterMs: DEAD_AFTER_MS.default, paused: false, intents: {} }
  }

  /** Only while `isReady`: with one writer and one write at a time, no change is lost. */
  store(settings: Settings, done: (settled: ProposalResult) => void = () => {}): void {
    const value = encodeSettings(settings)
    const { generation } = this.#meta.descriptor
    const writes = [{ kind: 'put', key: SETTINGS_KEY, codec: 'json', value }] as const
    this.#isStoring = this.#meta.proposals.offer({
      make: (version) => ({
        kind: 'write',
        version,
        origin: null,
        generation,
        conditions: [],
        writes,
        returnCurrent: false,
      }),
      settle: (settled) => {
        this.#isStoring = false
        done(settled)
      },
      bytes: value.length,
      seen: NO_VERSION,
      expiresAt: Number.POSITIVE_INFINITY,
      endsEntry: false,
    })
    if (this.#isStoring) this.#parts.markActive(this.#meta)
    else done(failed(overloaded('too many proposals are waiting for the meta range')))
  }

  /** Call this every LOOK_TICKS. */
  look(): void {
    if (this.#looks % EXPIRY_LOOKS === 0) this.orders.expireMarks()
    for (const { node, intent } of this.#nodes) if (intent === 'active') this.#activeAt.set(node, this.#looks)
    this.orders.review((range) => this.#present(range))
    if (this.#looks++ % SURVEY_LOOKS === 0) this.#survey()
    if (!this.isReady || this.#looks < this.#lastPass.nextLook) return
    const { index } = this.#parts
    const nodes = this.#nodes.map((node) => ({
      ...node,
      busyPercent: node.busyPercent > BUSY_PERCENT,
      isEmptied: this.#isEmptied(node),
    }))
    const fingerprint = JSON.stringify([nodes, index.revision, this.census.revision, this.orders.revision])
    if (fingerprint === this.#lastPass.fingerprint) return
    if (this.#lastPass.fingerprint !== '' && index.size > RANGES_PER_LOOK) {
      // What ends a calm may be the death of a node: a long pass would hold up its elections, and be outdated at once.
      this.#lastPass = { fingerprint: '', nextLook: this.#looks + index.size / RANGES_PER_LOOK }
      return
    }
    const picture = this.picture()
    const orders = this.settings.paused ? [] : arrange(picture)
    const settings = this.#settingsDue(picture)
    const isOver = orders.length === 0 && settings === null
    this.#lastPass = {
      fingerprint: isOver ? fingerprint : '',
      nextLook: this.#looks + picture.ranges.length / RANGES_PER_LOOK,
    }
    if (settings !== null) return this.store(settings)
    for (const order of orders) {
      this.orders.give(order, this.#present(order.range))
      this.#send(order)
    }
  }

  #survey(): void {
    const members = this.#nodes.filter(({ intent }) => intent !== 'decommissioned')
    this.census.survey(
      members.map(({ node }) => node),
      this.#parts.send,
    )
    this.#parts.standBy(members.filter(({ health }) => health !== 'dead').map(({ node }) => node))
    for (const order of this.orders.open) this.#send(order)
  }

  /** To all voters, as it may not be known which of them leads. */
  #send({ range, kind, to, voters, rule }: Order): void {
    const descriptor = this.#descriptorOf(range)
    const { epoch, generation } = descriptor
    for (const node of voterNodes(descriptor)) {
      this.#parts.send(node, { type: 'placementOperation', range, epoch, generation, kind, to, voters, rule })
    }
  }

  /**
   * The first settings, since nodes that join do not know the birth; failure domains, which a node that is down can't
   * tell the next arranger; that a node has left, or has not after all.
   */
  #settingsDue({ nodes, ranges, open }: Picture): Settings | null {
    const { settings } = this
    const members = nodes.filter(({ intent }) => intent !== 'decommissioned')
    const isNews = ({ node, domains }: NodePicture) => domains.join() !== (settings.domains?.[node] ?? []).join()
    if (this.#parts.index.settings === null || members.some(isNews))
      return { ...settings, domains: Object.fromEntries(members.map(({ node, domains }) => [node, domains])) }
    const changed = nodes.find((each) => {
      const { node, intent } = each
      // By a recovery, or by an order that came very late.
      if (intent === 'decommissioned') return ranges.some(({ voters }) => voters.includes(node))
      if (!this.#isEmptied(each) || open.some(({ from, to }) => from === node || to === node)) return false
      return isUnneeded(node, this.#descriptors)
    })
    if (changed === undefined) return null
    const intent = changed.intent === 'decommissioned' ? 'decommissioning' : 'decommissioned'
    return { ...settings, intents: { ...settings.intents, [changed.node]: intent } }
  }

  /** Whether the node is leaving, tells of no data, and can't get any by an earlier order, even of another arranger. */
  #isEmptied(picture: NodePicture): boolean {
    const { node, intent } = picture
    if (intent !== 'decommissioning' || this.#looks < (this.#activeAt.get(node) ?? 0) + LEAVING_LOOKS_MIN) return false
    return !(isLive(picture) && this.census.hasData(node))
  }

  picture(): Picture {
    const ranges = this.#descriptors.map((descriptor) => this.#range(descriptor))
    const ids = new Set(this.#parts.index.nodes.map(({ node }) => node))
    for (const { voters } of ranges) for (const node of voters) ids.add(node)
    const nodes = [...ids].sort((a, b) => a - b).map((node) => this.#node(node))
    return { replicas: this.settings.replicas, nodes, ranges, open: this.orders.open }
  }

  get #descriptors(): Descriptor[] {
    return this.#parts.index.all.map(({ range }) => this.#descriptorOf(range))
  }

  #descriptorOf(range: RangeId): Descriptor {
    return range === META_RANGE ? this.#meta.descriptor : this.#parts.index.descriptorOf(range)!
  }

  get #nodes(): NodePicture[] {
    return this.#parts.index.nodes.map(({ node }) => this.#node(node))
  }

  #node(node: NodeId): NodePicture {
    const { deadAfterMs, intents, domains: stored } = this.settings
    const intent = intents[node] ?? 'active'
    const told = this.census.node(node, deadAfterMs)
    const domains = told.domains.length > 0 ? told.domains : (stored?.[node] ?? [])
    return { ...told, domains, intent, ...(intent === 'decommissioned' ? { health: 'dead' } : {}) }
  }

  #present(range: RangeId): Present {
    const descriptor = this.#descriptorOf(range)
    return { range: this.#range(descriptor), generation: descriptor.generation, node: (id) => this.#node(id) }
  }

  #range(descriptor: Descriptor): RangePicture {
    const { range, replicas } = descriptor
    const voters = voterNodes(descriptor)
    const lone = replicas.filter(
      ({ role, node }) => role === 'learner' && range !== META_RANGE && !voters.includes(node),
    )
    const told = this.census.range(range)
    const leader = told !== undefined && voters.includes(told.leader) ? told.leader : null
    const isPinned = leader !== null && told!.isPinned
    const { held, isLeadHeld, shunned } = this.orders.marksOf(range)
    return {
      range,
      voters,
      learners: lone.map(({ node }) => node),
      isJoint: isJoint(descriptor),
      leader,
      bytes: told?.bytes ?? null,
      load: told?.load ?? 0,
      held: isPinned ? [...held, leader] : held,
      isLeadHeld: isPinned || isLeadHeld,
      shunned,
    }
  }
}

/** Whether no range has a vote on the node. Where the index has a gap, half of a split is missing, and may have one. */
function isUnneeded(node: NodeId, descriptors: readonly Descriptor[]): boolean {
  return descriptors.every(
    ({ span, replicas }, at) =>
      span.end === (descriptors[at + 1]?.span.start ?? null) &&
      replicas.every((each) => each.node !== node || each.role === 'learner'),
  )
}
