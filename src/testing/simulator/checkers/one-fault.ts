import { voterNodes } from '../../../common/base/descriptor.js'
import type { RangeId, Term } from '../../../common/base/ids.js'
import type { SimCluster } from '../cluster.js'
import { healthyLink } from '../world/network.js'
import type { SeededRandom } from '../world/random.js'

const TERMS_MAX = 2
/** How long to wait for the placement operations that were already running when placement was paused. */
const ORDERS_END_TICKS = 200
const FAULT_TICKS = 200
const REST_TICKS = 1_500
const LOOK_EVERY_TICKS = 10

/** The ways in which the node can fail. Each function starts a fault and returns a function that ends it. */
const FAULTS: Readonly<Record<string, (cluster: SimCluster, id: number) => () => void>> = {
  killed(cluster, id) {
    cluster.kill(id)
    return () => cluster.restart(id)
  },
  'switched off'(cluster, id) {
    cluster.switchOff(id)
    return () => cluster.restart(id)
  },
  paused(cluster, id) {
    cluster.pause(id)
    return () => cluster.resume(id)
  },
  'isolated'(cluster, id) {
    const { place } = cluster.node(id)
    const others = cluster.nodes.map((node) => node.place).filter((other) => other !== place)
    const links = others.flatMap((other) => [[place, other] as const, [other, place] as const])
    for (const link of links) cluster.network.block(...link)
    return () => {
      for (const link of links) cluster.network.unblock(...link)
    }
  },
}

/**
 * Checks quiescence and failover at the end of a run. The idle cluster must quiesce, whatever happened to it before.
 * Then one node fails and comes back. Its ranges must elect other leaders, no term may rise by more than two, and all
 * ranges must quiesce again. Leaders and terms are not checked for ranges that lose their quorum, because their
 * elections depend on random timeouts and have no bound.
 */
export async function checkOneFault(cluster: SimCluster, random: SeededRandom): Promise<void> {
  const { tickMs } = cluster.limits
  cluster.network.quality = healthyLink
  const db = cluster.client()
  // Pause placement, because leadership transfers would also raise terms.
  await cluster.run(
    () => db.cluster.configure({ paused: true }, { timeout: REST_TICKS * tickMs }),
    2 * REST_TICKS * tickMs,
  )
  await db.close()
  await cluster.runFor(ORDERS_END_TICKS * tickMs)
  await comeToRest(cluster, 'the last call')
  const before = termsOf(cluster)
  const [name, begin] = random.pick(Object.entries(FAULTS))
  const id = cluster.busiestNode() ?? 1
  const end = begin(cluster, id)
  await cluster.runFor(FAULT_TICKS * tickMs)
  const others = cluster.nodes.filter((node) => node.id !== id)
  const unled = () => [...before.keys()].find((range) => !others.some(({ store }) => store?.replica(range)?.isLeader))
  if (!(await cluster.runWhile(() => unled() !== undefined, REST_TICKS * tickMs)))
    cluster.report(`node ${id} was ${name}, and range ${unled()} got no other leader`)
  end()
  await comeToRest(cluster, `node ${id} was ${name}`)
  for (const [range, term] of termsOf(cluster)) {
    const was = before.get(range) ?? term
    if (term > was + TERMS_MAX)
      cluster.report(`node ${id} was ${name}, and range ${range} went from term ${was} to ${term}`)
  }
}

async function comeToRest(cluster: SimCluster, after: string): Promise<void> {
  const { tickMs } = cluster.limits
  for (let ticks = 0; cluster.violations.length === 0; ticks += LOOK_EVERY_TICKS) {
    await cluster.runFor(LOOK_EVERY_TICKS * tickMs)
    const unrest = cluster.whyNotCaughtUp ?? awakeOf(cluster)
    if (unrest === null) return
    if (ticks >= REST_TICKS) cluster.report(`${ticks * tickMs} ms after ${after} ${unrest}`)
  }
}

function awakeOf({ nodes }: SimCluster): string | null {
  for (const { place, store } of nodes) {
    for (const { range, raft } of store?.replicas ?? [])
      if (!raft.isResting) return `range ${range} is awake on ${place}`
  }
  return null
}

/** Returns the current term of every range that keeps its quorum if any one node fails. */
function termsOf({ nodes }: SimCluster): Map<RangeId, Term> {
  const replicas = nodes.flatMap(({ store }) => [...(store?.replicas ?? [])])
  const led = replicas.filter(({ isLeader, descriptor }) => isLeader && voterNodes(descriptor).length >= 3)
  return new Map(led.map(({ range, raft }) => [range, raft.term]))
}
