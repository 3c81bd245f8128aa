import { META_RANGE, type NodeId, type RangeId } from '../../common/base/ids.js'
import { describeOperation, formatMebibytes } from '../../common/base/placement.js'
import { BOUNDS, plan, settle } from './arrange.js'
import { Layout, type NodeLayout } from './layout.js'
import { drain, successors } from './lead-rules.js'
import { isLeaving, type Picture, type RangePicture } from './picture.js'
import { miscount, repair, worthMoving } from './replica-rules.js'

const NAMED_MAX = 5

/** The ranges that lack live voters, or can't leave a node that they should. */
export function problemsOf(picture: Picture): { range: RangeId; why: string }[] {
  const layout = new Layout(picture, BOUNDS)
  return picture.ranges.flatMap((range) => {
    const why = problemOf(range, layout)
    return why === null ? [] : [{ range: range.range, why }]
  })
}

function problemOf(range: RangePicture, layout: Layout): string | null {
  const { voters, leader } = range
  const live = layout.liveAmong(voters)
  if (2 * live <= voters.length) return `${live} of ${voters.length} voters answer, which is no majority`
  if (live >= layout.replicas && voters.every((node) => layout.node(node).intent === 'active')) return null
  const hasPlace = layout.targets(range).length > 0
  const nowhere = ', and no other node can take one'
  if (live < layout.replicas) {
    if (live < voters.length) return `${live} of ${voters.length} voters answer${hasPlace ? '' : nowhere}`
    const hasLeft = layout.nodes.some(({ intent }) => intent === 'decommissioned')
    const hint = hasLeft ? '; one that has left can after `holdfast node decommission N --cancel`' : ''
    return `${miscount(range, layout)}${hasPlace ? '' : nowhere + hint}`
  }
  const leaving = voters.find((node) => isLeaving(layout.node(node)))
  if (leaving !== undefined && !hasPlace) return `a voter is to leave node ${leaving}${nowhere}`
  const isStuck = leader !== null && layout.node(leader).intent === 'draining' && successors(range, layout).length === 0
  return isStuck ? `node ${leader} is draining, and no other voter can lead` : null
}

/** Why the node can't give up all its replicas, or all its leads; null if it can. */
export function refusalOf(picture: Picture, node: NodeId, intent: 'draining' | 'decommissioning'): string | null {
  const nodes = picture.nodes.map((each) => (each.node === node ? { ...each, intent } : each))
  const { end } = settle(
    { ...picture, nodes, ranges: picture.ranges.map((range) => ({ ...range, shunned: [] })) },
    { rules: [intent === 'decommissioning' ? repair : drain] },
  )
  const layout = new Layout(end, BOUNDS)
  const stuck = end.ranges.filter(({ voters, leader }, at) => {
    if (intent === 'draining') return leader === node
    const isShort = voters.length < end.replicas && picture.ranges[at]!.voters.includes(node)
    return isShort || voters.some((each) => isLeaving(layout.node(each)))
  })
  const [first] = stuck
  if (first === undefined) return null
  const more = stuck.length > NAMED_MAX ? ` and ${stuck.length - NAMED_MAX} more` : ''
  const ids = stuck.slice(0, NAMED_MAX).map(({ range }) => range)
  const named = `${stuck.length === 1 ? 'range' : 'ranges'} ${ids.join(', ')}${more}`
  if (intent === 'draining') return `no other voter could lead ${named}`
  if (!layout.isFree(first)) return `${named} could not move. Range ${first.range}: ${problemOf(first, layout)}`
  const others = layout.nodes.filter((each) => each.node !== node && each.intent !== 'decommissioned')
  const obstacles = others.map((each) => `node ${each.node} ${layout.obstacle(first, each)}`).join(', ')
  const why = `Range ${first.range} is to have ${end.replicas}, and ${obstacles || 'there is no other node'}`
  return `there is no other place for the replicas of ${named}. ${why}. Add a node first`
}

/** Sentences on where the range is, where it goes, and why it does not go elsewhere. */
export function explain(picture: Picture, range: RangePicture): string[] {
  const layout = new Layout({ ...picture, open: [] }, BOUNDS)
  const [open, planned] = [picture.open, plan(picture)].map((all) => all.filter((each) => each.range === range.range))
  const size = range.bytes === null ? 'size not measured' : formatMebibytes(range.bytes)
  const problem = problemOf(range, layout)
  const orders = [
    ...open!.map((order) => `under way: ${describeOperation(order)}: ${order.why} (rule: ${order.rule})`),
    ...planned!.map((order) => `planned: ${describeOperation(order)}: ${order.why} (rule: ${order.rule})`),
  ]
  const targets = [...open!, ...planned!].map(({ to }) => to)
  const nodes = layout.nodes.filter(({ intent }) => intent !== 'decommissioned')
  return [
    `range ${range.range}: ${size}, a load of ${range.load} a second, ${range.voters.length} of ${picture.replicas} voters`,
    ...(problem === null ? [] : [problem]),
    ...nodes.map((node) => {
      const other = () => (targets.includes(node.node) ? 'is to get a voter' : whyNot(range, node, layout))
      const part = range.voters.includes(node.node) ? roleOf(range, node) : other()
      return `node ${node.node} (${[...node.domains, `weighs ${formatMebibytes(node.weight)}`].join(', ')}) ${part}`
    }),
    ...(orders.length > 0 ? orders : ['no move is planned for it']),
  ]
}

function roleOf({ leader, isLeadHeld, held }: RangePicture, { node, health }: NodeLayout): string {
  if (health === 'suspect') return 'has a voter, and is quiet: that stays until the node counts as dead (--dead-after)'
  if (health === 'dead') return 'has a voter, and is dead'
  if (node === leader) return isLeadHeld ? 'leads, and keeps the lead: it was placed by hand, or lately' : 'leads'
  return held.includes(node) ? 'has a voter, which has just arrived and stays' : 'has a voter'
}

function whyNot(range: RangePicture, node: NodeLayout, layout: Layout): string {
  const obstacle = layout.obstacle(range, node)
  if (obstacle !== null) return obstacle
  const { voters } = range
  const isWorse = (from: NodeId) => layout.worsening(voters, layout.node(from), node) > 0
  if (voters.every(isWorse)) return 'would share more failure domains with the other voters'
  if (range.range === META_RANGE) return 'could take a voter'
  const least = formatMebibytes(node.weight + node.doubt + worthMoving(range, layout))
  return `has no voter; for balance it would take one from a node that weighs over ${least}`
}
