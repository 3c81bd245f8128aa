import { HoldfastError } from '../../../src/common/base/errors.js'
import { contains } from '../../../src/common/base/span.js'
import { LAST_VERSION } from '../../../src/common/base/version.js'
import { DESCRIPTOR_SPAN } from '../../../src/store/kv/meta.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import type { CallChecker } from '../../../src/testing/simulator/checkers/calls.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { descriptorsOf } from '../../../src/testing/simulator/health.js'
import type { SimNode } from '../../../src/testing/simulator/node.js'
import { FAULT_GROUPS, randomFaultAction } from '../../../src/testing/simulator/plans/fault-groups.js'
import type { Fault, FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import { WorkloadHistory } from '../../../src/testing/simulator/workload/history.js'
import {
  allKeyNames,
  rawKey,
  type WorkloadKeys,
  workloadKeys,
} from '../../../src/testing/simulator/workload/registers.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { checkLinearizability } from '../../histories/linearizability.js'
import { SplittingQueue } from './queue.js'
import { Watcher } from './watcher.js'
import { WorkloadClient } from './workload.js'

/** Neighbouring groups of keys that sort after the registers. Each is filled and drained at its own pace. */
const ZONES = ['qa', 'qb'].map(zoneKeys)
export const QUEUE_PREFIX = 'qc'
const ALL_ZONES = { start: 'q', end: 'r' }
const FIRST_CLIENT_ID = 2_000
const CALL = { timeout: 1_000 }
const FAULTS_DURING_MERGES = 5
/** The fraction of runs that end with several outages, which make a run much longer. */
const OUTAGES_CHANCE = 0.4
const OUTAGES = 3
const COLLAPSE_MS = 180_000
const POLL_MS = 500
/** Makes a node that is down miss merges, and catch up by snapshots. */
const MISSED_MERGES = { 'merge without a node': 1, 'log cut early': 0.5, 'early sync': 0.01 }

/** The events that show merges under faults. */
export const MERGE_EVENTS = [
  'merges',
  'merges with a node down',
  'merges during a snapshot',
  'merges during a recovery',
  'merges beside an overlapping replica',
] as const

/** Shortens the retention so that ranges merge within seconds, and aims further faults at merges in progress. */
export function withMerges(plan: FaultPlan, random: SeededRandom): FaultPlan {
  const { nodes, healedMs } = plan
  const groups = FAULT_GROUPS.filter(({ faults }) => !('clock' in faults))
  const aimed = Array.from({ length: FAULTS_DURING_MERGES }, (): Fault => {
    const name = random.pick(Object.keys(random.pick(groups).faults))
    const { action, isMomentary } = randomFaultAction(name, { random, nodes })
    const forMs = isMomentary ? 0 : Math.round(random.between(100, 4_000))
    return { ...action, atMs: Math.round(random.between(0.1, 0.7) * healedMs), forMs, during: 'merge', waitMs: 10_000 }
  })
  const limits = { ...plan.limits, historyRetentionMs: 2_000, readPinMs: 600 }
  const faults = [...plan.faults, ...aimed].sort((a, b) => a.atMs - b.atMs)
  const rare = { ...plan.rare, ...(random.chance(0.7) && MISSED_MERGES) }
  const outages = random.chance(OUTAGES_CHANCE) ? OUTAGES : 1
  return { ...plan, merges: true, outages, limits, rare, faults }
}

/**
 * Makes ranges merge all the time. In each cycle it splits a zone, runs the usual random calls on it, deletes its keys,
 * and then only reads for a while. A watcher and a transactional consumer use the zones throughout, and a queue
 * may move through the keys after them.
 */
export class MergeWorkload {
  static readonly keyNames = ZONES.flatMap(allKeyNames)
  readonly #cluster: SimCluster
  readonly #calls: CallChecker
  readonly #random: SeededRandom
  readonly #history: WorkloadHistory
  readonly #watcher: Watcher
  readonly #queue: SplittingQueue
  #nextId = FIRST_CLIENT_ID
  #isStopped = false
  #running: Promise<unknown> = Promise.resolve()

  constructor(cluster: SimCluster, calls: CallChecker, random: SeededRandom) {
    this.#cluster = cluster
    this.#calls = calls
    this.#random = random
    this.#queue = new SplittingQueue(cluster, QUEUE_PREFIX, random.fork('queue'))
    this.#history = new WorkloadHistory(calls)
    const keys = { registers: ZONES.flatMap(({ registers }) => registers), pairs: [] }
    const deps = { random: random.fork('watcher'), keys, calls, counters: cluster.clientCounters }
    this.#watcher = new Watcher({ ...cluster.clientCore(), ...deps })
  }

  start({ hasQueue = false } = {}): void {
    const cluster = this.#cluster
    const report = (error: Error) => cluster.report(`a client of the merging ranges failed: ${error.stack}`)
    const observe = cluster.onApplied
    cluster.onApplied = (node, replica, entry) => {
      observe(node, replica, entry)
      if (entry.hasAbsorbed) this.#count(node, replica)
    }
    this.#watcher.run().catch(report)
    const consumer = this.#random.chance(0.5) ? this.#consume() : null
    const queue = hasQueue ? this.#runQueue() : null
    this.#running = Promise.all([...ZONES.map((keys) => this.#cycle(keys)), consumer, queue]).catch(report)
  }

  stop(): void {
    this.#isStopped = true
    this.#watcher.catchUp()
  }

  /** Checks that the drained zones end up in one range, and that the merges leave nothing behind. */
  async finish(): Promise<void> {
    const cluster = this.#cluster
    await cluster.run(() => this.#running, COLLAPSE_MS)
    await cluster.run(() => Promise.all(ZONES.map((keys) => this.#drainForGood(keys))), COLLAPSE_MS)
    await cluster.run(() => this.#queue.drain(COLLAPSE_MS), COLLAPSE_MS)
    const untilMs = cluster.nowMs + COLLAPSE_MS
    for (let problem = this.#whyNotCollapsed; problem !== null; problem = this.#whyNotCollapsed) {
      if (cluster.violations.length > 0) break
      if (cluster.nowMs > untilMs) cluster.report(`${COLLAPSE_MS} ms after the keys were deleted, ${problem}`)
      await cluster.runFor(POLL_MS)
    }
    this.#watcher.stop()
    const verdict = checkLinearizability(this.#history.operations)
    if (verdict.kind !== 'legal') cluster.report(`the history of the merging ranges is ${verdict.kind}`)
  }

  get #whyNotCollapsed(): string | null {
    const cluster = this.#cluster
    const descriptors = [...descriptorsOf(cluster.nodes).values()]
    const inner = { start: rawKey(`${ZONES[0]!.registers[0]}\0`), end: rawKey(ALL_ZONES.end) }
    const left = descriptors.find(({ span }) => contains(inner, span.start))
    if (left !== undefined) return `range ${left.range} was not merged`
    const rows = cluster.records.visible(DESCRIPTOR_SPAN, LAST_VERSION).size
    if (rows !== descriptors.length) return `the index has ${rows} rows for ${descriptors.length} ranges`
    const { missing } = this.#watcher
    return missing === null ? cluster.whyNotRecovered : `their watcher lacks ${missing}`
  }

  async #runQueue(): Promise<void> {
    while (!this.#isStopped) await this.#queue.step().catch(ignoreFailure)
  }

  async #cycle(keys: WorkloadKeys): Promise<void> {
    const random = this.#random
    const process = this.#cluster.clientCore()
    while (!this.#isStopped) {
      const client = this.#createClient(keys, process)
      for (const name of [ALL_ZONES.end, ...keys.registers.filter((_, at) => at === 0 || random.chance(0.6))])
        await process.core.split(rawKey(name), CALL).catch(ignoreFailure)
      await client.writeAll(CALL.timeout).catch(() => {})
      const calls = client.run()
      await this.#sleep(random.between(0, 500))
      client.stop()
      await calls
      await client.deleteAll()
      const untilMs = this.#cluster.nowMs + random.between(3_000, 9_000)
      const isEager = random.chance(0.3)
      // An eager zone is written again while one of its merges is in progress.
      while (!this.#isStopped && this.#cluster.nowMs < untilMs) {
        if (isEager && this.#cluster.phases.isIn('merge'))
          await client.writeAll(CALL.timeout).then(
            () => client.deleteAll(),
            () => {},
          )
        else if (random.chance(0.2)) await client.readOnce()
        await this.#sleep(random.between(0, 60))
      }
    }
  }

  /**
   * Splits the zone off from other keys, because a range that also holds one of their rows never becomes empty. Faults
   * may have prevented these splits so far, or merges have undone them. Every range is then written before it is drained,
   * because an operator's split lasts until then.
   */
  async #drainForGood(keys: WorkloadKeys): Promise<void> {
    const process = this.#cluster.clientCore()
    const client = this.#createClient(keys, process)
    for (const name of [ALL_ZONES.end, keys.registers[0]!])
      await process.core.split(rawKey(name), { timeout: COLLAPSE_MS / 4 }).catch(ignoreFailure)
    await client.writeAll(COLLAPSE_MS)
    while (!(await client.deleteAll())) await this.#sleep(POLL_MS)
  }

  /** Scans the zones in transactions, which lock every range that they read. */
  async #consume(): Promise<void> {
    const db = this.#cluster.client()
    while (!this.#isStopped) {
      await db
        .transaction(async (tx) => {
          let rows = 0
          for await (const _ of tx.scan({ ...ALL_ZONES, keysOnly: true })) rows++
          tx.put(['consumed'], rows)
        }, CALL)
        .then(
          () => this.#cluster.clientCounters.count('merging ranges consumed'),
          (error: HoldfastError) => (error.code === 'INVALID_ARGUMENT' ? Promise.reject(error) : ignoreFailure(error)),
        )
      await this.#sleep(this.#random.between(0, 600))
    }
  }

  #count(node: SimNode, replica: Replica): void {
    const { clientCounters, nodes, phases } = this.#cluster
    const count = (event: (typeof MERGE_EVENTS)[number], holds: boolean) => holds && clientCounters.count(event)
    const overlaps = [...node.store!.replicas].some(
      (other) => other !== replica && other.hasState && !other.isRetired && other.overlaps(replica.descriptor.span),
    )
    count('merges beside an overlapping replica', overlaps)
    if (!replica.isLeader) return
    count('merges', true)
    count(
      'merges with a node down',
      nodes.some(({ isServing, isPaused }) => !isServing || isPaused),
    )
    count('merges during a snapshot', phases.isIn('snapshot'))
    count('merges during a recovery', phases.isIn('recovery'))
  }

  #createClient(keys: WorkloadKeys, process: ReturnType<SimCluster['clientCore']>): WorkloadClient {
    const id = this.#nextId++
    return new WorkloadClient({
      ...process,
      id,
      keys,
      random: this.#random.fork(`client ${id}`),
      history: this.#history,
      thinkMsMax: 30,
      paddingBytesMax: 0,
      counters: this.#cluster.clientCounters,
      writtenAt: (name, version) => this.#calls.textAt(name, version),
      pauseFactor: () => 1,
      report: (violation) => this.#cluster.report(violation),
    })
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#cluster.scheduler.schedule(ms, resolve, true))
  }
}

function zoneKeys(prefix: string): WorkloadKeys {
  const { registers, pairs } = workloadKeys(6)
  return { registers: registers.map((name) => prefix + name), pairs: pairs.map((name) => prefix + name) }
}

/** Faults and small limits can fail any call, and a split fails if its key is a boundary already. */
function ignoreFailure(error: unknown): void {
  if (!(error instanceof HoldfastError) || error.code === 'INTERNAL' || error.code === 'DATA_LOSS') throw error
}
