import { type Descriptor, isJoint, voterNodes } from '../../../../common/base/descriptor.js'
import { META_RANGE, NO_VERSION, type NodeId, type RangeId, type Term } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { leaderRankOf } from '../../../../common/base/locality.js'
import { DEAD_AFTER_MS, DEFAULT_REPLICAS, type PlacementProgress } from '../../../../common/base/placement.js'
import type { Logger } from '../../../../common/base/ports.js'
import { MERGE_RANGE_VERSION } from '../../../../common/base/range-version.js'
import { type ClusterSettings, encodeSettings, SETTINGS_KEY } from '../../../kv/meta.js'
import {
  type AllocatorOperation,
  type ClusterView,
  isLive,
  type NodeView,
  type RangeView,
} from '../../../placement/cluster-view.js'
import { BUSY_PERCENT } from '../../../placement/leader-rules.js'
import { planPlacement } from '../../../placement/plan.js'
import type { BootstrapConfig } from '../../base/bootstrap-config.js'
import type { PlacementOperationMessage, StatsRequestMessage } from '../../base/ports.js'
import { failed, overloaded, type ProposalResult } from '../../base/replies.js'
import type { MetaIndex } from '../../node/index/meta-index.js'
import type { Replica } from '../../replica/replica.js'
import { OperationTracker, type RangeObservation } from './operation-tracker.js'
import { isReplacingReplica, ProgressEstimator, pendingCopies } from './progress.js'
import { StatsPoller } from './stats-poller.js'

/** The allocator runs once per cycle (200 ms), and measures time in cycles. */
export const ALLOCATOR_CYCLE_TICKS = 10
const POLL_CYCLES = 5
const COOLDOWN_SWEEP_CYCLES = 50
/**
 * The minimum time that a decommissioning takes (five seconds). A node that looks empty may still be about to receive a
 * replica: leaders keep acting on a move for up to three seconds after the allocator withdraws it, and the node reports
 * the new replica one poll later.
 */
const DECOMMISSION_CYCLES_MIN = 25
/** Throttles planning: after a pass, the allocator waits one cycle per this many ranges. */
const RANGES_PER_CYCLE = 500

export interface AllocatorDeps {
  readonly limits: Limits
  readonly bootstrap: BootstrapConfig
  readonly index: MetaIndex
  readonly logger: Logger
  others(): readonly NodeId[]
  unreachableTicks(node: NodeId): number
  /** `to` may be this node. */
  send(to: NodeId, message: StatsRequestMessage | PlacementOperationMessage): void
  /** Sets the nodes that should have a replica of the meta range. Those without a voter get a permanent learner. */
  setMetaStandbys(nodes: readonly NodeId[]): void
  markActive(replica: Replica): void
}

/**
 * Repairs and rebalances the cluster. It runs on the leader of the meta range, for one Raft term. It polls the nodes
 * for stats, starts the operations that `planPlacement` chooses, and resends them until it sees them completed. A new
 * allocator needs no handover, because unfinished moves are visible in the descriptors (decision 0034).
 */
export class Allocator {
  readonly poller: StatsPoller
  readonly operations: OperationTracker
  readonly #deps: AllocatorDeps
  readonly #meta: Replica
  readonly #term: Term
  readonly #estimator: ProgressEstimator
  /** The last cycle in which each node was active, and so could have become the target of an operation. */
  readonly #activeAt = new Map<NodeId, number>()
  #cycles = 0
  /**
   * `fingerprint` summarizes the inputs of the last planning pass, so that planning is skipped until they change. It is
   * '' if another pass is needed regardless. `nextCycle` is the earliest cycle for the next pass.
   */
  #lastPass = { fingerprint: '', nextCycle: 0 }
  #isSaving = false

  /**
   * `meta` must have applied an entry of its own term, so that the index has the settings of all earlier allocators.
   */
  constructor(meta: Replica, deps: AllocatorDeps) {
    this.#deps = deps
    this.#meta = meta
    this.#term = meta.raft.term
    const cycleMs = ALLOCATOR_CYCLE_TICKS * deps.limits.tickMs
    this.poller = new StatsPoller(POLL_CYCLES * cycleMs, (node) => deps.unreachableTicks(node) * deps.limits.tickMs)
    const nowMs = () => this.#cycles * cycleMs
    this.operations = new OperationTracker(deps.logger, nowMs, () => this.snapshotBytesPerSecond)
    this.#estimator = new ProgressEstimator(nowMs)
  }

