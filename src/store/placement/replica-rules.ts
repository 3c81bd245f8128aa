import { pluralize, formatMebibytes } from '../../common/base/placement.js'
import { type Layout, least, type NodeLayout, type Pair, type Wish, weightOf } from './layout.js'
import { isLeaving, isLive, type RangePicture } from './picture.js'

/** A node that holds more than this part of its disk gives replicas away. */
const GIVES_ABOVE = 0.85

export function miscount({ voters }: RangePicture, { replicas }: Layout): string {
  return `it has ${pluralize(voters.length, 'voter')}, and is to have ${replicas}`
}

/** Replaces voters on dead and leaving nodes, and makes their number right. */
export function repair(range: RangePicture, layout: Layout): Wish | null {
  const voters = range.voters.map((node) => layout.node(node))
  const count = () => miscount(range, layout)
  if (voters.length > layout.replicas) {
    const from = least(voters, (node) => [
      Number(isLive(node)),
      Number(!isLeaving(node)),
      -layout.crowding(node, range.voters),
      -node.weight,
    ])!
    return { kind: 'move', from: from.node, to: null, rule: 'replication', why: count }
  }
  const lost = voters.find(({ health }) => health === 'dead') ?? voters.find(isLeaving)
  if (lost === undefined && voters.length === layout.replicas) return null
  const from = lost?.node ?? null
  const to = least(layout.targets(range), (target) => [
    layout.crowding(target, range.voters, from),
    Number(!range.learners.includes(target.node)),
    target.weight,
  ])?.node
  if (to === undefined) return null
  if (lost === undefined) return { kind: 'move', from, to, rule: 'replication', why: count }
  const rule = isLeaving(lost) ? 'decommissioning' : 'dead'
  return { kind: 'move', from, to, rule, why: () => `node ${from} is ${rule}` }
}

/**
 * A learner without an order, as after a split or a change of the arranger, becomes a voter if that does no harm. While
 * a voter is quiet it stays: it may be that one's replacement.
 */
export function finish(range: RangePicture, layout: Layout): Wish | null {
  if (range.learners.length === 0) return null
  const isAnyQuiet = range.voters.some((node) => layout.node(node).health === 'suspect')
  if (isAnyQuiet && !range.learners.some((node) => isLeaving(layout.node(node)))) return null
  const isGain = (from: NodeLayout, to: NodeLayout) => from.weight - to.weight >= weightOf(range)
  const swap = bestSwap(range, layout, (from, to) => range.learners.includes(to.node) && isGain(from, to))
  const why = () => `an earlier move has left a learner on node ${range.learners.join(', ')}`
  return swap === null ? { kind: 'move', from: null, to: null, rule: 'unfinished', why } : move(swap, 'unfinished', why)
}

export function spread(range: RangePicture, layout: Layout): Wish | null {
  const { voters } = range
  if (voters.every((node) => layout.crowding(layout.node(node), voters) === 0)) return null
  const swap = bestSwap(range, layout, (from, to) => from.host !== to.host && layout.worsening(voters, from, to) < 0)
  return swap && move(swap, 'spread', () => `node ${swap.to.node} shares fewer failure domains with the other voters`)
}

/** Goes by the ranges placed on a node, not by its disk, which lags behind deletions. */
export function makeRoom(range: RangePicture, layout: Layout): Wish | null {
  if (weightOf(range) === 0 || !layout.nodes.some(isTight)) return null
  const swap = bestSwap(range, layout, isTight)
  return swap && move(swap, 'capacity', () => `${weighs(swap.from)} on a disk of ${formatMebibytes(swap.from.capacityBytes!)}`)
}

function isTight({ weight, capacityBytes }: NodeLayout): boolean {
  return capacityBytes !== null && weight > GIVES_ABOVE * capacityBytes
}

function weighs({ node, weight }: NodeLayout): string {
  return `node ${node} weighs ${formatMebibytes(weight)}`
}

/** By how much two nodes must differ for the range to move: it must win more than it weighs. */
export function worthMoving(range: RangePicture, layout: Layout): number {
  return 2 * weightOf(range) + layout.mean.weight / 10
}

export function balanceBytes(range: RangePicture, layout: Layout): Wish | null {
  if (range.bytes === null || weightOf(range) === 0) return null
  const worth = worthMoving(range, layout)
  const isWorth = (from: NodeLayout, to: NodeLayout) => from.weight - to.weight - to.doubt > worth
  const swap = bestSwap(range, layout, (from, to) => isWorth(from, to) && !range.held.includes(from.node))
  return swap && move(swap, 'bytes', () => `${weighs(swap.from)}, ${weighs(swap.to)}`)
}

/** Of the wanted moves that do not make the spread worse, the best; none unless all voters answer. */
function bestSwap(
  range: RangePicture,
  layout: Layout,
  isWanted: (from: NodeLayout, to: NodeLayout) => boolean,
): Pair | null {
  const { voters, leader, learners } = range
  const swaps: Pair[] = []
  for (const to of layout.fit) {
    for (const voter of voters) {
      const from = layout.node(voter)
      if (isWanted(from, to) && layout.obstacle(range, to) === null && layout.worsening(voters, from, to) <= 0)
        swaps.push({ from, to })
    }
  }
  if (swaps.length === 0 || layout.liveAmong(voters) < voters.length) return null
  return least(swaps, ({ from, to }) => [
    layout.worsening(voters, from, to),
    Number(!learners.includes(to.node)),
    to.weight - from.weight,
    Number(from.node === leader),
  ])!
}

function move({ from, to }: Pair, rule: Wish['rule'], why: Wish['why']): Wish {
  return { kind: 'move', from: from.node, to: to.node, rule, why }
}
