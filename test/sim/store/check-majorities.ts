import { type Descriptor, voterNodes } from '../../../src/common/base/descriptor.js'
import { type Key, META_RANGE } from '../../../src/common/base/ids.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { descriptorsOf } from '../../../src/testing/simulator/health.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { reportTimeout } from './report-timeout.js'

/** Long enough for ranges to split, drain and merge while a node is down. */
const OUTAGE_MS = { min: 3_000, max: 10_000 }
const POLL_MS = 100

interface MajorityCheck {
  readonly outages: number
  /** How long a majority may take to serve every range. */
  readonly timeoutMs: number
  readonly random: SeededRandom
}

/**
 * Checks that any majority serves every range. One minority after another is down, and each fails at the moment when
 * the previous one returns. So every quorum needs nodes that lag, and that the others cannot replace.
 *
 * A check with all nodes up would miss that, because two good replicas replace a third that is stuck. No node may have
 * lost data, since it would count as failed too.
 */
export async function checkMajorities(cluster: SimCluster, { outages, timeoutMs, random }: MajorityCheck) {
  let down: readonly number[] = []
  for (let outage = 1; outage <= outages && cluster.violations.length === 0; outage++) {
    const ranges = [...descriptorsOf(cluster.nodes).values()].filter(({ range }) => range !== META_RANGE)
    const returning = down
    down = pickMinority(cluster, returning, random)
    for (const id of down) cluster.crash(id)
    for (const id of returning) cluster.restart(id)
    const keys = ranges.map(({ span }) => span.start)
    const problem = (await awaitQuorums(cluster, timeoutMs)) ?? (await whyUnreadable(cluster, keys, timeoutMs))
    if (problem !== null) reportTimeout(cluster, `with only node ${down.join(' and ')} down, ${problem}`)
    else if (outage < outages) await fallBehind(cluster, down, random)
  }
  for (const id of down) cluster.restart(id)
}

/** Picks as many nodes as every range can do without. */
function pickMinority({ nodes }: SimCluster, spared: readonly number[], random: SeededRandom): number[] {
  const ranges = [...descriptorsOf(nodes).values()]
  if (ranges.length === 0) return []
  const oldVoters = ({ replicas }: Descriptor) => replicas.filter(({ role }) => role === 'voter' || role === 'outgoing')
  const fewestVoters = Math.min(...ranges.flatMap((range) => [voterNodes(range).length, oldVoters(range).length]))
  const candidates = nodes.map(({ id }) => id).filter((id) => !spared.includes(id))
  const picked = new Set<number>()
  while (picked.size < Math.floor((fewestVoters - 1) / 2)) picked.add(random.pick(candidates))
  return [...picked]
}

/** Lets the workload run without these nodes. Mostly they return in between, but fail before they have caught up. */
async function fallBehind(cluster: SimCluster, down: readonly number[], random: SeededRandom): Promise<void> {
  const wait = () => cluster.runFor(random.between(OUTAGE_MS.min, OUTAGE_MS.max))
  cluster.mayBuggify = true
  await wait()
  if (random.chance(0.7)) {
    for (const id of down) {
      cluster.node(id).hasStalledSnapshots = true
      cluster.restart(id)
    }
    await wait()
    for (const id of down) {
      cluster.crash(id)
      cluster.node(id).hasStalledSnapshots = false
    }
    await wait()
  }
  cluster.mayBuggify = false
}

/** Waits until every range can commit. Returns what is wrong if that takes too long. */
async function awaitQuorums(cluster: SimCluster, timeoutMs: number): Promise<string | null> {
  const untilMs = cluster.nowMs + timeoutMs
  while (cluster.violations.length === 0) {
    await cluster.runFor(POLL_MS)
    cluster.checkNow()
    const stuck = [...descriptorsOf(cluster.nodes).values()].find((range) => !canCommit(cluster, range))
    if (stuck === undefined) break
    if (cluster.nowMs > untilMs) return `range ${stuck.range} had no quorum after ${Math.round(timeoutMs)} ms`
  }
  return null
}

/** A voter without a state confirms reads, so a read alone would not show that the range takes writes. */
function canCommit(cluster: SimCluster, descriptor: Descriptor): boolean {
  const voters = voterNodes(descriptor)
  const complete = voters.filter((node) => cluster.node(node).store?.replica(descriptor.range)?.hasState)
  return cluster.leaderOf(descriptor.range) !== null && 2 * complete.length > voters.length
}

/** This also finds a range of which no running node has a replica. */
async function whyUnreadable(cluster: SimCluster, keys: readonly Key[], timeout: number): Promise<string | null> {
  const { core } = cluster.clientCore()
  try {
    for (const key of keys) await cluster.run(() => core.get([key], { timeout }), 2 * timeout)
    return null
  } catch (error) {
    return `a read failed: ${error}`
  } finally {
    core.close()
  }
}
