import { waitUntil } from '../../../jepsen-like-tests/cluster/processes.js'
import type { Holdfast } from '../../../src/client/index.js'
import { META_RANGE } from '../../../src/common/base/ids.js'

interface Range {
  readonly id: number
  readonly replicas: readonly number[]
}

const TIMEOUT_MS = 60_000

/**
 * Gives all nodes the same number of leaders, as far as their replicas allow. Taking each range's replicas in turn, as
 * `spreadLeaders` does, achieves that only if every node has every range.
 */
export async function balanceLeaders(db: Holdfast): Promise<void> {
  await waitUntil('the leaders are spread', TIMEOUT_MS, async () => {
    const { ranges } = await dataRanges(db)
    const misplaced = [...assignLeaders(ranges)].filter(([range, node]) => range.leader !== node)
    for (const [range, node] of misplaced) await db.cluster.transferLeader({ range: range.id, to: node })
    return misplaced.length === 0
  })
}

/** Chooses a replica of each range so that the busiest node leads as few as possible, by bipartite matching. */
export function assignLeaders<R extends Range>(ranges: readonly R[]): Map<R, number> {
  const leaders = new Map<R, number>()
  const tryAssign = (range: R, capacity: number, visited: Set<number>): boolean => {
    for (const node of range.replicas) {
      if (visited.has(node)) continue
      visited.add(node)
      const led = ranges.filter((each) => leaders.get(each) === node)
      // A full node makes room if one of its ranges can go elsewhere.
      if (led.length >= capacity && !led.some((each) => tryAssign(each, capacity, visited))) continue
      leaders.set(range, node)
      return true
    }
    return false
  }
  for (let capacity = 1; leaders.size < ranges.length; capacity++) {
    for (const range of ranges) if (!leaders.has(range)) tryAssign(range, capacity, new Set())
  }
  return leaders
}

/** Counts each node's leaders and replicas of data ranges. `terms` grows by one with each election. */
export async function readLeadership(db: Holdfast) {
  const { nodes, ranges } = await dataRanges(db)
  return {
    leaders: nodes.map(({ id }) => ranges.filter(({ leader }) => leader === id).length),
    replicas: nodes.map(({ id }) => ranges.filter(({ replicas }) => replicas.includes(id)).length),
    terms: ranges.reduce((sum, { states }) => sum + Math.max(...states.map(({ term }) => term)), 0),
  }
}

/** Retries, because a node that answers too late would seem to lead nothing. */
function dataRanges(db: Holdfast) {
  return waitUntil('all nodes report their status', TIMEOUT_MS, async () => {
    const { nodes, ranges } = await db.cluster.status()
    return nodes.every(({ up }) => up) && { nodes, ranges: ranges.filter(({ id }) => id !== META_RANGE) }
  })
}
