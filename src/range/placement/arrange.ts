import { type Bounds, Layout } from './layout.js'
import { balanceCount, balanceLoad, drain, splitHeavy } from './lead-rules.js'
import { after, type Order, type Picture } from './picture.js'
import { balanceBytes, finish, makeRoom, repair, spread } from './replica-rules.js'

/** As many moves as a node takes and sends snapshots at once. */
export const BOUNDS: Bounds = { movesIn: 2, movesOut: 4, leads: 16 }
const ANY = Number.POSITIVE_INFINITY

const RULES = [repair, spread, finish, makeRoom, drain, balanceLoad, balanceCount, balanceBytes, splitHeavy]

/**
 * The orders to give besides the open ones, at most one for a range (decision 0034).
 *
 * Why orders end: each lowers one of these numbers, and raises none before it. Voters that are missing, surplus or
 * lost; shared failure domains; learners left behind; bytes above what disks should hold; the sum of the squares of the
 * nodes' weights; leads on draining nodes; the sums of the squares of the hosts' loads, and of their leads.
 */
export function arrange(picture: Picture, bounds = BOUNDS): readonly Order[] {
  const layout = new Layout(picture, bounds)
  // Those with the fewest live voters get the free slots.
  const ranges = picture.ranges
    .map((range) => ({ range, live: layout.liveAmong(range.voters) }))
    .sort((a, b) => a.live - b.live || a.range.range - b.range.range)
  for (const rule of RULES) {
    for (const { range } of ranges) {
      const wish = layout.isFree(range) ? rule(range, layout) : null
      if (wish !== null) layout.order(range, wish)
    }
  }
  return layout.orders
}

/** The picture once its open orders are done. */
export function carriedOut(picture: Picture): Picture {
  const orders = new Map(picture.open.map((order) => [order.range, order]))
  const ranges = picture.ranges.map((range) => {
    const order = orders.get(range.range)
    if (order !== undefined) return after(range, order)
    return range.isJoint ? { ...range, isJoint: false } : range
  })
  return { ...picture, ranges, open: [] }
}

/** Runs `arrange` on its own results until it is silent: the orders after the open ones, and where they lead. */
export function settle(picture: Picture): { readonly orders: readonly Order[]; readonly end: Picture } {
  const rounds: (readonly Order[])[] = []
  for (let end = carriedOut(picture); ; ) {
    const open = arrange(end, { movesIn: ANY, movesOut: ANY, leads: ANY })
    if (open.length === 0) return { orders: rounds.flat(), end }
    rounds.push(open)
    end = carriedOut({ ...end, open })
  }
}