  get isCurrent(): boolean {
    return this.#meta.isLeader && this.#meta.raft.term === this.#term
  }

  /** Whether the health of every node is known, and no write of the settings is in flight. */
  get isReady(): boolean {
    const isKnown = ({ node, membership }: NodeView) =>
      membership === 'decommissioned' || this.poller.isHealthKnown(node)
    return !this.#isSaving && this.#nodes.every(isKnown)
  }

  get settings(): ClusterSettings {
    const { index, bootstrap, others } = this.#deps
    if (index.settings !== null) return index.settings
    const { descriptor } = this.#meta
    // No settings are stored, so use defaults. Either the cluster is new, or the meta range was rebuilt after a loss of
    // quorum, which raises its generation above 1. A rebuilt range may have a single voter, and that must not become
    // the cluster's replication factor.
    const minimum = descriptor.generation > 1 && others().length > 0 ? DEFAULT_REPLICAS : 1
    const replicas = Math.max(
      minimum,
      bootstrap.replicationFactor ?? voterNodes(bootstrap.ranges[0] ?? descriptor).length,
    )
    return { replicas, deadAfterMs: DEAD_AFTER_MS.default, paused: false, mergeRanges: true, memberships: {} }
  }

  /** Whether the cluster's upgrade to a release with merges is finalized. */
  get supportsMerges(): boolean {
    return this.#meta.machine.bookkeeping.rangeVersion >= MERGE_RANGE_VERSION
  }

  get snapshotBytesPerSecond(): number {
    return this.settings.snapshotBytesPerSecond ?? this.#deps.limits.snapshotBytesPerSecond
  }

  progress(view: ClusterView): PlacementProgress | null {
    return this.#estimator.update(pendingCopies(view, this.#descriptors))
  }

