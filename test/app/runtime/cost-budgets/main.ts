/** Measures the operation that its argument names, and prints a `Cost` as JSON. It needs the flags of the test. */
import { GCProfiler, getHeapStatistics } from 'node:v8'
import { indexOfRow, parseLogKey } from '../../../../src/app/model/entity/rows.js'
import { decodeKey } from '../../../../src/client/data/keys.js'
import { HoldfastClient } from '../../../../src/client/holdfast.js'
import { limits } from '../../../../src/common/base/limits.js'
import type { Write } from '../../../../src/common/protocol/writes.js'
import { SimCluster } from '../../../../src/testing/simulator/cluster.js'
import { SimHosts } from '../../../../src/testing/simulator/hosts/hosts.js'
import { healthyLink } from '../../../../src/testing/simulator/world/network.js'
import type { Cost } from './budgets.js'
import { OPERATIONS, type OperationName, type World } from './workloads.js'

/** A round includes this time after its calls, for the work that they leave behind, such as the release of permits. */
const SETTLE_MS = 1_000
const TIMEOUT_MS = 600_000

async function measure(name: OperationName): Promise<Cost> {
  const { nodes, count, setUp } = OPERATIONS[name]
  const cluster = new SimCluster({
    seed: 1,
    nodes,
    // With random delays, any change that draws one more random number would regroup the batches.
    quality: { ...healthyLink, jitterMs: 0 },
    syncMsMax: 0,
    limits: { ...limits, walSegmentBytes: 256 * 1024, walLookaheadBytes: 16 * 1024 },
  })
  let batches: (readonly Write[])[] = []
  const onAcknowledged = (writes: readonly Write[]) => void batches.push(writes)
  const hosts = new SimHosts(cluster, onAcknowledged)
  await cluster.start()
  const client = cluster.clientCore(onAcknowledged)
  const world: World = {
    db: new HoldfastClient(client.core, 'msgpack'),
    startHost: (modules) => hosts.add('host', { name: 'shop', modules, checkReplay: false }),
    sleep: (ms) => new Promise((resolve) => client.process.clock.setTimer(ms, resolve)),
  }
  return cluster.run(async () => {
    const workload = await setUp(world, count)
    const measureRound = async (round: number): Promise<Cost> => {
      await workload.prepare?.()
      batches = []
      const bytes = await allocatedBytes(async () => {
        await workload.run()
        await world.sleep(SETTLE_MS)
      })
      const writes = batches.flat()
      const commits = writes.filter(isCommit).length
      await workload.check(round * count)
      return { kilobytes: bytes / count / 1_000, commits: commits / count, rows: writes.length / count }
    }
    // The first round compiles the code, claims the shards and creates the entities.
    await measureRound(1)
    return measureRound(2)
  }, TIMEOUT_MS)
}

/** Returns how much the heap has grown during `work`, plus what garbage collections have freed meanwhile. */
async function allocatedBytes(work: () => Promise<void>): Promise<number> {
  gc!()
  const profiler = new GCProfiler()
  const before = getHeapStatistics().used_heap_size
  profiler.start()
  await work()
  let bytes = getHeapStatistics().used_heap_size - before
  for (const { beforeGC, afterGC } of profiler.stop().statistics)
    bytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
  return bytes
}

/** Whether a write appends a commit to the log of an entity, a run or a limiter. */
function isCommit(write: Write): boolean {
  const key = decodeKey(write.key)
  if (write.kind !== 'put' || !Array.isArray(key) || indexOfRow(key) !== null) return false
  const { rowType, revision } = parseLogKey(key)
  // The app's own rows, such as heartbeats, have keys of the same length, but no revision.
  return rowType === 'commit' && revision > 0
}

console.log(JSON.stringify(await measure(process.argv[2] as OperationName)))
