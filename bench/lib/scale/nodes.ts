import { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { ElasticCluster } from '../elastic-cluster.js'
import { callOf, fill, KEY_COUNT, type KeyValueClient, keyAt, warmUp } from '../load.js'
import { balanceLeaders, readLeadership } from './leaders.js'
import { callerCounts, type ScaleOptions, saturate, type Throughput } from './saturate.js'

/** Gets come first, so that they do not pay for the garbage that the puts leave. */
const OPERATIONS = ['get', 'put'] as const

export interface NodeThroughput extends Throughput {
  readonly op: (typeof OPERATIONS)[number]
  /** These three have a count for each node. */
  readonly replicas: readonly number[]
  readonly leadersBefore: readonly number[]
  readonly leadersAfter: readonly number[]
  readonly elections: number
}

/** Measures gets and puts of uniformly chosen keys on a new cluster. */
export async function measureNodes(
  size: number,
  options: ScaleOptions & { readonly ranges: number },
  scope: Scope,
): Promise<NodeThroughput[]> {
  const { db, pids } = await startBalancedCluster({ nodes: size, ranges: options.ranges }, scope)
  const client: KeyValueClient = {
    put: (key, value) => db.put(key, value, { codec: 'bytes' }),
    get: (key) => db.get(key),
  }
  await fill(client)
  const results: NodeThroughput[] = []
  for (const op of OPERATIONS) {
    const call = callOf(client, op)
    const warmUpCalls = size * options.warmUpCallsPerProcess
    await warmUp({ concurrency: size * options.callersPerProcess, call }, warmUpCalls)
    for (const concurrency of callerCounts(size, options)) {
      await balanceLeaders(db)
      const before = await readLeadership(db)
      const throughput = await saturate({ pids, load: { concurrency, call } }, options, scope)
      const after = await readLeadership(db)
      results.push({
        op,
        ...throughput,
        replicas: before.replicas,
        leadersBefore: before.leaders,
        leadersAfter: after.leaders,
        elections: after.terms - before.terms,
      })
    }
  }
  return results
}

/** The allocator places the replicas. It is then paused, so that only an election can change a leader. */
async function startBalancedCluster({ nodes, ranges }: { nodes: number; ranges: number }, scope: Scope) {
  const cluster = await ProcessCluster.start({
    nodes,
    splitAt: Array.from({ length: ranges - 1 }, (_, at) => keyAt(Math.floor(((at + 1) * KEY_COUNT) / ranges))),
    replicas: 3,
    hasSeparateHosts: true,
    onCreated: (created) => scope.defer('the cluster', () => created.stop()),
  })
  const db = await cluster.connect({ timeout: 60_000 })
  scope.defer('the client', () => db.close())
  await new ElasticCluster({ cluster, db, scope }).waitUntilBalanced()
  await db.cluster.configure({ paused: true })
  await balanceLeaders(db)
  return { db, pids: cluster.nodes.map(({ pid }) => pid) }
}
