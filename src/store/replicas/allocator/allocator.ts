import { type Descriptor, isJoint, voterNodes } from '../../../common/base/descriptor.js'
import { META_RANGE, NO_VERSION, type NodeId, type RangeId, type Term } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { DEAD_AFTER_MS } from '../../../common/base/placement.js'
import type { Logger } from '../../../common/base/ports.js'
import { encodeSettings, SETTINGS_KEY, type ClusterSettings } from '../../kv/meta.js'
import { planPlacement } from '../../placement/plan.js'
import { BUSY_PERCENT } from '../../placement/leader-rules.js'
import { isLive, type NodeView, type AllocatorOperation, type ClusterView, type RangeView } from '../../placement/cluster-view.js'
import type { BootstrapConfig } from '../factory.js'
import type { MetaIndex } from '../index/meta-index.js'
import type { PlacementOperationMessage, StatsRequestMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { failed, overloaded, type ProposalResult } from '../replies.js'
import { StatsPoller } from './stats-poller.js'
import { OperationTracker, type RangeObservation } from './operation-tracker.js'

export const ALLOCATOR_CYCLE_TICKS = 10
const POLL_CYCLES = 5
const COOLDOWN_SWEEP_CYCLES = 50
/** Leaders keep an order for three seconds, even a withdrawn one, and a survey later its target has told of the replica. */
const DECOMMISSION_CYCLES_MIN = 25
const REPLICAS_AFTER_RECOVERY = 3
/** After a pass over the ranges the next one waits a look for every so many of them. */
const RANGES_PER_CYCLE = 500

export interface AllocatorDeps {
  readonly limits: Limits
  readonly bootstrap: BootstrapConfig
  readonly index: MetaIndex
  readonly logger: Logger
  others(): readonly NodeId[]
  unreachableTicks(node: NodeId): number
  /** Also to this node. */
  send(to: NodeId, message: StatsRequestMessage | PlacementOperationMessage): void
  setMetaStandbys(nodes: readonly NodeId[]): void
  markActive(replica: Replica): void
}

/**
 * The leader of the meta range, for one term: surveys the nodes, gives the orders of `arrange`, and repeats them until
 * the index shows them done. It needs no past: what is half done stands in the descriptors (decision 0034).
 */
export class Allocator {
  readonly poller: StatsPoller
  readonly operations: OperationTracker
  readonly #deps: AllocatorDeps
  readonly #meta: Replica
  readonly #term: Term
  /** For each node, the last look at which it could be the target of an order. */
  readonly #activeAt = new Map<NodeId, number>()
  #cycles = 0
  #lastPass = { fingerprint: '', nextCycle: 0 }
  #isSaving = false

  /** `meta` has applied an entry of its own term, so the index has all settings that earlier arrangers stored. */
  constructor(meta: Replica, deps: AllocatorDeps) {
    this.#deps = deps
    this.#meta = meta
    this.#term = meta.raft.term
    const cycleMs = ALLOCATOR_CYCLE_TICKS * deps.limits.tickMs
    this.poller = new StatsPoller(POLL_CYCLES * cycleMs, (node) => deps.unreachableTicks(node) * deps.limits.tickMs)
    this.operations = new OperationTracker(deps.logger, () => this.#cycles * cycleMs)
  }

  get isCurrent(): boolean {
    return this.#meta.isLeader && this.#meta.raft.term === this.#term
  }

  /** Whether its picture is good for a decision, and no change of settings is under way. */
  get isReady(): boolean {
    const isKnown = ({ node, membership }: NodeView) => membership === 'decommissioned' || this.poller.isHealthKnown(node)
    return !this.#isSaving && this.#nodes.every(isKnown)
  }

  get settings(): ClusterSettings {
    const { index, bootstrap, others } = this.#deps
    if (index.settings !== null) return index.settings
    const { descriptor } = this.#meta
    // Only a recovery raises the meta range's generation. The settings that it has lost may have asked for more copies.
    const minimum = descriptor.generation > 1 && others().length > 0 ? REPLICAS_AFTER_RECOVERY : 1
    const replicas = Math.max(minimum, voterNodes(bootstrap.ranges[0] ?? descriptor).length)
    return { replicas, deadAfterMs: DEAD_AFTER_MS.default, paused: false, memberships: {} }
  }

  /** Only while `isReady`: with one writer and one write at a time, no change is lost. */
  saveSettings(settings: ClusterSettings, done: (result: ProposalResult) => void = () => {}): void {
    const value = encodeSettings(settings)
    const { generation } = this.#meta.descriptor
    const writes = [{ kind: 'put', key: SETTINGS_KEY, codec: 'json', value }] as const
    this.#isSaving = this.#meta.proposals.offer({
      make: (version) => ({
        kind: 'write',
        version,
        origin: null,
        generation,
        conditions: [],
        writes,
        returnCurrent: false,
      }),
      settle: (result) => {
        this.#isSaving = false
        done(result)
      },
      bytes: value.length,
      seen: NO_VERSION,
      expiresAt: Number.POSITIVE_INFINITY,
      endsEntry: false,
    })
    if (this.#isSaving) this.#deps.markActive(this.#meta)
    else done(failed(overloaded('too many proposals are waiting for the meta range')))
  }

  /** Call this every LOOK_TICKS. */
  runCycle(): void {
    if (this.#cycles % COOLDOWN_SWEEP_CYCLES === 0) this.operations.expireCooldowns()
    for (const { node, membership } of this.#nodes) if (membership === 'active') this.#activeAt.set(node, this.#cycles)
    this.operations.checkProgress((range) => this.#observe(range))
    if (this.#cycles++ % POLL_CYCLES === 0) this.#poll()
    if (!this.isReady || this.#cycles < this.#lastPass.nextCycle) return
    const { index } = this.#deps
    const nodes = this.#nodes.map((node) => ({
      ...node,
      busyPercent: node.busyPercent > BUSY_PERCENT,
      isVacated: this.#isVacated(node),
    }))
    const fingerprint = JSON.stringify([nodes, index.revision, this.poller.revision, this.operations.revision])
    if (fingerprint === this.#lastPass.fingerprint) return
    if (this.#lastPass.fingerprint !== '' && index.size > RANGES_PER_CYCLE) {
      // What ends a calm may be the death of a node: a long pass would hold up its elections, and be outdated at once.
      this.#lastPass = { fingerprint: '', nextCycle: this.#cycles + index.size / RANGES_PER_CYCLE }
      return
    }
    const view = this.view()
    const operations = this.settings.paused ? [] : planPlacement(view)
    const settings = this.#settingsToSave(view)
    const isIdle = operations.length === 0 && settings === null
    this.#lastPass = {
      fingerprint: isIdle ? fingerprint : '',
      nextCycle: this.#cycles + view.ranges.length / RANGES_PER_CYCLE,
    }
    if (settings !== null) return this.saveSettings(settings)
    for (const operation of operations) {
      this.operations.start(operation, this.#observe(operation.range))
      this.#send(operation)
    }
  }

  #poll(): void {
    const members = this.#nodes.filter(({ membership }) => membership !== 'decommissioned')
    this.poller.poll(
      members.map(({ node }) => node),
      this.#deps.send,
    )
    this.#deps.setMetaStandbys(members.filter(({ health }) => health !== 'dead').map(({ node }) => node))
    for (const operation of this.operations.running) this.#send(operation)
  }

  /** To all voters, as it may not be known which of them leads. */
  #send({ range, kind, to, voters, rule }: AllocatorOperation): void {
    const descriptor = this.#descriptorOf(range)
    const { epoch, generation } = descriptor
    for (const node of voterNodes(descriptor)) {
      this.#deps.send(node, { type: 'placementOperation', range, epoch, generation, kind, to, voters, rule })
    }
  }

  /**
   * The first settings, since nodes that join do not know the birth; failure domains, which a node that is down can't
   * tell the next arranger; that a node has left, or has not after all.
   */
  #settingsToSave({ nodes, ranges, running }: ClusterView): ClusterSettings | null {
    const { settings } = this
    const members = nodes.filter(({ membership }) => membership !== 'decommissioned')
    const hasNewLocality = ({ node, locality }: NodeView) => locality.join() !== (settings.localities?.[node] ?? []).join()
    if (this.#deps.index.settings === null || members.some(hasNewLocality))
      return { ...settings, localities: Object.fromEntries(members.map(({ node, locality }) => [node, locality])) }
    const changed = nodes.find((each) => {
      const { node, membership } = each
      // By a recovery, or by an order that came very late.
      if (membership === 'decommissioned') return ranges.some(({ voters }) => voters.includes(node))
      if (!this.#isVacated(each) || running.some(({ from, to }) => from === node || to === node)) return false
      return hasNoVoters(node, this.#descriptors)
    })
    if (changed === undefined) return null
    const membership = changed.membership === 'decommissioned' ? 'decommissioning' : 'decommissioned'
    return { ...settings, memberships: { ...settings.memberships, [changed.node]: membership } }
  }

  /** Whether the node is leaving, tells of no data, and can't get any by an earlier order, even of another arranger. */
  #isVacated(view: NodeView): boolean {
    const { node, membership } = view
    if (membership !== 'decommissioning' || this.#cycles < (this.#activeAt.get(node) ?? 0) + DECOMMISSION_CYCLES_MIN) return false
    return !(isLive(view) && this.poller.hasData(node))
  }

  view(): ClusterView {
    const ranges = this.#descriptors.map((descriptor) => this.#range(descriptor))
    const ids = new Set(this.#deps.index.nodes.map(({ node }) => node))
    for (const { voters } of ranges) for (const node of voters) ids.add(node)
    const nodes = [...ids].sort((a, b) => a - b).map((node) => this.#node(node))
    return { replicas: this.settings.replicas, nodes, ranges, running: this.operations.running }
  }

  get #descriptors(): Descriptor[] {
    return this.#deps.index.all.map(({ range }) => this.#descriptorOf(range))
  }

  #descriptorOf(range: RangeId): Descriptor {
    return range === META_RANGE ? this.#meta.descriptor : this.#deps.index.descriptorOf(range)!
  }

  get #nodes(): NodeView[] {
    return this.#deps.index.nodes.map(({ node }) => this.#node(node))
  }

  #node(node: NodeId): NodeView {
    const { deadAfterMs, memberships, localities: stored } = this.settings
    const membership = memberships[node] ?? 'active'
    const reported = this.poller.node(node, deadAfterMs)
    const locality = reported.locality.length > 0 ? reported.locality : (stored?.[node] ?? [])
    return { ...reported, locality, membership, ...(membership === 'decommissioned' ? { health: 'dead' } : {}) }
  }

  #observe(range: RangeId): RangeObservation {
    const descriptor = this.#descriptorOf(range)
    return { range: this.#range(descriptor), generation: descriptor.generation, node: (id) => this.#node(id) }
  }

  #range(descriptor: Descriptor): RangeView {
    const { range, replicas } = descriptor
    const voters = voterNodes(descriptor)
    const learners = replicas.filter(
      ({ role, node }) => role === 'learner' && range !== META_RANGE && !voters.includes(node),
    )
    const reported = this.poller.range(range)
    const leader = reported !== undefined && voters.includes(reported.leader) ? reported.leader : null
    const isPinned = leader !== null && reported!.isPinned
    const { pinnedNodes, isLeaderPinned, excludedNodes } = this.operations.cooldownsOf(range)
    return {
      range,
      voters,
      learners: learners.map(({ node }) => node),
      isJoint: isJoint(descriptor),
      leader,
      bytes: reported?.bytes ?? null,
      load: reported?.load ?? 0,
      pinnedNodes: isPinned ? [...pinnedNodes, leader] : pinnedNodes,
      isLeaderPinned: isPinned || isLeaderPinned,
      excludedNodes,
    }
  }
}

/** Whether no range has a vote on the node. Where the index has a gap, half of a split is missing, and may have one. */
function hasNoVoters(node: NodeId, descriptors: readonly Descriptor[]): boolean {
  return descriptors.every(
    ({ span, replicas }, at) =>
      span.end === (descriptors[at + 1]?.span.start ?? null) &&
      replicas.every((each) => each.node !== node || each.role === 'learner'),
  )
}
