/**
 * Runs transactions under the store's faults, while ranges split and clients die, pause or cancel in the middle of a
 * call. Seeds take three workloads in turn:
 *
 * - Registers have short histories of gets, batches and transactions with scans. A search must find a serial order that
 *   respects real time.
 * - Lists are appended to. As in Jepsen's Elle, the whole history must have no dependency cycle, including real-time
 *   edges.
 * - A bank's balances must add up in every plain read, in every snapshot, in every attempt, and at every version.
 *
 * The reads of failed attempts count too. In every run, watches and restored backups must equal the applied records,
 * and all replicas must have the same locks after the same entry. Ten seconds after the last call nothing may be
 * locked, and a transaction must then commit beside a stream of puts.
 *
 * Most locks last only milliseconds, so faults could miss them all. Several times in a run, the clients therefore pause
 * between prepare and commit while a fault strikes. The run counts the commits whose locks lived through a split, a
 * membership change, a leader change, a crash or a Raft snapshot. `--ci` fails if any of these counts is zero.
 */
import type { LimitValues } from '../../../src/common/base/limits.js'
import { versionAt, versionMs } from '../../../src/common/base/version.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { FaultInjector } from '../../../src/testing/simulator/faults/fault-injector.js'
import type { FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import { REGISTERS, rawKey, workloadKeys } from '../../../src/testing/simulator/workload/registers.js'
import { healthyLink } from '../../../src/testing/simulator/world/network.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { EntityJob, EntityOutcome } from '../entities/simulation.js'
import { BackupWorkload } from '../store/backups.js'
import { MergeWorkload } from '../store/merges.js'
import { checkRestores } from '../store/restore.js'
import { randomPlanOfKind } from '../store/run-kinds.js'
import { Watcher } from '../store/watcher.js'
import { Bank } from './bank.js'
import { DisruptionCounter } from './disruptions.js'
import { Lists } from './lists.js'
import { Registers } from './registers.js'
import { SlowCopier } from './slow-copier.js'
import { faultsForStalls, runStalls, stall } from './stalls.js'
import { World } from './world.js'

const KEYS = workloadKeys(REGISTERS)
const FAULTS_END_MS = 20_000
/** Coprime with the number of workloads, so that any twelve consecutive seeds back up and restore each of them. */
const BACKUPS_EVERY_SEEDS = 4
const SMALL_LIMITS_EVERY_SEEDS = 5
const CHECK_EVERY_MS = 100
/** No lock or commit record may remain this long after the last fault and call. */
const RESOLVED_MS = 10_000
const RECOVERY_MS = 120_000

/** Seeds take the workloads in turn. Each starts on two ranges, which are split further during the run. */
const WORKLOADS = [
  { Workload: Bank, boundary: '13', splits: ['11~', '13~'] },
  { Workload: Registers, boundary: '03', splits: ['00~', '04~'] },
  { Workload: Lists, boundary: '08', splits: ['06~', '08~'] },
]

/** Most runs keep only some faults of the store's plan, because transactions race only while the cluster is available. */
export function randomTransactionPlan(seed: number): { readonly store: FaultPlan } {
  const plan = randomPlanOfKind('minute', seed, { untilMs: FAULTS_END_MS, ranges: 2, allowSmallSizeLimits: false })
  const random = new SeededRandom(seed).fork('kept faults')
  const keptFraction = random.pick([0.05, 0.3, 1])
  const kept = plan.faults.filter(({ kind }) => kind === 'placement' || random.chance(keptFraction))
  return {
    store: {
      ...plan,
      limits: { ...plan.limits, ...(seed % SMALL_LIMITS_EVERY_SEEDS === 0 && smallLimits(random.fork('limits'))) },
      backups: seed % BACKUPS_EVERY_SEEDS === 0,
      faults: [...kept, ...faultsForStalls(plan, random)].sort((a, b) => a.atMs - b.atMs),
    },
  }
}

/** Limits at which a few clients fill a range's table of open transactions and its lock queue, as a burst would. */
function smallLimits(random: SeededRandom): Partial<LimitValues> {
  return { openTransactionsMax: random.pick([1, 2]), lockWaitBytesMax: random.pick([16, 32]) * 1024 }
}

/** Runs one workload of transactions under the faults of the store's simulation, beside a watcher and backups. */
export async function simulateTransactions({ seed, keepEvents = 0 }: EntityJob): Promise<EntityOutcome> {
  const plan = randomTransactionPlan(seed).store
  const kind = WORKLOADS[seed % WORKLOADS.length]!
  const cluster = new SimCluster({ ...plan, seed, keepEvents, splitAt: [rawKey(kind.boundary)] })
  const world = new World(cluster, new SeededRandom(seed).fork('transactions'))
  const disruptions = new DisruptionCounter()
  cluster.onApplied = (node, replica, entry) => disruptions.onApplied(node, replica, entry)
  await run(world, plan, kind).catch((error: Error) => cluster.report(`the run failed: ${error.stack}`))
  const { trace, violations, nowMs, clientCounters, limitsHit } = cluster
  const stats = { virtualMs: nowMs, counts: { ...clientCounters.counts, ...disruptions.counts }, limitsHit }
  return { seed, hash: trace.hash, violation: violations[0] ?? null, ...stats, lastEvents: trace.last }
}

async function run(world: World, plan: FaultPlan, { Workload, splits }: (typeof WORKLOADS)[number]): Promise<void> {
  const { cluster, random } = world
  const report = (error: Error) => cluster.report(`a client failed: ${error.stack}`)
  const injector = new FaultInjector(cluster, plan, random.fork('faults'))
  await cluster.start()
  injector.begin()
  const workload = new Workload(world)
  const copier = new SlowCopier(world)
  const watcher = createWatcher(world)
  const backups = plan.backups ? new BackupWorkload(cluster, random.fork('backups')) : null
  const merges = plan.merges ? new MergeWorkload(cluster, cluster.callChecker(rawKey), random.fork('merges')) : null
  merges?.start()
  watcher.run().catch(report)
  const ended = Promise.all([
    workload.run(),
    copier.run(),
    backups?.run(),
    runStalls(world),
    skewRangeClocks(world, splits),
    ...splits.map((key) => split(world, key)),
  ]).catch(report)
  for (let ms = 0; ms <= plan.healedMs && cluster.violations.length === 0; ms += CHECK_EVERY_MS) {
    await cluster.runFor(CHECK_EVERY_MS)
    cluster.checkNow()
  }
  world.isStopped = true
  merges?.stop()
  backups?.stop()
  watcher.catchUp()
  await cluster.run(() => ended, RECOVERY_MS)
  await merges?.finish()
  // No client touches the keys any more, so the nodes must find the locks of dead clients by themselves.
  await expectWithin(cluster, RESOLVED_MS, () => cluster.openTransaction)
  await expectWithin(cluster, RECOVERY_MS, () => watcher.missing)
  watcher.stop()
  cluster.network.quality = healthyLink
  await expectRecovery(cluster)
  if (backups !== null) {
    await cluster.run(() => backups.backup().snapshot(), RECOVERY_MS)
    await checkRestores(cluster, backups, random.fork('restores'))
  }
  await cluster.run(() => workload.check(cluster.client()))
  await copier.check()
  await cluster.run(() => commitBesidePuts(world))
  await expectRecovery(cluster)
  cluster.checkConverged()
  await cluster.checkStored()
}

function createWatcher({ cluster, random }: World): Watcher {
  const deps = { random: random.fork('watcher'), calls: cluster.callChecker(rawKey), counters: cluster.clientCounters }
  const limits = random.fork('parking').chance(0.5) ? { unsharedWatchesMax: 0 } : {}
  return new Watcher({ ...cluster.clientCore(undefined, undefined, limits), ...deps, keys: KEYS })
}

/** Splits at `key`, if possible while a transaction is open. A fault may prevent it. */
async function split(world: World, key: string): Promise<void> {
  const db = world.cluster.client()
  await world.sleep(world.random.between(0, FAULTS_END_MS))
  await stall(world, world.random.pick([0, 20, 200]))
  await db.cluster.split(key).then(
    () => world.count('splits'),
    () => world.count('splits that failed'),
  )
}

/**
 * Moves the clocks of single ranges ahead, by follower reads of a future version. Nodes agree on the time despite their
 * skewed wall clocks, so versions would otherwise follow real time too well to expose ordering bugs.
 */
async function skewRangeClocks(world: World, keys: readonly string[]): Promise<void> {
  const { cluster, random } = world
  while (!world.isStopped) {
    await world.sleep(random.between(100, 1_500))
    const { store } = random.pick(cluster.nodes)
    if (store === null) continue
    const { core } = cluster.clientCore()
    core.see(versionAt(versionMs(store.now) + random.below(1_500)))
    await core.get([rawKey(random.pick(keys))], { weak: { kind: 'follower' }, timeout: 500 }).then(
      () => world.count('range clocks skewed'),
      () => world.count('range clocks not skewed'),
    )
    core.close()
  }
}

/** Checks that a transaction commits although its key is overwritten several times while its callback runs. */
async function commitBesidePuts(world: World): Promise<void> {
  const [writer, db] = [world.cluster.client(), world.cluster.client()]
  let isCommitted = false
  const overwrite = async (): Promise<void> => {
    while (!isCommitted) await writer.put('hot', world.next()).then(() => world.sleep(250))
  }
  const commit = async (): Promise<void> => {
    await db.transaction(async (tx) => {
      tx.put('00/copy', (await tx.get('hot')) ?? 0)
      await world.sleep(1_500)
    })
    isCommitted = true
  }
  await Promise.all([overwrite(), commit()])
}

function expectRecovery(cluster: SimCluster): Promise<void> {
  return expectWithin(cluster, RECOVERY_MS, () => cluster.whyNotCaughtUp ?? cluster.whyNotRecovered)
}

async function expectWithin(cluster: SimCluster, ms: number, problem: () => string | null): Promise<void> {
  if (!(await cluster.runWhile(() => problem() !== null, ms))) throw new Error(`after ${ms} ms: ${problem()}`)
}
