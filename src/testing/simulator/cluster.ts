import type { ClientCore } from '../../client/core.js'
import { HoldfastClient } from '../../client/holdfast.js'
import type { Holdfast } from '../../client/types.js'
import type { ClusterId, Key, NodeId, RangeId, Term } from '../../common/base/ids.js'
import { checkLimits, type LimitName, type Limits, type LimitValues, limits } from '../../common/base/limits.js'
import type { RarePath } from '../../common/base/ports.js'
import { simBootstrapConfig } from './bootstrap.js'
import { CallChecker } from './checkers/calls.js'
import { ClusterCheckers } from './checkers/cluster.js'
import { findExpiredDataOn } from './checkers/expired-data.js'
import { findUncollectedGarbage, stateBytesOf } from './checkers/garbage.js'
import { checkAllStored, checkConvergedInvariants, checkInvariants } from './checkers/invariants.js'
import { findOrphanedData } from './checkers/orphaned-data.js'
import type { RecordsModel } from './checkers/records.js'
import type { SimClusterOptions } from './cluster-options.js'
import { PhaseDetector } from './faults/phases.js'
import { findOpenTransaction, whyNotCaughtUp, whyNotRecovered } from './health.js'
import { type RestoreReplicas, SimNode } from './node.js'
import type { NodeObserver } from './node-options.js'
import { createNodeObserver } from './observer.js'
import { simulatedLimits } from './plans/random-limits.js'
import { Trace } from './trace.js'
import type { ClientCounters } from './workload/client-counters.js'
import { SimClients } from './workload/clients.js'
import type { SimListener } from './world/connector.js'
import type { DiskCopy } from './world/disk.js'
import { healthyLink, SimNetwork } from './world/network.js'
import { SimPeerNetwork } from './world/peer-network.js'
import { EPOCH_MS, type SimProcess } from './world/process.js'
import { SeededRandom } from './world/random.js'
import { Scheduler } from './world/scheduler.js'

export type { SimClusterOptions }

/** Both ends close a connection on which nothing was transferred for this long. */
const KEEPALIVE_TIMEOUT_MS = 3_000

/**
 * A whole cluster in one process, in virtual time: the real store, consensus, state machine, storage and client, with a
 * simulated clock, network and disk. The same seed and calls give the same run, event by event (`trace.hash`). Checkers
 * observe it all the time; they report to `violations`, and the first violation stops the run.
 *
 * Time passes only inside `run`, `runFor` and `runWhile`.
 */
export class SimCluster {
  readonly scheduler = new Scheduler()
  readonly trace: Trace
  readonly network: SimNetwork
  /** Reports what the cluster is doing, such as an election or a split, so that faults can be aimed at it. */
  readonly phases: PhaseDetector
  readonly random: SeededRandom
  readonly #options: SimClusterOptions
  readonly #limits: Limits
  readonly #cluster: ClusterId
  readonly #nodes: SimNode[]
  readonly #peerNetwork: SimPeerNetwork
  readonly #clients: SimClients
  readonly #checkers: ClusterCheckers
  /** Whether rare code paths are currently forced, with the probabilities of the `rare` option. */
  mayBuggify = true
  readonly #rarePaths: Partial<Record<RarePath, number>> = {}
  readonly #limitsHit: Partial<Record<LimitName, number>> = {}
  /**
   * Called when a node must not run because it or a peer found that its disk may have lost votes. By default this is a
   * violation.
   */
  onRejected: (node: SimNode, reason: string) => void = (node, reason) =>
    this.report(`${node.endpoint} was rejected by the cluster: ${reason}`)
  /** Called after any replica has applied an entry. */
  onApplied: NodeObserver<SimNode>['onApplied'] = () => {}