  /** Samples the backlog while replicas are being copied, so that even the first report has an estimate. */
  #sampleProgress(view: ClusterView, planned: readonly AllocatorOperation[]): void {
    const isMoving = [...view.running, ...planned].some(({ kind }) => kind === 'move')
    if (!isMoving && !this.#descriptors.some(isReplacingReplica)) this.#estimator.update([])
    else if (this.#estimator.isSampleDue) this.progress(view)
  }

  /** The number of ranges with fewer live voters than the replication factor. */
  get underReplicatedRanges(): number {
    const { replicas } = this.settings
    const live = new Set(this.#nodes.filter(isLive).map(({ node }) => node))
    return this.#descriptors.filter((each) => voterNodes(each).filter((node) => live.has(node)).length < replicas)
      .length
  }

  /** Call this only while `isReady`. With a single writer and one write at a time, no update is lost. */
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

  /**
   * Checks the running operations, polls when due, and plans if anything has changed. Call it every
   * `ALLOCATOR_CYCLE_TICKS`.
   */
  runCycle(): void {
    if (this.#cycles % COOLDOWN_SWEEP_CYCLES === 0) this.operations.expireCooldowns()
    for (const { node, membership } of this.#nodes) if (membership === 'active') this.#activeAt.set(node, this.#cycles)
    this.#withdrawFromAbsorbedRanges()
    this.operations.checkProgress((range) => this.#observe(range))
    const isPollDue = this.#cycles % POLL_CYCLES === 0
    this.#cycles++
    if (isPollDue) this.#poll()
    if (!this.isReady || this.#cycles < this.#lastPass.nextCycle) return
    const { index } = this.#deps
    const nodes = this.#nodes.map((node) => ({
      ...node,
      busyPercent: node.busyPercent > BUSY_PERCENT,
      isVacated: this.#isEmptied(node),
    }))
    const fingerprint = JSON.stringify([nodes, index.revision, this.poller.revision, this.operations.revision])
    if (fingerprint === this.#lastPass.fingerprint) return
    if (this.#lastPass.fingerprint !== '' && index.size > RANGES_PER_CYCLE) {
      // In a large cluster, delay the first pass after an idle period. The change may be a node failure, and a long
      // pass would delay the resulting elections and be outdated immediately.
      this.#lastPass = { fingerprint: '', nextCycle: this.#cycles + index.size / RANGES_PER_CYCLE }
      return
    }
    const view = this.view()
    const operations = this.settings.paused ? [] : planPlacement(view)
    this.#sampleProgress(view, operations)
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

  #withdrawFromAbsorbedRanges(): void {
    const { index } = this.#deps
    if (!index.hasMerges) return
    const isGone = (range: RangeId): boolean => {
      const descriptor = index.descriptorOf(range)
      return descriptor === undefined || index.isAbsorbed(descriptor)
    }
    for (const operation of this.operations.running) if (isGone(operation.range)) this.operations.withdraw(operation)
    if (this.#cycles % COOLDOWN_SWEEP_CYCLES === 0) this.poller.forgetRanges(isGone)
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

  /** Sends the operation to all voters, because the leader may be unknown. */
  #send({ range, kind, to, voters, rule }: AllocatorOperation): void {
    const descriptor = this.#descriptorOf(range)
    const { epoch, generation } = descriptor
    for (const node of voterNodes(descriptor)) {
      this.#deps.send(node, { type: 'placementOperation', range, epoch, generation, kind, to, voters, rule })
    }
  }

  /**
   * Returns updated settings if any of these must be saved, and otherwise null:
   *
   * - the initial settings, because nodes that join later do not have the bootstrap config;
   * - a changed locality, because a node that is down cannot report it to the next allocator;
   * - that a node has finished decommissioning, or turns out to hold a voter again.
   */
  #settingsToSave({ nodes, ranges, running }: ClusterView): ClusterSettings | null {
    const { settings } = this
    const members = nodes.filter(({ membership }) => membership !== 'decommissioned')
    const hasNewLocality = ({ node, locality }: NodeView) =>
      locality.join() !== (settings.localities?.[node] ?? []).join()
    if (this.#deps.index.settings === null || members.some(hasNewLocality))
      return { ...settings, localities: Object.fromEntries(members.map(({ node, locality }) => [node, locality])) }
    const changed = nodes.find((each) => {
      const { node, membership } = each
      // A recovery or a long-delayed operation can put a voter on a decommissioned node.
      if (membership === 'decommissioned') return ranges.some(({ voters }) => voters.includes(node))
      if (!this.#isEmptied(each) || running.some(({ from, to }) => from === node || to === node)) return false
      return hasNoVoters(node, this.#descriptors)
    })
    if (changed === undefined) return null
    const membership = changed.membership === 'decommissioned' ? 'decommissioning' : 'decommissioned'
    return { ...settings, memberships: { ...settings.memberships, [changed.node]: membership } }
  }

  /**
   * Whether the node is decommissioning, reports no data, and can no longer receive any from an earlier operation, even
   * one from a previous allocator.
   */
  #isEmptied(view: NodeView): boolean {
    const { node, membership } = view
    if (membership !== 'decommissioning' || this.#cycles < (this.#activeAt.get(node) ?? 0) + DECOMMISSION_CYCLES_MIN)
      return false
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
    const { deadAfterMs, memberships, localities: stored, leaderPreference = [] } = this.settings
    const membership = memberships[node] ?? 'active'
    const reported = this.poller.node(node, deadAfterMs)
    const locality = reported.locality.length > 0 ? reported.locality : (stored?.[node] ?? [])
    const leaderRank = leaderRankOf(locality, leaderPreference)
    return {
      ...reported,
      locality,
      leaderRank,
      membership,
      ...(membership === 'decommissioned' ? { health: 'dead' } : {}),
    }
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
    const { pinnedNodes, isLeaderPinned, excludedNodes, failedNodes } = this.operations.cooldownsOf(range)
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
      isLeaderManual: isPinned,
      excludedNodes,
      failedNodes,
      fullNodes: reported?.fullNodes ?? [],
      stalledNodes: reported?.stalledNodes ?? [],
    }
  }
}

/**
 * Whether it is certain that no range has a voter on the node. That requires the descriptors, in key order, to leave no
 * gap. A gap is a newly split range that is not in the index yet, and whose voters are therefore unknown.
 */
function hasNoVoters(node: NodeId, descriptors: readonly Descriptor[]): boolean {
  return descriptors.every(
    ({ span, replicas }, index) =>
      span.end === (descriptors[index + 1]?.span.start ?? null) &&
      replicas.every((each) => each.node !== node || each.role === 'learner'),
  )
}
