import { META_RANGE } from '../../common/base/ids.js'
import { type Layout, least, type NodeLayout, type Pair, type Wish } from './layout.js'
import { isLive, type RangePicture } from './picture.js'

/** Load moves no lead from a node that is less busy: leads in one place share their fsyncs. */
export const BUSY_PERCENT = 50
/** Hosts may differ by this many leads, or by this part of the mean (20 % to either side). */
const COUNT_SLACK = { leads: 8, part: 0.4 }
/** A range with less than this part of its host's load is not worth a split. */
const HEAVY_PART = 1 / 5

/** The voters that could take the lead. */
export function successors({ voters, leader, shunned }: RangePicture, layout: Layout): NodeLayout[] {
  return layout.fit.filter(({ node }) => node !== leader && voters.includes(node) && !shunned.includes(node))
}

export function drain(range: RangePicture, layout: Layout): Wish | null {
  if (range.leader === null) return null
  const from = layout.node(range.leader)
  if (from.intent === 'active' || !isLive(from)) return null
  // Within a host the leads stay together.
  const to = least(successors(range, layout), ({ health, host, leads }) => [
    Number(health === 'joining'),
    range.load > 0 ? host.load : host.leads,
    -leads,
  ])
  return to === undefined
    ? null
    : lead({ from, to }, { rule: 'drain', why: () => `node ${from.node} is ${from.intent}` })
}

export function balanceLoad(range: RangePicture, layout: Layout): Wish | null {
  const pair = relief(range, layout)
  if (pair === null || pair.from.host.load - pair.to.host.load <= 1.5 * range.load + layout.mean.load / 10) return null
  return lead(pair, { rule: 'load', why: () => loadsOf(pair) })
}

/** Never makes the loads less even, so it does not undo `balanceLoad`. */
export function balanceCount(range: RangePicture, layout: Layout): Wish | null {
  const slack = Math.max(COUNT_SLACK.leads, COUNT_SLACK.part * layout.mean.leads)
  const leads = range.leader === null ? 0 : layout.node(range.leader).host.leads
  if (range.voters.every((node) => leads - layout.node(node).host.leads <= slack)) return null
  const pair = lightest(range, layout, 'leads')
  if (pair === null) return null
  const [from, to] = [pair.from.host, pair.to.host]
  if (from.leads - to.leads <= slack) return null
  if (range.load > 0 && from.load - to.load < range.load) return null
  const why = () =>
    `the host of node ${pair.from.node} leads ${from.leads} ranges, that of node ${pair.to.node} leads ${to.leads}`
  return lead(pair, { rule: 'count', why })
}

/** After `balanceLoad` has moved what it could, what still overloads a host is too heavy to move. */
export function splitHeavy(range: RangePicture, layout: Layout): Wish | null {
  const pair = relief(range, layout)
  if (pair === null) return null
  const { from, to } = pair
  if (from.host.load <= 2 * to.host.load || range.load < HEAVY_PART * from.host.load) return null
  const why = () => `${loadsOf(pair)}, and ${range.load} are too much to move`
  return { kind: 'split', from: from.node, to: null, rule: 'load', why }
}

function relief(range: RangePicture, layout: Layout): Pair | null {
  const pair = range.load > 0 ? lightest(range, layout, 'load') : null
  return pair !== null && pair.from.busyPercent > BUSY_PERCENT ? pair : null
}

/** The leader and its best successor on another host. The arranger does not move itself: it would forget what it holds. */
function lightest(range: RangePicture, layout: Layout, by: 'load' | 'leads'): Pair | null {
  if (range.leader === null || range.isLeadHeld || range.range === META_RANGE) return null
  if (layout.liveAmong(range.voters) < range.voters.length) return null
  const from = layout.node(range.leader)
  const others = successors(range, layout).filter(({ host, health }) => host !== from.host && health === 'up')
  const to = least(others, ({ host, leads }) => [host[by], -leads])
  return to === undefined ? null : { from, to }
}

function loadsOf({ from, to }: Pair): string {
  const busy = `node ${from.node} is ${from.busyPercent} % busy`
  return `${busy}, its host has a load of ${from.host.load} a second, that of node ${to.node} has ${to.host.load}`
}

function lead({ from, to }: Pair, reason: Pick<Wish, 'rule' | 'why'>): Wish {
  return { kind: 'transfer', from: from.node, to: to.node, ...reason }
}
