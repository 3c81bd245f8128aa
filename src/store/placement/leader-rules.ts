import { META_RANGE } from '../../common/base/ids.js'
import { type Projection, minByScores, type ProjectedNode, type NodePair, type ProposedOperation } from './projection.js'
import { isLive, type RangeView } from './cluster-view.js'

/** Load moves no lead from a node that is less busy: leads in one place share their fsyncs. */
export const BUSY_PERCENT = 50
/** Hosts may differ by this many leads, or by this part of the mean (20 % to either side). */
const COUNT_TOLERANCE = { absolute: 8, fraction: 0.4 }
/** A range with less than this part of its host's load is not worth a split. */
const HOT_RANGE_FRACTION = 1 / 5

/** The voters that could take the lead. */
export function transferTargets({ voters, leader, excludedNodes }: RangeView, projection: Projection): ProjectedNode[] {
  return projection.eligibleNodes.filter(({ node }) => node !== leader && voters.includes(node) && !excludedNodes.includes(node))
}

export function drain(range: RangeView, projection: Projection): ProposedOperation | null {
  if (range.leader === null) return null
  const from = projection.node(range.leader)
  if (from.membership === 'active' || !isLive(from)) return null
  // Within a host the leads stay together.
  const to = minByScores(transferTargets(range, projection), ({ health, host, leaderships }) => [
    Number(health === 'joining'),
    range.load > 0 ? host.load : host.leaderships,
    -leaderships,
  ])
  return to === undefined
    ? null
    : transfer({ from, to }, { rule: 'drain', reason: () => `node ${from.node} is ${from.membership}` })
}

export function balanceLoad(range: RangeView, projection: Projection): ProposedOperation | null {
  const pair = findLoadTransfer(range, projection)
  if (pair === null || pair.from.host.load - pair.to.host.load <= 1.5 * range.load + projection.mean.load / 10) return null
  return transfer(pair, { rule: 'load', reason: () => describeLoads(pair) })
}

/** Never makes the loads less even, so it does not undo `balanceLoad`. */
export function balanceLeaderCount(range: RangeView, projection: Projection): ProposedOperation | null {
  const tolerance = Math.max(COUNT_TOLERANCE.absolute, COUNT_TOLERANCE.fraction * projection.mean.leaderships)
  const leaderships = range.leader === null ? 0 : projection.node(range.leader).host.leaderships
  if (range.voters.every((node) => leaderships - projection.node(node).host.leaderships <= tolerance)) return null
  const pair = findTransfer(range, projection, 'leaderships')
  if (pair === null) return null
  const [from, to] = [pair.from.host, pair.to.host]
  if (from.leaderships - to.leaderships <= tolerance) return null
  if (range.load > 0 && from.load - to.load < range.load) return null
  const reason = () =>
    `the host of node ${pair.from.node} leads ${from.leaderships} ranges and the host of node ${pair.to.node} leads ${to.leaderships}`
  return transfer(pair, { rule: 'count', reason })
}

/** After `balanceLoad` has moved what it could, what still overloads a host is too heavy to move. */
export function splitHotRange(range: RangeView, projection: Projection): ProposedOperation | null {
  const pair = findLoadTransfer(range, projection)
  if (pair === null) return null
  const { from, to } = pair
  if (from.host.load <= 2 * to.host.load || range.load < HOT_RANGE_FRACTION * from.host.load) return null
  const reason = () => `${describeLoads(pair)}; this range's load of ${range.load}/s is too high to move without a split`
  return { kind: 'split', from: from.node, to: null, rule: 'load', reason }
}

function findLoadTransfer(range: RangeView, projection: Projection): NodePair | null {
  const pair = range.load > 0 ? findTransfer(range, projection, 'load') : null
  return pair !== null && pair.from.busyPercent > BUSY_PERCENT ? pair : null
}

/** The leader and its best successor on another host. The arranger does not move itself: it would forget what it holds. */
function findTransfer(range: RangeView, projection: Projection, by: 'load' | 'leaderships'): NodePair | null {
  if (range.leader === null || range.isLeaderPinned || range.range === META_RANGE) return null
  if (projection.countLive(range.voters) < range.voters.length) return null
  const from = projection.node(range.leader)
  const others = transferTargets(range, projection).filter(({ host, health }) => host !== from.host && health === 'up')
  const to = minByScores(others, ({ host, leaderships }) => [host[by], -leaderships])
  return to === undefined ? null : { from, to }
}

function describeLoads({ from, to }: NodePair): string {
  const busy = `node ${from.node} is ${from.busyPercent}% busy`
  return `${busy}; its host has a load of ${from.host.load}/s and the host of node ${to.node} has ${to.host.load}/s`
}

function transfer({ from, to }: NodePair, reason: Pick<ProposedOperation, 'rule' | 'reason'>): ProposedOperation {
  return { kind: 'transfer', from: from.node, to: to.node, ...reason }
}
