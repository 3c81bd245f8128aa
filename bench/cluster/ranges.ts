// Splits a three-node cluster into more and more ranges, and repeats the same measurements at each size.
import { setTimeout as sleep } from 'node:timers/promises'
import { ProcessCluster, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { limits } from '../../src/common/base/limits.js'
import { scanIntervalFactor } from '../../src/store/replicas/base/time/scheduler.js'
import { CONCURRENT_TRANSFERS, findBusiestLeader, spreadLeaders } from '../lib/leader.js'
import { KEY_COUNT, keyAt, measureLoad, VALUE, WARM_UP_CALLS } from '../lib/load.js'
import { NodeMetrics } from '../lib/node-metrics.js'
import { anonymousBytes, cpuSeconds } from '../lib/process-stats.js'
import { median, printTable, sendResults } from '../lib/report.js'

const CONCURRENCY = 8
const SETTLE_SECONDS = 25
/** A range is completely idle only when the history of its last write has expired and been garbage-collected. */
const GC_WAIT_SECONDS = limits.historyRetentionMs / 1_000 + 180
const IDLE_SECONDS = 15
/**
 * The longest interval between a node's periodic scans of its replicas, before scaling by `scanIntervalFactor`. The
 * idle measurement must last that long to include every scan.
 */
const REPLICA_SCAN_SECONDS = 10
const POLL_INTERVAL_MS = 100
const METRICS_SCRAPES = 10

/** The value of each measurement, by the number of ranges. */
export type RangeResults = Record<string, Record<number, number | undefined>>

await runCommand(
  {
    name: 'bench -- ranges',
    about: 'Measures splits, idle CPU, memory, puts, leadership transfers and failover as the number of ranges grows.',
    settings: {
      ranges: { value: 10_000, min: 2, max: 10_000, about: 'final number of ranges' },
      'wait-for-gc': `wait ${GC_WAIT_SECONDS / 60} minutes for garbage collection before the last idle measurement`,
    },
    secondsMax: ({ ranges }) => 400 + GC_WAIT_SECONDS + ranges / 2,
  },
  async ({ ranges, 'wait-for-gc': waitForGc }, scope) => {
    const cluster = await ProcessCluster.start()
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    const rows: RangeResults = {}
    const counts = [...[1, 100, 1_000].filter((count) => count < ranges), ranges]
    for (const [index, count] of counts.entries()) {
      const results = {
        ...(index > 0 && (await measureSplits(db, { from: counts[index - 1]!, to: count }))),
        ...(await measureTransfers(db)),
        ...(await measure(cluster, db, { size: count, waitForGc: waitForGc && count === ranges })),
        ...(await measureFailover(cluster, db)),
      }
      console.log(`measured ${count} ranges`)
      for (const [name, value] of Object.entries(results)) rows[name] = { ...rows[name], [count]: value }
    }
    printTable(
      ['ranges', ...counts.map(String)],
      Object.entries(rows).map(([name, byCount]) => [name, ...counts.map((count) => byCount[count] ?? '')]),
    )
    await sendResults(rows)
    return null
  },
)

async function timed(latenciesMs: number[], call: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now()
  await call()
  latenciesMs.push(performance.now() - startMs)
}

function roundedMedian(latenciesMs: number[]): number {
  return Math.round(10 * median(latenciesMs)) / 10
}

async function measureSplits(db: Holdfast, { from, to }: { from: number; to: number }) {
  const splits: number[] = []
  const firstPuts: number[] = []
  const startMs = performance.now()
  let next = from
  const splitWorker = async () => {
    while (next < to) {
      // The stride is about KEY_COUNT divided by the golden ratio, which spreads any number of split keys evenly.
      const key = keyAt((next++ * 12_361) % KEY_COUNT)
      await timed(splits, () => db.cluster.split(key))
      await timed(firstPuts, () => db.put(key, VALUE))
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, splitWorker))
  return {
    [`splits per second, concurrency ${CONCURRENCY}`]: Math.round(
      (1_000 * splits.length) / (performance.now() - startMs),
    ),
    'split, p50 ms': roundedMedian(splits),
    'first put after a split, p50 ms': roundedMedian(firstPuts),
  }
}

/** Waits for `seconds`, and returns the CPU usage of the busiest node in that time, in percent of one core. */
async function maxCpuPercent(nodes: ProcessCluster['nodes'], seconds: number): Promise<number> {
  const before = nodes.map(({ pid }) => cpuSeconds(pid))
  await sleep(1_000 * seconds)
  const usedSeconds = Math.max(...nodes.map(({ pid }, index) => cpuSeconds(pid) - before[index]!))
  return Number(((100 * usedSeconds) / seconds).toFixed(1))
}

async function measure(
  { nodes }: ProcessCluster,
  db: Holdfast,
  { size, waitForGc }: { size: number; waitForGc: boolean },
) {
  const call = (n: number) => db.put(keyAt(n), VALUE)
  const options = { warmUpCalls: WARM_UP_CALLS.store, seconds: 2 }
  const concurrent = await measureLoad({ concurrency: 64, call }, options)
  const sequential = await measureLoad({ concurrency: 1, call }, options)
  // Writes cause background work for a while: size estimates, digests, checkpoints and JIT compilation.
  const afterPuts = await maxCpuPercent(nodes, SETTLE_SECONDS)
  const duringGc = waitForGc && {
    'CPU until MVCC garbage collection ends, % of a core': await maxCpuPercent(nodes, GC_WAIT_SECONDS),
  }
  const idle = await maxCpuPercent(nodes, Math.max(IDLE_SECONDS, REPLICA_SCAN_SECONDS * scanIntervalFactor({ size })))
  const scrapes: number[] = []
  for (let probe = 0; probe < METRICS_SCRAPES; probe++)
    await timed(scrapes, () => NodeMetrics.scrape(nodes[0]!.httpAddress))
  return {
    'CPU when idle, % of a core': idle,
    [`CPU in the ${SETTLE_SECONDS} s after puts, % of a core`]: afterPuts,
    ...duringGc,
    'memory of the largest node, MB': Math.round(Math.max(...nodes.map(({ pid }) => anonymousBytes(pid))) / 1e6),
    'sequential put, p50 ms': sequential.p50Ms,
    'sequential put, p99 ms': sequential.p99Ms,
    'puts per second, concurrency 64': concurrent.perSecond,
    'the same, cold': concurrent.coldPerSecond,
    '/metrics, p50 ms': roundedMedian(scrapes),
  }
}

async function measureTransfers(db: Holdfast) {
  const { latenciesMs, retries } = await spreadLeaders(db)
  if (latenciesMs.length === 0) return {}
  return {
    [`leadership transfer, concurrency ${CONCURRENT_TRANSFERS}, p50 ms`]: roundedMedian(latenciesMs),
    'leadership transfers retried': retries,
  }
}

function maxTermIncrease(before: number[], after: number[]): number {
  return Math.max(...after.map((term, index) => term - before[index]!))
}

/**
 * Kills the node with the most leaderships, then restarts it. Ideally the kill raises each term by at most one, and the
 * restart causes no election.
 */
async function measureFailover(cluster: ProcessCluster, db: Holdfast) {
  const fetchTerms = async () =>
    (await db.cluster.status()).ranges.map(({ states }) => Math.max(...states.map(({ term }) => term)))
  const terms = await fetchTerms()
  const victim = await findBusiestLeader(cluster, db)
  const countLeaderless = async () => {
    const scrapes = cluster.nodes
      .filter((node) => node !== victim)
      .map(({ httpAddress }) => NodeMetrics.scrape(httpAddress))
    const leaderCount = (await Promise.all(scrapes)).reduce(
      (sum, metrics) => sum + metrics.value('holdfast_leaders'),
      0,
    )
    return terms.length - leaderCount
  }
  const lostLeaderships = await countLeaderless()
  const killedMs = performance.now()
  await victim.kill('SIGKILL')
  let remaining = lostLeaderships
  const msUntilLeaderless = async (target: number) => {
    while (remaining > target) remaining = await sleep(POLL_INTERVAL_MS).then(countLeaderless)
    return Math.round(performance.now() - killedMs)
  }
  const p90Ms = await msUntilLeaderless(lostLeaderships / 10)
  const allMs = await msUntilLeaderless(0)
  const termsAfterFailover = await fetchTerms()
  const startedMs = performance.now()
  victim.start()
  await waitUntil('the node is ready', 120_000, () =>
    sleep(POLL_INTERVAL_MS).then(async () => (await victim.isReady()) || null),
  )
  const readyMs = Math.round(performance.now() - startedMs)
  return {
    'kill -9: leaderships lost': lostLeaderships,
    'kill -9: 90 % re-elected, ms': p90Ms,
    'kill -9: all re-elected, ms': allMs,
    'kill -9: largest term increase': maxTermIncrease(terms, termsAfterFailover),
    'restart: time until ready, ms': readyMs,
    'restart: largest term increase': maxTermIncrease(termsAfterFailover, await fetchTerms()),
  }
}
