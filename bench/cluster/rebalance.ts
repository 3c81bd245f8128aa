// Replaces every node of a cluster under load, and measures latency and the amount of data moved. After each step, an
// export checks that the data is unchanged. The load is suspended meanwhile, so that the export does not distort the
// latencies.
import { setTimeout as sleep } from 'node:timers/promises'
import { differingDigests } from '../../jepsen-like-tests/cluster/health.js'
import { messageOf, runCommand } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { Dataset, MiB, startLoadedCluster } from '../lib/dataset.js'
import { ElasticCluster } from '../lib/elastic-cluster.js'
import { hashOfExport } from '../lib/exports.js'
import { BUILD_SETTING, buildOptions } from '../lib/find-build.js'
import { FixedRateLoad, LatencyHistogram } from '../lib/fixed-rate-load.js'
import { measureLoad, WARM_UP_CALLS } from '../lib/load.js'

const DEAD_AFTER_MS = 10_000
const CONCURRENCY = 64
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2

/**
 * Each step resolves to an estimate of the bytes that had to move: the disk usage of the nodes that joined or left.
 * This exceeds the size of the values, because replicas include MVCC history.
 */
const STEPS: Readonly<Record<string, (cluster: ElasticCluster) => Promise<number>>> = {
  async 'two nodes join'(cluster) {
    const joined = [await cluster.addNode(), await cluster.addNode()]
    await cluster.waitUntilBalanced()
    return cluster.bytesOn(joined)
  },
  'node 1 is decommissioned': (cluster) => cluster.decommission(1),
  async 'node 2 is killed and node 6 joins'(cluster) {
    const bytes = await cluster.bytesOn([2])
    await cluster.kill(2)
    await cluster.addNode()
    await cluster.waitUntilBalanced()
    return bytes
  },
  'node 3 is decommissioned': (cluster) => cluster.decommission(3),
}

await runCommand(
  {
    name: 'bench -- rebalance',
    about:
      'Grows a cluster from three nodes to five and removes the original three, under load and while ranges split.',
    settings: {
      'size-mib': { value: 1_024, min: 8, max: 65_536, about: 'size of the data' },
      ranges: { value: 64, min: 1, max: 512, about: 'initial number of ranges' },
      'load-percent': {
        value: 40,
        min: 1,
        max: 100,
        about: `request rate, relative to the initial throughput at concurrency ${CONCURRENCY}`,
      },
      seconds: {
        value: 20,
        min: 1,
        max: 600,
        about: 'duration of the measurements before, between and after the steps',
      },
      'split-interval': { value: 10, min: 1, max: 600, about: 'seconds between two splits' },
      'snapshot-rate': { value: '', about: 'bytes per second, for example 8MiB' },
      'range-max-size': { value: '', about: 'the size at which nodes split a range, for example 1GiB' },
      steps: {
        value: Object.keys(STEPS).length,
        min: 1,
        max: Object.keys(STEPS).length,
        about: 'how many steps to run',
      },
      build: BUILD_SETTING,
    },
    secondsMax: ({ 'size-mib': mib, seconds }) => 900 + 7 * seconds + 8 * mib,
  },
  async (
    {
      'size-mib': mib,
      ranges,
      'load-percent': percent,
      seconds,
      'split-interval': splitInterval,
      'snapshot-rate': snapshotRate,
      'range-max-size': rangeMaxSize,
      steps,
      build: buildName,
    },
    scope,
  ) => {
    const rows = new Dataset(mib)
    const { build, flags } = await buildOptions(buildName, scope)
    if (rangeMaxSize !== '') flags.push('--range-max-size', rangeMaxSize)
    const { db, ...initial } = await startLoadedCluster(scope, { rows, ranges, snapshotRate, build, flags })
    const cluster = new ElasticCluster({ ...initial, db, scope, flags })
    await db.cluster.configure({ deadAfter: DEAD_AFTER_MS }, { timeout: 60_000 })
    const exported = await hashOfExport(cluster)
    await cluster.waitUntilBalanced()
    const { perSecond: peakRate, coldPerSecond } = await measureLoad(
      { concurrency: CONCURRENCY, call: () => rows.randomRequest(db) },
      { warmUpCalls: WARM_UP_CALLS.store, seconds },
    )
    const rate = Math.ceil((peakRate * percent) / 100)
    console.log(
      `${mib} MiB in ${ranges} ranges, export ${exported.sha256.slice(0, 12)}; ${rate} requests/s (peak ${peakRate}, cold ${coldPerSecond})`,
    )

    const violations: string[] = []
    const load = new FixedRateLoad(rate, () => rows.randomRequest(db))
    scope.defer('load', () => load.stop())
    const stopSplits = keepSplitting(db, { rows, intervalMs: 1_000 * splitInterval, violations })
    scope.defer('splits', stopSplits)
    console.log(`before: ${await load.measureDuring(() => sleep(1_000 * seconds))}`)
    const stepLatencies = new LatencyHistogram()
    let neededBytes = 0
    for (const [name, step] of Object.entries(STEPS).slice(0, steps)) {
      const startMs = performance.now()
      const movedBefore = await cluster.movedBytes()
      const neededBefore = neededBytes
      const latencies = await load.measureDuring(async () => {
        neededBytes += await step(cluster)
      })
      stepLatencies.merge(latencies)
      const moved = formatMoved((await cluster.movedBytes()) - movedBefore, neededBytes - neededBefore)
      console.log(`${name}: ${Math.round((performance.now() - startMs) / 1_000)} s, ${moved}; ${latencies}`)
      const { sha256 } = await load.suspendDuring(() => hashOfExport(cluster))
      console.log(`  export ${sha256.slice(0, 12)}, ${(await db.cluster.ranges()).length - 1} ranges`)
      if (sha256 !== exported.sha256) violations.push(`the export differs after ${name}`)
      violations.push(...(await differingDigests(db)))
      // Let the load reach a steady state again before the next step.
      console.log(`  load resumed: ${await load.measureDuring(() => sleep(1_000 * seconds))}`)
    }
    console.log(`during: ${stepLatencies}`)
    console.log(`after: ${await load.measureDuring(() => sleep(1_000 * seconds))}`)
    stopSplits()
    violations.push(...(await load.stop()))
    console.log(
      `${formatMoved(await cluster.movedBytes(), neededBytes)}; three copies of the values alone are ${3 * mib} MiB`,
    )
    console.log(`the slowest request took ${Math.round(load.latencies.percentileMs(100))} ms`)
    return violations
  },
)

function formatMoved(movedBytes: number, neededBytes: number): string {
  return `${Math.round(movedBytes / MiB)} MiB moved, about ${Math.round(neededBytes / MiB)} MiB needed`
}

/**
 * Splits a range periodically until the returned function is called. Multiples of the golden ratio spread the split
 * keys evenly.
 */
function keepSplitting(
  db: Holdfast,
  { rows, intervalMs, violations }: { rows: Dataset; intervalMs: number; violations: string[] },
): () => void {
  let splits = 0
  const timer = setInterval(() => {
    const key = `${rows.keyAt((++splits * GOLDEN_RATIO) % 1)} ${splits}`
    db.cluster.split(key).catch((error: unknown) => violations.push(`a split failed: ${messageOf(error)}`))
  }, intervalMs)
  return () => clearInterval(timer)
}
