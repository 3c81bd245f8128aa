// Shows how far more nodes relieve the busiest one. All nodes share this machine's cores, so throughput cannot grow here.
// The benchmark offers a fixed load instead, and measures CPU time. The allocator alone places replicas and leaders.
import { setTimeout as sleep } from 'node:timers/promises'
import { type NodeProcess, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, Scope } from '../../jepsen-like-tests/runner/command.js'
import type { Holdfast } from '../../src/client/index.js'
import { ElasticCluster } from '../lib/elastic-cluster.js'
import { FixedRateLoad } from '../lib/fixed-rate-load.js'
import { fill, KEY_COUNT, KEY_STRIDE, keyAt, VALUE } from '../lib/load.js'
import { NodeMetrics } from '../lib/node-metrics.js'
import { cpuSeconds } from '../lib/process-stats.js'
import { printTable } from '../lib/report.js'

const CLUSTER_SIZES = [3, 6, 9]
/** A move takes seconds and a split milliseconds. So a few ranges are spread first, and each is then split into this many. */
const SPLIT_FACTOR = 6
/** A machine that cannot keep up shows as latency instead of errors. */
const timeout = 60_000

await runCommand(
  {
    name: 'bench -- scale',
    about: "Reports the busiest node's CPU time per operation with 3, 6 and 9 nodes under the same load.",
    settings: {
      rate: { value: 2_000, min: 10, max: 200_000, about: 'operations per second, half puts and half gets' },
      ranges: { value: 90, min: 9, max: 512, about: 'number of ranges' },
      seconds: { value: 5, min: 1, max: 600, about: 'duration of each measurement, and of its warm-up' },
    },
    secondsMax: ({ ranges, seconds }) => 300 + 4 * ranges + 6 * seconds,
  },
  async ({ rate, ranges, seconds }, scope) => {
    const results: Result[] = []
    for (const nodes of CLUSTER_SIZES) {
      const clusterScope = new Scope()
      scope.defer(`cluster of ${nodes}`, () => clusterScope.close())
      const { cluster, db } = await startBalancedCluster(clusterScope, { nodes, ranges })
      results.push(await measure(db, cluster.nodes, { rate, seconds }))
      await clusterScope.close()
      process.stderr.write(`${nodes} nodes measured after ${Math.round(process.uptime())} s\n`)
    }
    print(results)
    return results.flatMap(({ failures }) => failures)
  },
)

type Result = Awaited<ReturnType<typeof measure>>

/** Each size gets a new cluster, because the allocator leaves a moved replica where it is for ten minutes. */
async function startBalancedCluster(scope: Scope, { nodes, ranges }: { nodes: number; ranges: number }) {
  const boundaries = Array.from({ length: ranges - 1 }, (_, at) => keyAt(Math.floor(((at + 1) * KEY_COUNT) / ranges)))
  const splitAt = boundaries.filter((_, at) => (at + 1) % SPLIT_FACTOR === 0)
  const cluster = await ProcessCluster.start({
    nodes,
    splitAt,
    replicas: 3,
    hasSeparateHosts: true,
    onCreated: (created) => scope.defer('cluster', () => created.stop()),
  })
  const db = await cluster.connect()
  scope.defer('client', () => db.close())
  const placement = new ElasticCluster({ cluster, db, scope })
  await placement.waitUntilBalanced()
  for (const key of boundaries) if (!splitAt.includes(key)) await db.cluster.split(key, { timeout })
  await fill(clientOf(db))
  await placement.waitUntilBalanced()
  return { cluster, db }
}

function clientOf(db: Holdfast) {
  return {
    put: (key: string) => db.put(key, VALUE, { codec: 'bytes', timeout }),
    get: (key: string) => db.get(key, { timeout }),
  }
}

async function measure(
  db: Holdfast,
  nodes: readonly NodeProcess[],
  { rate, seconds }: { rate: number; seconds: number },
) {
  const { put, get } = clientOf(db)
  let next = 0
  const load = new FixedRateLoad(rate, () => (next % 2 === 0 ? put : get)(keyAt(next++ * KEY_STRIDE)))
  await sleep(1_000 * seconds)
  const before = await Promise.all(nodes.map(countersOf))
  const latencies = await load.measureDuring(() => sleep(1_000 * seconds))
  const after = await Promise.all(nodes.map(countersOf))
  const failures = await load.stop()
  const requests = after.map((each, at) => each.requests - before[at]!.requests)
  const operations = requests.reduce((a, b) => a + b)
  return {
    cpuUs: after.map((each, at) => Math.round((1e6 * (each.cpu - before[at]!.cpu)) / operations)),
    requestPercents: requests.map((count) => Math.round((100 * count) / operations)),
    replicas: (await db.cluster.placement({ timeout })).nodes.map(({ replicas }) => replicas),
    p50Ms: latencies.percentileMs(50),
    failures,
  }
}

async function countersOf({ pid, httpAddress }: NodeProcess): Promise<{ requests: number; cpu: number }> {
  return { requests: (await NodeMetrics.scrape(httpAddress)).requestCount('OK'), cpu: cpuSeconds(pid) }
}

function print(results: readonly Result[]): void {
  const baselineUs = Math.max(...results[0]!.cpuUs)
  printTable(
    ['nodes', 'busiest µs/op', 'relative', 'µs/op by node', '% of requests by node', 'replicas by node', 'p50 ms'],
    results.map(({ cpuUs, requestPercents, replicas, p50Ms }) => [
      cpuUs.length,
      Math.max(...cpuUs),
      (Math.max(...cpuUs) / baselineUs).toFixed(2),
      ...[cpuUs, requestPercents, replicas].map((values) => values.join(' ')),
      p50Ms.toFixed(1),
    ]),
  )
  console.log("µs/op is a node's CPU time divided by the operations of the whole cluster")
}