  constructor(options: SimClusterOptions) {
    this.#options = options
    if (options.startAtMs !== undefined) this.scheduler.skippedMs = options.startAtMs - EPOCH_MS
    this.random = new SeededRandom(options.seed)
    this.trace = new Trace({ keep: options.keepEvents ?? 0 })
    this.network = new SimNetwork({ scheduler: this.scheduler, random: this.random.fork('network'), trace: this.trace })
    this.network.quality = options.quality ?? healthyLink
    const hit = (limit: LimitName): void => {
      this.#limitsHit[limit] = (this.#limitsHit[limit] ?? 0) + 1
    }
    this.#limits = { ...limits, ...simulatedLimits, ...options.limits, hit }
    checkLimits(this.#limits)
    const { entryBytesMax, historyRetentionMs, sessionRetentionMs, sessionOutcomesMax } = this.#limits
    const mayEvictOutcomes = sessionOutcomesMax < limits.sessionOutcomesMax
    this.#checkers = new ClusterCheckers({
      retention: { historyMs: historyRetentionMs, sessionsMs: mayEvictOutcomes ? null : sessionRetentionMs },
      entryBytesMax,
      nowMs: () => this.scheduler.nowMs,
      onFirstViolation: () => this.scheduler.stop(),
      termAt: (node, range, index) => this.node(node).store?.replica(range)?.termAt(index) ?? null,
    })
    this.#clients = new SimClients({
      limits: this.#limits,
      scheduler: this.scheduler,
      network: this.network,
      random: this.random,
      nodes: () => this.#nodes,
      freeze: options.freeze ?? false,
      forwarding: options.forwarding ?? false,
      keepaliveTimeoutMs: KEEPALIVE_TIMEOUT_MS,
      report: (violation) => this.report(violation),
      onReadReply: (endpoint, request, reply) => this.#checkers.readReplies.onReply(endpoint, request, reply),
    })
    const { scheduler, trace, network } = this
    this.#peerNetwork = new SimPeerNetwork({ scheduler, trace, network, node: (id) => this.node(id) })
    const idRandom = this.random.fork('cluster')
    this.#cluster = Array.from({ length: 32 }, () => idRandom.below(16).toString(16)).join('') as ClusterId
    this.#nodes = this.#makeNodes(options.nodes ?? 3)
    this.phases = new PhaseDetector(this.#nodes)
  }

  get nodes(): readonly SimNode[] {
    return this.#nodes
  }

  /** The network endpoints of all clients. */
  get clientEndpoints(): readonly string[] {
    return this.#clients.endpoints
  }

  /** Counts of what the clients have encountered. */
  get clientCounters(): ClientCounters {
    return this.#clients.counters
  }

  /** How often each rare code path was forced. */
  get rarePaths(): Readonly<Partial<Record<RarePath, number>>> {
    return this.#rarePaths
  }

  /** How often nodes and clients reached each limit. */
  get limitsHit(): Readonly<Partial<Record<LimitName, number>>> {
    return this.#limitsHit
  }

  #buggify(path: RarePath, random: SeededRandom): boolean {
    const chance = this.#options.rare?.[path]
    if (chance === undefined || !this.mayBuggify || !random.chance(chance)) return false
    this.#rarePaths[path] = (this.#rarePaths[path] ?? 0) + 1
    return true
  }

  /** What the checkers have reported. */
  get violations(): readonly string[] {
    return this.#checkers.violations.messages
  }

  /** Number of leader changes: terms with a leader, except the first one of each range. */
  get leaderChanges(): number {
    return this.#checkers.leaders.changes
  }

  /** The number of completed merges. */
  get merges(): number {
    return this.#checkers.merges.count
  }

  /** Number of entries applied, each counted once for the whole cluster. */
  get entriesApplied(): number {
    return this.#checkers.applied.count
  }

  /**
   * Creates a checker that compares replies with what was written. `storedKeyOf` maps a key name in the history to its stored
   * key.
   */
  callChecker(storedKeyOf: (name: string) => Key): CallChecker {
    return new CallChecker(this.#checkers.violations, this.#checkers.records, storedKeyOf)
  }

  /** Everything that was ever written. */
  get records(): RecordsModel {
    return this.#checkers.records
  }

  get initialSplitKeys(): readonly Key[] {
    return this.#options.splitAt ?? []
  }

  /** Adds a violation, for checks outside the cluster. */
  report(violation: string): void {
    this.#checkers.violations.report(violation)
  }

  node(id: number): SimNode {
    const node = this.#nodes[id - 1]
    if (node === undefined) throw new RangeError(`there is no node ${id}`)
    return node
  }

  // ---- node lifecycle ----

  /** Starts all nodes and runs until each range has a leader. Throws after 30 seconds of virtual time. */
  async start(restore?: RestoreReplicas): Promise<void> {
    const failed = (error: Error) => this.report(`a node was not restored: ${error.stack}`)
    for (const node of this.#nodes) node.format(restore).then(() => node.start(), failed)
    const hasLeaders = await this.runWhile(() => !this.#allRangesHaveLeaders(), 30_000)
    if (!hasLeaders && this.violations.length === 0) throw new Error('the cluster did not come up')
  }

  /**
   * Asks the meta range's leader to admit one more node, and starts that node on success. Repeat the call until `nodes`
   * has grown.
   */
  join(): void {
    const leader = this.leaderOf(1)
    if (leader === null) return
    this.node(leader).admit(this.#nodes.length + 1, (node) => {
      if (node.id <= this.#nodes.length) return
      this.#nodes.push(node)
      void node.formatForJoin().then(() => node.start())
    })
  }

  /** Crashes the node: its unsynced writes are lost, and its connections are closed. */
  crash(id: number): void {
    const node = this.node(id)
    const { listener } = node
    if (listener === null) return
    this.trace.event(this.scheduler.nowMs, node.endpoint, 'crash')
    node.crash()
    this.#closeConnections(node, listener)
  }

  /** Kills the process, like `kill -9`. Unsynced writes survive in the operating system's cache. */
  kill(id: number): void {
    const node = this.node(id)
    const { listener } = node
    if (listener === null) return
    this.trace.event(this.scheduler.nowMs, node.endpoint, 'kill')
    node.kill()
    this.#closeConnections(node, listener)
  }

  /** Like `crash`, but the node's connections are not closed, so the other ends notice only through timeouts. */
  switchOff(id: number): void {
    const node = this.node(id)
    const { listener } = node
    if (listener === null) return
    this.trace.event(this.scheduler.nowMs, node.endpoint, 'off')
    node.switchOff()
    this.#clients.dropSilently(listener)
  }

  /** Crashes the node, if it is running, and replaces its disk by an empty one. It rejoins before its next start. */
  wipe(id: number): void {
    this.crash(id)
    const node = this.node(id)
    this.trace.event(this.scheduler.nowMs, node.endpoint, 'wipe')
    node.wipe()
    this.#checkers.onDiskWiped(node.id)
  }

  /**
   * Excludes a replica from the checkers' comparisons, before a test tampers with its state. See
   * `injectDivergentRecord`.
   */
  markTampered(id: number, range: RangeId): void {
    this.#checkers.applied.markTampered(this.node(id).id, range)
  }

  /** Crashes the node, if it is running, and replaces its disk by an older copy. */
  rollBack(id: number, copy: DiskCopy): void {
    this.crash(id)
    const node = this.node(id)
    this.trace.event(this.scheduler.nowMs, node.endpoint, 'roll back')
    node.disk.restoreCopy(copy)
    this.#checkers.onDiskWiped(node.id)
  }

  /** Rolls every node back to its copy. That discards committed entries, which invalidates the checkers' models. */
  rollBackAll(copies: readonly DiskCopy[]): void {
    this.#checkers.violations.disableCheckers()
    for (const [index, copy] of copies.entries()) this.rollBack(index + 1, copy)
  }

  /** Does what `holdfast node rejoin` does for a node that is down, and starts it without its former replicas. */
  async rejoin(id: number): Promise<void> {
    const node = this.node(id)
    this.trace.event(this.scheduler.nowMs, node.endpoint, 'rejoin')
    this.#checkers.onDiskWiped(node.id)
    await node.rejoin()
    this.restart(id)
  }

  /** Closes all connections of a node. Both ends notice immediately. */
  resetConnections(id: number): void {
    const node = this.node(id)
    const { listener } = node
    if (listener === null) return
    this.#clients.reset(listener)
    for (const other of this.#nodes) {
      if (other === node) continue
      node.forgetConnection(other.id)
      other.forgetConnection(node.id)
      node.connectionLost(other.id)
      other.connectionLost(node.id)
    }
  }

  /** Makes the node's inbound connections half-open: the node drops them without notifying the other ends. */
  halfOpenConnections(id: number): void {
    const node = this.node(id)
    const { listener } = node
    if (listener === null) return
    this.#clients.dropSilently(listener)
    for (const other of this.#nodes) if (other !== node) node.forgetConnection(other.id)
  }

  #closeConnections(node: SimNode, listener: SimListener): void {
    this.#clients.listenerEnded(listener)
    for (const other of this.#nodes) if (other !== node) this.#peerNetwork.notifyDown(other, node)
  }

  restart(id: number): void {
    const node = this.node(id)
    if (node.isUp) return
    if (node.isBlank) return void this.rejoin(id)
    this.trace.event(this.scheduler.nowMs, node.endpoint, 'start')
    node.start()
  }

  /** Pauses the node's process. With `suspended`, its monotonic clock stops too. */
  pause(id: number, how: { readonly suspended?: boolean } = {}): void {
    const node = this.node(id)
    const { listener } = node
    if (listener === null || node.isPaused) return
    this.trace.event(this.scheduler.nowMs, node.endpoint, 'pause')
    node.pause(how)
    this.scheduler.schedule(KEEPALIVE_TIMEOUT_MS, () => {
      if (node.isPaused && node.listener === listener) this.#clients.timeOutConnections(listener)
    })
  }

  resume(id: number): void {
    const node = this.node(id)
    if (!node.isPaused) return
    this.trace.event(this.scheduler.nowMs, node.endpoint, 'resume')
    node.resume()
  }

  /** The node that leads the range in the highest term, according to the running nodes; null if there is none. */
  leaderOf(range: number): NodeId | null {
    let best: { node: NodeId; term: Term } | null = null
    for (const node of this.#nodes) {
      const replica = node.store?.replica(range as RangeId)
      if (replica?.isLeader !== true) continue
      if (best === null || replica.raft.term > best.term) best = { node: node.id, term: replica.raft.term }
    }
    return best?.node ?? null
  }

  /** The running node that leads the most ranges; null if none leads any. */
  busiestNode(): NodeId | null {
    let best: { node: NodeId; leaderships: number } | null = null
    for (const node of this.#nodes) {
      const leaderships = [...(node.store?.replicas ?? [])].filter((replica) => replica.isLeader).length
      if (leaderships > (best?.leaderships ?? 0)) best = { node: node.id, leaderships }
    }
    return best?.node ?? null
  }

  // ---- clients ----

  /** A new client with the interface of the SDK. Its calls make progress only while time passes: see `run`. */
  client(): Holdfast {
    return new HoldfastClient(this.clientCore().core, 'msgpack')
  }

  /** Creates the SDK's core in a new simulated process. See `SimClients.create` for the arguments. */
  clientCore(...options: Parameters<SimClients['create']>): { core: ClientCore; process: SimProcess } {
    return this.#clients.create(...options)
  }

  // ---- time ----

  get nowMs(): number {
    return this.scheduler.nowMs
  }

  /** Advances virtual time by `ms`. */
  async runFor(ms: number): Promise<void> {
    await this.scheduler.runUntil(this.scheduler.nowMs + ms)
  }

  /** Runs while `condition` is true, for at most `timeoutMs`. Returns whether it ended because the condition became false. */
  runWhile(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    return this.scheduler.runWhile(condition, this.scheduler.nowMs + timeoutMs)
  }

  /** Runs until the promise of `body` settles, and returns its result. Throws after `timeoutMs`, default 60,000. */
  async run<T>(body: () => Promise<T>, timeoutMs = 60_000): Promise<T> {
    let settled = false
    const result = body().finally(() => {
      settled = true
    })
    result.catch(() => {})
    const ended = await this.runWhile(() => !settled, timeoutMs)
    if (!ended && !settled) throw new Error(`not settled after ${timeoutMs} ms of virtual time${this.#violationText()}`)
    return result
  }

  /** Whether every range has a leader and all its replicas have applied everything committed. */
  get isCaughtUp(): boolean {
    return this.whyNotCaughtUp === null
  }

  /** The reason why `isCaughtUp` is false, or null if it is true. */
  get whyNotCaughtUp(): string | null {
    return whyNotCaughtUp(this.#nodes)
  }

  /** The reason why the cluster has not fully recovered, such as a missing or corrupt replica. Null if it has. */
  get whyNotRecovered(): string | null {
    return whyNotRecovered(this.#nodes)
  }

  /** Describes a lock or commit record of any leader, or is null if there is none. */
  get openTransaction(): string | null {
    return findOpenTransaction(this.#nodes)
  }

  /** Describes a stored record that belongs to no replica, or is null if there is none. Reads every record. */
  get orphanedData(): string | null {
    for (const node of this.#nodes) {
      const found = findOrphanedData(node)
      if (found !== null) return found
    }
    return null
  }

  /**
   * Describes garbage that is older than `ms` and still stored, or returns null if there is none. Reads every record.
   */
  findExpiredData(ms: number): string | null {
    const expiredUpTo = (range: RangeId) => this.#checkers.retention.appliedBefore(range, ms)
    for (const node of this.#nodes) {
      const found = findExpiredDataOn(node, expiredUpTo)
      if (found !== null) return found
    }
    return null
  }

  /** The size of the largest state database, as the total bytes of its keys and values. */
  get stateBytes(): number {
    return stateBytesOf(this.#nodes)
  }

  /** Describes data that nodes should have released long after the last write, or is null if there is none. */
  get uncollectedGarbage(): string | null {
    return findUncollectedGarbage(this.#nodes, this.#limits)
  }

  get limits(): LimitValues {
    return this.#limits
  }

  /** Checks the invariants that must hold at any time, even during faults. */
  checkNow(): void {
    checkInvariants(this.#checkers, this.#nodes)
  }

  /** Runs the checks for a cluster without faults and calls in progress: replicas are equal, and ranges partition the keys. */
  checkConverged(): void {
    checkConvergedInvariants(this.#checkers, this.#nodes)
  }

  /**
   * Compares the stored records of every replica with the model. The cluster must be idle. Reading takes virtual time.
   */
  async checkStored(): Promise<void> {
    const unread = checkAllStored(this.#checkers, this.#nodes)
    const ended = await this.runWhile(() => unread() > 0, 10_000)
    if (!ended && this.violations.length === 0) this.report(`${unread()} replicas could not be read in 10 s`)
  }

  // ---- composition ----

  #makeNodes(count: number): SimNode[] {
    const bootstrap = simBootstrapConfig({ ...this.#options, nodes: count })
    const observer = createNodeObserver({
      scheduler: this.scheduler,
      trace: this.trace,
      checkers: this.#checkers,
      freeze: this.#options.freeze ?? false,
      phases: () => this.phases,
      report: (violation) => this.report(violation),
      kill: (id) => this.kill(id),
      crash: (id) => this.crash(id),
      onApplied: (node, replica, entry) => this.onApplied(node, replica, entry),
      onRejected: (node, reason) => this.onRejected(node, reason),
    })
    const { syncMsMax = 1, clockOffsetsMs = [], logger } = this.#options
    const nodes = bootstrap.nodes.map(
      (info, index) =>
        new SimNode({
          cluster: this.#cluster,
          info,
          bootstrap,
          scheduler: this.scheduler,
          random: this.random,
          observer,
          wire: (node) => this.#peerNetwork.forNode(node),
          syncMsMax,
          clockOffsetMs: clockOffsetsMs[index] ?? 0,
          limits: this.#limits,
          disabledSafeguards: this.#options.disabledSafeguards ?? [],
          buggify: (path, random) => this.#buggify(path, random),
          ...(logger === undefined ? {} : { logger }),
        }),
    )
    for (const [index, node] of nodes.entries()) node.locality = this.#options.localities?.[index] ?? []
    return nodes
  }

  #allRangesHaveLeaders(): boolean {
    // The meta range, the first data range, and one more range per split key.
    const ranges = 2 + (this.#options.splitAt?.length ?? 0)
    for (let range = 1; range <= ranges; range++) if (this.leaderOf(range) === null) return false
    return true
  }

  #violationText(): string {
    return this.violations.length === 0 ? '' : `; ${this.violations.join('; ')}`
  }
}
