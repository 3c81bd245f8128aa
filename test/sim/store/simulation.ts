import { type LimitName, limits } from '../../../src/common/base/limits.js'
import type { CallChecker } from '../../../src/testing/simulator/checkers/calls.js'
import { SimCluster, type SimClusterOptions } from '../../../src/testing/simulator/cluster.js'
import type { CoverageTable } from '../../../src/testing/simulator/coverage.js'
import { FaultInjector } from '../../../src/testing/simulator/faults/fault-injector.js'
import { descriptorsOf } from '../../../src/testing/simulator/health.js'
import { describePlan, type FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import { WorkloadHistory } from '../../../src/testing/simulator/workload/history.js'
import {
  allKeyNames,
  REGISTERS,
  rawKey,
  registerAt,
  type WorkloadKeys,
  workloadKeys,
} from '../../../src/testing/simulator/workload/registers.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { RESEND_MS } from '../../../src/testing/simulator/world/stream.js'
import { checkLinearizability, describeOperations } from '../../histories/linearizability.js'
import { BackupWorkload } from './backups.js'
import { checkFailover } from './check-failover.js'
import { checkMajorities } from './check-majorities.js'
import { checkPlacementConverges } from './check-placement.js'
import { LogCounters } from './log-counters.js'
import { MergeWorkload, QUEUE_PREFIX } from './merges.js'
import { reportTimeout } from './report-timeout.js'
import { checkRestores } from './restore.js'
import { randomPlanOfKind, runKindOf } from './run-kinds.js'
import { Watcher } from './watcher.js'
import { WorkloadClient } from './workload.js'

export interface SimulationOptions {
  readonly seed: number
  /**
   * How long faults are injected, in milliseconds of virtual time. Setting it makes this a 'minute' run. By default it
   * depends on the seed (see plans/run-kinds.ts).
   */
  readonly faultDurationMs?: number
  /** Maximum pause of a client between two calls, in milliseconds. Default: random. */
  readonly thinkMsMax?: number
  /** Used instead of a plan generated from the seed. Everything random that is not in the plan still depends on the seed. */
  readonly plan?: FaultPlan
  /** See SimClusterOptions. */
  readonly disabledSafeguards?: SimClusterOptions['disabledSafeguards']
  /** Freeze all messages, so that changing one throws. Default false. */
  readonly freeze?: boolean
  /** Number of last events to return as text. Default 0. */
  readonly keepEvents?: number
  /** Called when the cluster is up, before the first fault: to observe it, or to break something on purpose. */
  readonly prepare?: (cluster: SimCluster) => void
}

/** The results of a run. */
export interface SimulationResult {
  readonly seed: number
  readonly plan: FaultPlan
  /** The violated guarantees. Empty if the run passed. */
  readonly violations: readonly string[]
  /** A hash of all events, which is equal for the same seed, options and code. */
  readonly hash: string
  readonly events: number
  readonly virtualMs: number
  /** The number of successful calls. */
  readonly acknowledged: number
  /** The number of writes whose outcome stayed unknown. */
  readonly unknown: number
  readonly faults: number
  /** Number of faults that took effect, by name. */
  readonly faultsByKind: Readonly<Record<string, number>>
  /** The number of faults that took effect, by name and by the phase that the cluster was in. */
  readonly coverage: CoverageTable
  /** How often each rare code path was forced. */
  readonly rarePaths: Readonly<Record<string, number>>
  /** How often nodes and clients reached each limit. */
  readonly limitsHit: Readonly<Partial<Record<LimitName, number>>>
  /** How often the nodes logged each message, such as for installed snapshots or repaired entries. */
  readonly logCounts: Readonly<Record<string, number>>
  /** How often clients encountered each event: error codes from nodes, repeated requests, abandoned calls. */
  readonly clientCounts: Readonly<Record<string, number>>
  readonly restarts: number
  readonly leaderChanges: number
  /** Number of data ranges at the end. */
  readonly ranges: number
  readonly entries: number
  readonly lastEvents: readonly string[]
}

/**
 * Extra recovery time for runs that limit the duration of a snapshot transfer. A range may then need two transfers to
 * regain its quorum.
 */
const SNAPSHOT_RESTART_MS = 10_000
/** The longest pause before a snapshot transfer that reached its time limit resumes. */
const SNAPSHOT_PAUSE_MS = 2_000
/** The workload continues for this long after the last fault. */
const COOLDOWN_MS = 3_000
/** All keys must be readable within this time after the last fault. */
const RECOVERY_MS = 10_000
const SHARING_WATCHERS = 6
/** Watchers get this multiple of the recovery time, because their pages may hold only one command each. */
const CATCH_UP_FACTOR = 3
/** All replicas must be complete within this time: ten of them may have to be replaced, two at a time. */
const REPAIR_MS = 30_000
/**
 * The cluster must be balanced within this time. It allows for a placement operation to be aborted and its target to be
 * avoided for a while.
 */
const REBALANCE_MS = 120_000
/** Orphaned data must be deleted within this time. */
const CLEANUP_MS = 20_000
/** The time allowed for garbage collection, which runs every 250 ticks and deletes only after a state sync. */
const GC_TICKS = 1_000
/** A run does not wait for garbage collection if that would take longer than both this and its fault phase. */
const GC_WAIT_MS_MAX = 100_000
/** Runs whose retention is at most this long also check garbage collection under constant writes. */
const SHORT_RETENTION_MS_MAX = 3_000
/**
 * How long garbage may outlive its retention. Thresholds advance in steps, the state must be synced first, and garbage
 * collection runs periodically.
 */
const GC_LAG_MS = 15_000
const CHECK_EVERY_MS = 100
/** How many times every key is written while a disk is full. The total exceeds what the node may buffer in memory. */
const FULL_DISK_ROUNDS = 4
const WRITE_EVERY_MS = 40
/** The fraction of runs that stall the state database, which is expensive to simulate. */
const STALL_CHANCE = 0.25
const STALLS = 6
const STALL_MS = 250
const STALLED_CALLERS = 8
const MESSAGES_PER_READ = 4
/** Links with at most this delay do not slow down a run. */
const FAST_LINK_MS = 20
/**
 * The target rate of successful calls. Clients slow down above it and speed up below it, so that a run is meaningful
 * but not too expensive. Long runs aim at a total of `TARGET_CALLS` instead.
 */
const TARGET_CALLS_PER_MS = 0.028
const TARGET_CALLS = 6_000
const SLOW_PAUSE_FACTOR = 4
const FAST_PAUSE_FACTOR = 0.1
/** Ids of clients that only read begin here. */
const FIRST_READER_ID = 1_000

/**
 * Runs one of Holdfast's own simulations: a cluster under a random workload and the plan's faults. Afterwards it heals
 * all faults, and checks progress with a majority, recovery, garbage collection, the stored data, linearizability and
 * failover. Failures are returned in `violations` rather than thrown.
 */
export async function simulateSeed(options: SimulationOptions): Promise<SimulationResult> {
  const run = new Simulation(options)
  await run.run()
  return run.result()
}

class Simulation {
  readonly #options: SimulationOptions
  readonly #plan: FaultPlan
  readonly #random: SeededRandom
  readonly #keys: WorkloadKeys
  /** Factor for all times that depend on elections, as some runs have longer ticks. */
  readonly #timeScale: number
  readonly #cluster: SimCluster
  readonly #injector: FaultInjector
  readonly #calls: CallChecker
  readonly #history: WorkloadHistory
  readonly #logCounters = new LogCounters()

  constructor(options: SimulationOptions) {
    this.#options = options
    this.#random = new SeededRandom(options.seed).fork('simulation')
    this.#plan = options.plan ?? planForSeed(options)
    const { nodes, replicas = nodes, ranges, registers = REGISTERS, limits: overrides = {}, rare = {} } = this.#plan
    this.#keys = workloadKeys(registers)
    this.#timeScale = (overrides.tickMs ?? limits.tickMs) / limits.tickMs
    this.#cluster = new SimCluster({
      seed: options.seed,
      nodes,
      replicas,
      splitAt: Array.from({ length: ranges - 1 }, (_, index) =>
        rawKey(registerAt(Math.round(((index + 1) * registers) / ranges), registers)),
      ),
      quality: this.#plan.quality,
      syncMsMax: this.#plan.syncMsMax,
      clockOffsetsMs: this.#plan.clockOffsetsMs,
      limits: overrides,
      logger: this.#logCounters,
      disabledSafeguards: options.disabledSafeguards ?? [],
      rare,
      freeze: options.freeze ?? false,
      keepEvents: options.keepEvents ?? 0,
    })
    this.#calls = this.#cluster.callChecker(rawKey)
    this.#history = new WorkloadHistory(this.#calls)
    this.#injector = new FaultInjector(this.#cluster, this.#plan, this.#random.fork('harm'))
  }

  async run(): Promise<void> {
    try {
      await this.#runAll()
    } catch (error) {
      // Errors after a violation are its consequences.
      if (this.#cluster.violations.length === 0) this.#cluster.report(`the run failed: ${(error as Error).stack}`)
    }
  }

  async #runAll(): Promise<void> {
    const cluster = this.#cluster
    await cluster.start()
    this.#options.prepare?.(cluster)
    this.#injector.begin()
    const { callers = 1, readers: readerCount = 0 } = this.#plan
    const clients = Array.from({ length: this.#plan.clients }, (_, index) =>
      this.#createClients(1 + index * callers, callers),
    ).flat()
    // These reads are not counted as calls of the workload.
    const readerHistory = new WorkloadHistory(this.#calls)
    const readers = Array.from({ length: readerCount }, (_, index) =>
      this.#createClients(FIRST_READER_ID + index, 1, { history: readerHistory }),
    ).flat()
    const loops = Promise.all([
      ...clients.map((client) => client.run()),
      ...readers.map((reader) => reader.runReadOnly()),
    ])
    const watchers = Array.from({ length: this.#plan.watchers ?? 0 }, (_, index) => this.#startWatchers(index)).flat()
    const backups = this.#plan.backups ? new BackupWorkload(cluster, this.#random.fork('backups')) : null
    const backedUp = backups?.run().catch((error: Error) => cluster.report(`a backup failed: ${error.stack}`))
    const merges = this.#plan.merges ? new MergeWorkload(cluster, this.#calls, this.#random.fork('merges')) : null
    merges?.start({ hasQueue: (this.#plan.outages ?? 0) > 1 })
    await this.#runChecked(this.#plan.healedMs)
    await this.#checkMajorities()
    merges?.stop()
    backups?.stop()
    for (const watcher of watchers) watcher.catchUp()
    // All faults have ended. Every key must become readable in time, while the workload is still running.
    const recoveryMs = this.#recoveryMs() + this.#snapshotTransferMs
    const [prober] = this.#createClients(clients.length + 2, 1)
    const probed = prober!.readAll(recoveryMs)
    // The error is reported below.
    probed.catch(() => {})
    await this.#runChecked(COOLDOWN_MS * this.#timeScale)
    for (const client of [...clients, ...readers]) client.stop()
    await cluster.run(() => loops, recoveryMs)
    await cluster.run(() => probed, recoveryMs)
    const [last] = this.#createClients(clients.length + 1, 1)
    await cluster.run(() => last!.readAll(recoveryMs), recoveryMs)
    await merges?.finish()
    await this.#endWatchers(watchers, CATCH_UP_FACTOR * recoveryMs)
    if (backups !== null) {
      await cluster.run(() => backedUp!.then(() => backups.backup().snapshot()), CATCH_UP_FACTOR * recoveryMs)
      await checkRestores(cluster, backups, this.#random.fork('restores'))
    }
    const hasSpareNodes = cluster.nodes.length > (this.#plan.replicas ?? this.#plan.nodes)
    if (hasSpareNodes) await checkPlacementConverges(cluster, REBALANCE_MS * this.#timeScale + this.#snapshotTransferMs)
    await this.#awaitRecovery()
    // Test the recovered cluster with write stalls, a full disk and constant writes.
    if (this.#random.fork('stalls').chance(STALL_CHANCE)) {
      await this.#writeDuringStalls(
        this.#createClients(clients.length + 3, STALLED_CALLERS, { pauseFactor: () => FAST_PAUSE_FACTOR }),
      )
    }
    await this.#writeWithFullDisk(last!)
    await this.#checkGcUnderLoad(last!)
    await this.#awaitRecovery()
    // The cluster is now idle, so its final state can be checked.
    cluster.checkConverged()
    await this.#awaitOrphanCleanup()
    await cluster.checkStored()
    await this.#checkGcWhenIdle()
    this.#calls.finish([...allKeyNames(this.#keys), ...(merges === null ? [] : MergeWorkload.keyNames)], QUEUE_PREFIX)
    this.#checkHistory()
    await checkFailover(cluster, this.#random.fork('one fault'))
  }

  /** The first minority fails as the plan's faults end, unless lost data must be restored first. */
  async #checkMajorities(): Promise<void> {
    const { outages = 0 } = this.#plan
    if (outages === 0) return
    const timeoutMs = REPAIR_MS * this.#timeScale + this.#snapshotTransferMs
    const isRestored = await this.#cluster.runWhile(() => this.#injector.hasLostData, timeoutMs)
    // If no log is retained during a snapshot, a replica may catch up only once the writes stop. `#awaitRecovery` checks that.
    if (!isRestored && this.#cluster.limits.logRetainedForSnapshotsBytes === 0) return
    if (isRestored) await checkMajorities(this.#cluster, { outages, timeoutMs, random: this.#random.fork('outages') })
    else reportTimeout(this.#cluster, `lost data was not restored in ${timeoutMs} ms: ${this.#cluster.whyNotRecovered}`)
  }

  /** Starts the watchers of one client. Every second client has several, mostly of single keys, which share their polls. */
  #startWatchers(index: number): Watcher[] {
    const cluster = this.#cluster
    const isSharing = index % 2 === 1
    const client = cluster.clientCore(undefined, undefined, isSharing ? { unsharedWatchesMax: 0 } : {})
    return Array.from({ length: isSharing ? SHARING_WATCHERS : 1 }, (_, at) => {
      const random = this.#random.fork(at === 0 ? `watcher ${index}` : `watcher ${index}.${at}`)
      const deps = { random, keys: this.#keys, calls: this.#calls, counters: cluster.clientCounters }
      const watcher = new Watcher({ ...client, ...deps, isNarrow: at > 0 })
      watcher.run().catch((error: Error) => cluster.report(`a watcher failed: ${error.stack}`))
      return watcher
    })
  }

  async #endWatchers(watchers: readonly Watcher[], timeoutMs: number): Promise<void> {
    for (const watcher of watchers) {
      const hasAll = await this.#cluster.runWhile(() => watcher.missing !== null, timeoutMs)
      if (!hasAll)
        reportTimeout(this.#cluster, `${timeoutMs} ms after the last call, a watcher still lacks ${watcher.missing}`)
      watcher.stop()
    }
  }

  async #awaitRecovery(): Promise<void> {
    const cluster = this.#cluster
    const repairMs = REPAIR_MS * this.#timeScale + this.#snapshotTransferMs
    const recovered = await cluster.runWhile(
      () => (cluster.whyNotCaughtUp ?? cluster.whyNotRecovered) !== null,
      repairMs,
    )
    if (!recovered)
      reportTimeout(cluster, `${repairMs} ms after the last call, ${cluster.whyNotCaughtUp ?? cluster.whyNotRecovered}`)
  }

  /**
   * Repeatedly stalls the state database of the node that leads the most ranges, while clients write more than its
   * write buffer holds.
   */
  async #writeDuringStalls(clients: readonly WorkloadClient[]): Promise<void> {
    const cluster = this.#cluster
    const { disk } = cluster.node(cluster.busiestNode() ?? 1)
    const loops = Promise.all(clients.map((client) => client.run()))
    for (let stall = 0; stall < STALLS && cluster.violations.length === 0; stall++) {
      await cluster.runFor(STALL_MS / 2)
      disk.hang('state')
      await cluster.runFor(STALL_MS)
      disk.release()
    }
    for (const client of clients) client.stop()
    await cluster.run(() => loops, this.#recoveryMs())
  }

  /**
   * Writes while the disk of the node that leads the most ranges is full. The other nodes have free space, so all
   * writes must succeed.
   */
  async #writeWithFullDisk(client: WorkloadClient): Promise<void> {
    const cluster = this.#cluster
    const { nodes, replicas = nodes } = this.#plan
    if (replicas === 1) return
    const { disk } = cluster.node(cluster.busiestNode() ?? 1)
    const recoveryMs = this.#recoveryMs()
    disk.isFull = true
    for (let round = 0; round < FULL_DISK_ROUNDS && cluster.violations.length === 0; round++) {
      await cluster.run(() => client.writeAll(recoveryMs), this.#keys.registers.length * recoveryMs)
      cluster.checkNow()
    }
    disk.isFull = false
  }

  /** Checks that garbage is collected even while a client writes continuously. */
  async #checkGcUnderLoad(client: WorkloadClient): Promise<void> {
    const cluster = this.#cluster
    const { historyRetentionMs, sessionRetentionMs } = cluster.limits
    const retentionMs = Math.max(historyRetentionMs, sessionRetentionMs)
    const recoveryMs = this.#recoveryMs()
    if (retentionMs > SHORT_RETENTION_MS_MAX || recoveryMs > RECOVERY_MS) return
    const maxAgeMs = 1.2 * retentionMs + GC_LAG_MS
    const untilMs = cluster.nowMs + maxAgeMs + 2 * retentionMs
    while (cluster.nowMs < untilMs && cluster.violations.length === 0) {
      await cluster.run(() => client.writeAll(recoveryMs, WRITE_EVERY_MS), this.#keys.registers.length * recoveryMs)
    }
    const expired = cluster.findExpiredData(maxAgeMs)
    if (expired !== null) reportTimeout(cluster, `although the retention is only ${retentionMs} ms, ${expired}`)
  }

  /** Checks that orphaned data is deleted in the background. */
  async #awaitOrphanCleanup(): Promise<void> {
    const cluster = this.#cluster
    const cleanupMs = CLEANUP_MS * this.#timeScale
    const untilMs = cluster.nowMs + cleanupMs
    // After a violation time stands still.
    const mayWait = () => cluster.nowMs < untilMs && cluster.violations.length === 0
    while (cluster.orphanedData !== null && mayWait()) await cluster.runFor(cleanupMs / 10)
    const { orphanedData } = cluster
    if (orphanedData !== null) reportTimeout(cluster, `${cleanupMs} ms after the cluster recovered, ${orphanedData}`)
  }

  /** Returns the time allowed for reading all keys one by one, which is longer on slow or lossy links. */
  #recoveryMs(): number {
    const { delayMs, jitterMs, loss } = this.#plan.quality
    const readMs = 10 * Math.max(0, delayMs + jitterMs - FAST_LINK_MS) + MESSAGES_PER_READ * loss * RESEND_MS
    return RECOVERY_MS * this.#timeScale + allKeyNames(this.#keys).length * readMs
  }

  /**
   * The time allowed for snapshots. In the worst case the whole state is sent to one node after another, with a round
   * trip per chunk.
   */
  get #snapshotTransferMs(): number {
    const { limits = {}, nodes, quality } = this.#plan
    const { snapshotBytesPerSecond, snapshotBytesPerSecondMax, snapshotMsMax } = limits
    const rates = [snapshotBytesPerSecond, snapshotBytesPerSecondMax].filter((rate) => rate !== undefined)
    const bytesPerSecond = Math.min(...rates)
    const [restartMs, pauses] =
      snapshotMsMax === undefined ? [0, 1] : [SNAPSHOT_RESTART_MS, 1 + SNAPSHOT_PAUSE_MS / snapshotMsMax]
    const bytes = this.#cluster.stateBytes * (nodes - 1)
    const roundTripMs = 2 * (quality.delayMs + quality.jitterMs + quality.loss * RESEND_MS)
    const chunks = bytes / this.#cluster.limits.snapshotChunkBytes
    return restartMs + pauses * ((bytes * 1_000) / bytesPerSecond + chunks * roundTripMs)
  }

  async #runChecked(ms: number): Promise<void> {
    const untilMs = this.#cluster.nowMs + ms
    while (this.#cluster.nowMs < untilMs && this.#cluster.violations.length === 0) {
      await this.#cluster.runFor(Math.min(CHECK_EVERY_MS * this.#timeScale, untilMs - this.#cluster.nowMs))
      this.#cluster.checkNow()
    }
  }

  #pauseFactor(callers: number): () => number {
    const targetPerMs = Math.min(TARGET_CALLS_PER_MS, TARGET_CALLS / this.#plan.healedMs)
    return () =>
      this.#history.acknowledged > this.#cluster.nowMs * targetPerMs ? SLOW_PAUSE_FACTOR * callers : FAST_PAUSE_FACTOR
  }

  /** Creates one client process with this many simultaneous callers. */
  #createClients(
    firstId: number,
    callers: number,
    { history = this.#history, pauseFactor = this.#pauseFactor(callers) } = {},
  ): WorkloadClient[] {
    const { core, process } = this.#cluster.clientCore()
    return Array.from({ length: callers }, (_, index) => {
      const id = firstId + index
      return new WorkloadClient({
        id,
        core,
        process,
        random: this.#random.fork(`client ${id}`),
        history,
        keys: this.#keys,
        thinkMsMax: this.#plan.thinkMsMax,
        paddingBytesMax: this.#plan.paddingBytesMax ?? 0,
        counters: this.#cluster.clientCounters,
        writtenAt: (name, version) => this.#calls.textAt(name, version),
        pauseFactor,
        report: (violation) => this.#cluster.report(violation),
      })
    })
  }

  /** Waits until all retention times have expired after the last write, and checks that no garbage remains. */
  async #checkGcWhenIdle(): Promise<void> {
    const cluster = this.#cluster
    const { historyRetentionMs, sessionRetentionMs, readPinMs, tickMs } = cluster.limits
    const waitMs = 1.2 * Math.max(historyRetentionMs, sessionRetentionMs) + 2 * readPinMs + GC_TICKS * tickMs
    if (waitMs > Math.max(GC_WAIT_MS_MAX, this.#plan.healedMs)) return
    let untilMs = cluster.nowMs + waitMs
    while (cluster.nowMs < untilMs && cluster.violations.length === 0) {
      const ranges = descriptorsOf(cluster.nodes).size
      await cluster.runFor(waitMs / 20)
      // A range created by a size-based split counts retention from its creation, so the wait starts over.
      if (descriptorsOf(cluster.nodes).size !== ranges) untilMs = cluster.nowMs + waitMs
      if (cluster.uncollectedGarbage === null) return
    }
    reportTimeout(cluster, `${waitMs} ms after the last call, ${cluster.uncollectedGarbage}`)
  }

  #checkHistory(): void {
    const verdict = checkLinearizability(this.#history.operations)
    if (verdict.kind === 'illegal') {
      this.#cluster.report(`key ${verdict.key} was not linearizable:\n${describeOperations(verdict.counterexample)}`)
    }
    if (verdict.kind === 'undecided') this.#cluster.report(`undecided: keys ${verdict.keys.join(', ')}`)
  }

  result(): SimulationResult {
    const { trace, violations, leaderChanges, entriesApplied, nowMs } = this.#cluster
    return {
      seed: this.#options.seed,
      plan: this.#plan,
      violations,
      hash: trace.hash,
      events: trace.events,
      virtualMs: nowMs,
      acknowledged: this.#history.acknowledged,
      unknown: this.#history.unknown,
      faults: this.#injector.tookEffect,
      faultsByKind: this.#injector.byKind,
      coverage: this.#injector.coverage,
      rarePaths: this.#cluster.rarePaths,
      limitsHit: this.#cluster.limitsHit,
      logCounts: this.#logCounters.counts,
      clientCounts: this.#cluster.clientCounters.counts,
      restarts: this.#injector.restarts,
      leaderChanges,
      ranges: descriptorsOf(this.#cluster.nodes).size - 1,
      entries: entriesApplied,
      lastEvents: trace.last,
    }
  }
}

/** Formats a failed run for people: the violations, the plan, and the command that replays it. */
export function describeFailure(result: SimulationResult, replay?: string): string {
  return [
    `seed ${result.seed} at ${result.virtualMs.toFixed(3)} ms:`,
    ...result.violations.slice(0, 3),
    'plan:',
    describePlan(result.plan),
    ...(result.lastEvents.length > 0 ? ['last events:', ...result.lastEvents] : []),
    `replay: ${replay ?? `npm run sim -- --seed ${result.seed}`} --verbose`,
  ].join('\n')
}

/** Generates the plan for a seed. */
export function planForSeed({ seed, faultDurationMs, thinkMsMax }: SimulationOptions): FaultPlan {
  const bounds = thinkMsMax === undefined ? {} : { thinkMsMax }
  if (faultDurationMs === undefined) return randomPlanOfKind(runKindOf(seed), seed, bounds)
  return randomPlanOfKind('minute', seed, { ...bounds, untilMs: faultDurationMs })
}
