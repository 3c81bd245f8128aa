// Simulated deployments of any size, for `npm run bench -- traffic` and the tests in this folder.
import { entity } from '../../../src/app/index.js'
import { META_RANGE } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { SimHosts } from '../../../src/testing/simulator/hosts/hosts.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { Platform } from '../serverless/platform.js'
import { measureTraffic, type Traffic } from './meter.js'

/** Those of production, except for what is allocated up front. */
const LIMITS = { ...limits, latestCacheBytes: 256 * 1024, walSegmentBytes: 256 * 1024, walLookaheadBytes: 16 * 1024 }
const REPLICAS = 3
const SETTLE_MS = 6_000
/** A multiple of the periods of all frequent activities. */
const IDLE_SECONDS = 10

export const upTo = (count: number) => Array.from({ length: count }, (_, at) => at)

/** Returns the traffic per second while nobody uses the cluster. */
export function idleTraffic(cluster: SimCluster): Promise<Traffic> {
  return measureTraffic(cluster, IDLE_SECONDS, () => cluster.runFor(IDLE_SECONDS * 1_000))
}

/** Starts nodes with randomly placed ranges, and pauses the allocator. `keys` has one key of each data range. */
export async function startNodes(nodes: number, rangesPerNode: number) {
  const random = new SeededRandom(1)
  const keys = upTo(nodes * rangesPerNode).map((at) => `k${100_000 + at}`)
  const placement = keys.map((_, at) => {
    const chosen = new Set([1 + (at % nodes)])
    while (chosen.size < REPLICAS) chosen.add(1 + random.below(nodes))
    return [...chosen]
  })
  const splitAt = keys.slice(1).map(rawKey)
  const cluster = new SimCluster({ seed: 1, nodes, replicas: REPLICAS, placement, splitAt, limits: LIMITS })
  await cluster.start()
  const db = cluster.client()
  await cluster.run(() => db.cluster.configure({ paused: true, mergeRanges: false }))
  const hasMetaEverywhere = () => cluster.nodes.every(({ store }) => store?.replica(META_RANGE)?.hasState)
  while (!hasMetaEverywhere() && cluster.violations.length === 0) await cluster.runFor(500)
  await cluster.runFor(SETTLE_MS)
  return { cluster, db, keys }
}

export const Counter = entity(
  'counter',
  {
    shards: 256,
    initialState: () => ({ count: 0 }),
    events: {
      added(state) {
        state.count++
      },
    },
  },
  { commands: { add: (ctx) => ctx.emit('added') } },
)

/** Starts hosts of `Counter` and one caller, on three nodes. */
export async function startHosts(count: number) {
  const cluster = new SimCluster({ seed: 1, limits: LIMITS })
  await cluster.start()
  const processes = new SimHosts(cluster)
  const startHost = () => processes.add('host', { name: 'test', modules: [Counter] })
  const hosts = await cluster.run(() => Promise.all(upTo(count).map(startHost)))
  const caller = await cluster.run(() => processes.add('caller', { name: 'test' }))
  await cluster.runFor(SETTLE_MS)
  return { cluster, hosts, caller }
}

/** Starts runners without apps, on three nodes. */
export async function startRunners(count: number): Promise<Platform> {
  const platform = new Platform({ seed: 1, limits: LIMITS })
  await platform.run(async () => {
    for (const _ of upTo(count)) await platform.addMachine()
    await platform.sleep(SETTLE_MS)
  })
  return platform
}
