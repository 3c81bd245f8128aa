import { voterNodes } from '../../../common/base/descriptor.js'
import type { RangeId, Term } from '../../../common/base/ids.js'
import type { SimCluster } from '../cluster.js'
import { calmLink } from '../world/network.js'
import type { SeededRandom } from '../world/random.js'

const TERMS_MAX = 2
/** Orders outlive the pause of placement. */
const ORDERS_END_TICKS = 200
const FAULT_TICKS = 200
const REST_TICKS = 1_500
const LOOK_EVERY_TICKS = 10

/** Each returns what ends it. */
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
  'cut off'(cluster, id) {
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
 * Whatever a cluster has been through, it must come to rest when it is idle. Then one node fails. Its leads must go
 * elsewhere, the fault and its end may raise no term by more than two, and all must rest again. Leads and terms are
 * not checked for ranges that lose their majority: their elections go by random timeouts, which have no bound.
 */
export async function checkOneFault(cluster: SimCluster, random: SeededRandom): Promise<void> {
  const { tickMs } = cluster.limits
  cluster.network.quality = calmLink
  const db = cluster.client()
  // Each transfer of a lead is a term, too.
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
    const unrest = cluster.unrest ?? awakeOf(cluster)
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

/** Of the ranges that have a majority without any one node. */
function termsOf({ nodes }: SimCluster): Map<RangeId, Term> {
  const replicas = nodes.flatMap(({ store }) => [...(store?.replicas ?? [])])
  const led = replicas.filter(({ isLeader, descriptor }) => isLeader && voterNodes(descriptor).length >= 3)
  return new Map(led.map(({ range, raft }) => [range, raft.term]))
}
