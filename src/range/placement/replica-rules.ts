import type { NodeId } from '../../base/ids.js'
import { mebibytes } from '../../base/placement.js'
import { type Layout, least, type NodeLayout, swapped, type Wish, weightOf } from './layout.js'
import { isLeaving, isLive, type RangePicture } from './picture.js'

/** A node that holds more than this part of its disk gives replicas away. */
const GIVES_ABOVE = 0.85

/** Replaces voters on dead and leaving nodes, and makes their number right. */
export function repair(range: RangePicture, layout: Layout): Wish | null {
  const voters = range.voters.map((node) => layout.node(node))
  const count = () => `it has ${voters.length} voters, and is to have ${layout.replicas}`
  if (voters.length > layout.replicas) {
    const from = least(voters, (node) => [
      Number(isLive(node)),
      Number(!isLeaving(node)),
      layout.crowding(swapped(range.voters, { from: node.node, to: null })),
      -node.weight,
    ])!
    return { kind: 'move', from: from.node, to: null, rule: 'copies', why: count() }
  }
  const lost = voters.find(({ health }) => health === 'dead') ?? voters.find(isLeaving)
  if (lost === undefined && voters.length === layout.replicas) return null
  const from = lost?.node ?? null
  const to = least(layout.targets(range), ({ node, weight }) => [
    layout.crowding(swapped(range.voters, { from, to: node })),
    Number(!range.learners.includes(node)),
    weight,
  ])?.node
  if (to === undefined) return null
  if (lost === undefined) return { kind: 'move', from, to, rule: 'copies', why: count() }
  const rule = isLeaving(lost) ? 'leaving' : 'dead'
  return { kind: 'move', from, to, rule, why: `node ${from} is ${rule}` }
}

/** A learner without an order, as after a split or a change of the arranger, becomes a voter if that does no harm. */
export function finish(range: RangePicture, layout: Layout): Wish | null {
  if (range.learners.length === 0) return null
  const isGain = (from: NodeLayout, to: NodeLayout) => from.weight - to.weight >= weightOf(range)
  const swap = bestSwap(range, layout, (from, to) => range.learners.includes(to.node) && isGain(from, to))
  const why = `an earlier move has left a learner on node ${swap?.to ?? range.learners.join(', ')}`
  return { kind: 'move', from: null, to: null, ...swap, rule: 'unfinished', why }
}

export function spread(range: RangePicture, layout: Layout): Wish | null {
  const crowding = layout.crowding(range.voters)
  if (crowding === 0) return null
  const swap = bestSwap(range, layout, (from, to) => from.host !== to.host)
  if (swap === null || layout.crowding(swapped(range.voters, swap)) === crowding) return null
  const [from, to] = [swap.from, swap.to].map((node) => layout.node(node).domains.join())
  return { kind: 'move', ...swap, rule: 'spread', why: `${to} shares less with its other voters than ${from}` }
}

/** Goes by the ranges placed on a node, not by its disk, which lags behind deletions. */
export function makeRoom(range: RangePicture, layout: Layout): Wish | null {
  if (weightOf(range) === 0) return null
  const isTight = ({ weight, capacityBytes }: NodeLayout) =>
    capacityBytes !== null && weight > GIVES_ABOVE * capacityBytes
  const swap = bestSwap(range, layout, isTight)
  if (swap === null) return null
  const { node, weight, capacityBytes } = layout.node(swap.from)
  const why = `node ${node} holds ${mebibytes(weight)} on a disk of ${mebibytes(capacityBytes!)}`
  return { kind: 'move', ...swap, rule: 'room', why }
}

/** By how much two nodes must differ for the range to move: it must win more than it weighs. */
export function worthMoving(range: RangePicture, layout: Layout): number {
  return 2 * weightOf(range) + layout.mean.weight / 10
}

export function balanceBytes(range: RangePicture, layout: Layout): Wish | null {
  if (range.bytes === null || weightOf(range) === 0) return null
  const worth = worthMoving(range, layout)
  const swap = bestSwap(range, layout, (from, to) => from.weight - to.weight > worth && !range.held.includes(from.node))
  if (swap === null) return null
  const [from, to] = [swap.from, swap.to].map((node) => `node ${node} weighs ${mebibytes(layout.node(node).weight)}`)
  return { kind: 'move', ...swap, rule: 'bytes', why: `${from}, ${to}` }
}

/** Of the wanted moves that do not make the spread worse, the best; none unless all voters answer. */
function bestSwap(
  range: RangePicture,
  layout: Layout,
  isWanted: (from: NodeLayout, to: NodeLayout) => boolean,
): { from: NodeId; to: NodeId } | null {
  const { voters, leader, learners } = range
  const swaps = layout
    .targets(range)
    .flatMap((to) => voters.filter((from) => isWanted(layout.node(from), to)).map((from) => ({ from, to: to.node })))
  if (swaps.length === 0 || layout.liveAmong(voters) < voters.length) return null
  const best = least(swaps, (swap) => [
    layout.crowding(swapped(voters, swap)),
    Number(!learners.includes(swap.to)),
    layout.node(swap.to).weight - layout.node(swap.from).weight,
    Number(swap.from === leader),
  ])!
  return layout.crowding(swapped(voters, best)) <= layout.crowding(voters) ? best : null
}
