// Measures how Raft snapshots affect client latency, in two scenarios. In a move, all replicas of one node go to
// another. In a wipe, a node restarts without its data; the ranges are then under-replicated, so snapshots are sent
// four times as fast. A wipe also includes the cost of starting a process, so a plain restart is measured for
// comparison.
import { setTimeout as sleep } from 'node:timers/promises'
import { waitUntilHealthy } from '../../jepsen-like-tests/cluster/health.js'
import { type ProcessCluster, runCli, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { Dataset, startLoadedCluster } from '../lib/dataset.js'
import { ElasticCluster } from '../lib/elastic-cluster.js'
import { FixedRateLoad, type LatencyHistogram } from '../lib/fixed-rate-load.js'
import { NodeMetrics, type SnapshotCounters } from '../lib/node-metrics.js'
import { median } from '../lib/report.js'

const RANGES = 8
const WIPED_NODE = 3
const WARM_UP_MS = 5_000
const DOWNTIME_MS = 10_000
const POLL_INTERVAL_MS = 500
const TIMEOUT_MS = 120_000

interface Round {
  readonly snapshots: LatencyHistogram
  /**
   * Latency without snapshots. It is measured for equally long, because compactions and garbage collection happen
   * minutes apart and dominate p99.
   */
  readonly baseline: LatencyHistogram
  readonly durationMs: number
}

await runCommand(
  {
    name: 'bench -- snapshot-latency',
    about: 'Compares the latency of puts and gets with and without snapshots in progress.',
    settings: {
      moves: { value: 5, min: 0, max: 25, about: 'how often to move all replicas of a node to another' },
      wipes: {
        value: 0,
        min: 0,
        max: 25,
        about: 'how often to restart a node without its data',
      },
      'size-mib': { value: 60, min: 8, max: 4_096, about: `total size of the ${RANGES} ranges` },
      rate: { value: 400, min: 100, max: 20_000, about: 'requests per second' },
      'snapshot-rate': { value: '', about: 'bytes per second, for example 8MiB' },
    },
    secondsMax: ({ moves, wipes, 'size-mib': mib }) => 120 + (2 + moves + wipes) * (800 + 6 * mib),
  },
  async ({ moves, wipes, 'size-mib': mib, rate, 'snapshot-rate': snapshotRate }, scope) => {
    const rows = new Dataset(mib)
    const { db, ...initial } = await startLoadedCluster(scope, { rows, ranges: RANGES, snapshotRate })
    const load = new FixedRateLoad(rate, () => rows.randomRequest(db))
    scope.defer('load', () => load.stop())
    await sleep(WARM_UP_MS)
    if (wipes > 0) await compare('wipes', wipes, () => measureWipe(initial.cluster, db, load))
    if (moves > 0) {
      const move = await prepareMoves(new ElasticCluster({ ...initial, db, scope }), db, load)
      await compare('moves', moves, move)
    }
    return load.stop()
  },
)

/** Measures `count` rounds, and prints the median ratio of p99 with snapshots to p99 without. */
async function compare(name: string, count: number, measure: () => Promise<Round>): Promise<void> {
  const ratios: number[] = []
  while (ratios.length < count) {
    const { snapshots, baseline, durationMs } = await measure()
    console.log(`${(durationMs / 1_000).toFixed(1)} s with snapshots: ${snapshots}; without: ${baseline}`)
    ratios.push(snapshots.percentileMs(99) / baseline.percentileMs(99))
  }
  console.log(`${name}: p99 is ${median(ratios).toFixed(2)} times the baseline (median of ${count} rounds)`)
}

/** Measures latency from the first snapshot chunk until the node has received `totalSnapshots` since it started. */
async function measureSnapshots(
  load: FixedRateLoad,
  fetchCounters: () => Promise<SnapshotCounters>,
  totalSnapshots: number,
) {
  const before = await waitUntil('the node serves metrics', TIMEOUT_MS, fetchCounters)
  await waitUntil('the first chunk', TIMEOUT_MS, async () => (await fetchCounters()).bytes > before.bytes || null)
  const firstChunkMs = performance.now()
  const snapshots = await load.measureDuring(async () => {
    while ((await fetchCounters()).done < totalSnapshots) await sleep(POLL_INTERVAL_MS)
  })
  return { snapshots, firstChunkMs, durationMs: performance.now() - firstChunkMs }
}

/**
 * Measures latency without snapshots. It polls the metrics like `measureSnapshots`, so that both have the same
 * overhead.
 */
function measureBaseline(
  load: FixedRateLoad,
  fetchCounters: () => Promise<unknown>,
  durationMs: number,
): Promise<LatencyHistogram> {
  const untilMs = performance.now() + durationMs
  return load.measureDuring(async () => {
    while (performance.now() < untilMs) await fetchCounters().then(() => sleep(POLL_INTERVAL_MS))
  })
}

async function measureWipe(cluster: ProcessCluster, db: Holdfast, load: FixedRateLoad): Promise<Round> {
  const node = cluster.nodes[WIPED_NODE - 1]!
  const fetchCounters = async () => (await NodeMetrics.scrape(node.httpAddress)).snapshotsReceived
  await node.kill('SIGTERM')
  await runCli(['node', 'rejoin', '--data-dir', node.directory])
  console.log(`without the node: ${await load.measureDuring(() => sleep(DOWNTIME_MS))}`)
  node.start()
  const startedMs = performance.now()
  const { snapshots, firstChunkMs, durationMs } = await measureSnapshots(load, fetchCounters, RANGES + 1)
  await waitUntilHealthy(cluster, db, TIMEOUT_MS)

  await node.kill('SIGTERM')
  node.start()
  await sleep(firstChunkMs - startedMs)
  await waitUntil('the restart', TIMEOUT_MS, fetchCounters)
  console.log(`a plain restart: ${await measureBaseline(load, fetchCounters, durationMs)}`)
  return { snapshots, durationMs, baseline: await measureBaseline(load, fetchCounters, durationMs) }
}

/** Adds a fourth node. Each call of the returned function moves all replicas from node 3 to node 4, or back. */
async function prepareMoves(cluster: ElasticCluster, db: Holdfast, load: FixedRateLoad): Promise<() => Promise<Round>> {
  await db.cluster.configure({ paused: true })
  let to = await cluster.addNode()
  let from = to - 1
  const move = async (): Promise<Round> => {
    await db.cluster.configure({ paused: true })
    await db.cluster.recommission(to)
    await cluster.waitUntilLive(to)
    const fetchCounters = await cluster.snapshotCountersOf(to)
    const { done } = await fetchCounters()
    await db.cluster.decommission(from)
    await db.cluster.configure({ paused: false })
    const { snapshots, durationMs } = await measureSnapshots(load, fetchCounters, done + RANGES)
    await cluster.waitUntilDecommissioned(from)
    ;[from, to] = [to, from]
    // Wait for the decommissioned node to delete its data.
    await sleep(WARM_UP_MS)
    return { snapshots, durationMs, baseline: await measureBaseline(load, fetchCounters, durationMs) }
  }
  // The first move only warms up the new process.
  await move()
  return move
}
