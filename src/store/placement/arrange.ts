import { type Bounds, Layout } from './layout.js'
import { balanceCount, balanceLoad, drain, splitHeavy } from './lead-rules.js'
import { after, type Order, type Picture } from './picture.js'
import { balanceBytes, finish, makeRoom, repair, spread } from './replica-rules.js'

/** As many moves as a node takes and sends snapshots at once. */
export const BOUNDS: Bounds = { movesIn: 2, movesOut: 4, leads: 16 }
const PLANNED_MAX = 1_000

const RULES = [repair, spread, finish, makeRoom, drain, balanceLoad, balanceCount, balanceBytes, splitHeavy]

/**
 * The orders to give besides the open ones, at most one for a range (decision 0034).
 *
 * Why orders end: each lowers one of these numbers, and raises none before it. Voters that are missing, surplus or
 * lost; shared failure domains; learners left behind; bytes above what disks should hold; the sum of the squares of the
 * nodes' weights; leads on draining nodes; the sums of the squares of the hosts' loads, and of their leads.
 */
export function arrange(picture: Picture, { bounds = BOUNDS, rules = RULES } = {}): readonly Order[] {
  const layout = new Layout(picture, bounds)
  // Those with the fewest live voters get the free slots.
  let free = picture.ranges
    .filter((range) => layout.isFree(range))
    .sort((a, b) => layout.liveAmong(a.voters) - layout.liveAmong(b.voters))
  for (const rule of rules) {
    // A range that has to wait for a slot gets nothing from later rules either.
    free = free.filter((range) => {
      const wish = rule(range, layout)
      if (wish !== null) layout.order(range, wish)
      return wish === null
    })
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

/**
 * Runs `arrange` on its own results until it is silent: the orders after the open ones, and where they lead. This holds up
 * a node's loop, so callers limit the rules or the number of orders.
 */
export function settle(
  picture: Picture,
  { rules = RULES, ordersMax = Number.POSITIVE_INFINITY } = {},
): { readonly orders: readonly Order[]; readonly end: Picture } {
  const bounds = { movesIn: ordersMax, movesOut: ordersMax, leads: ordersMax }
  let orders: readonly Order[] = []
  let end = carriedOut(picture)
  while (orders.length < ordersMax) {
    const open = arrange(end, { bounds, rules })
    if (open.length === 0) break
    orders = orders.concat(open)
    end = carriedOut({ ...end, open })
  }
  return { orders, end }
}

/** The first orders that would follow if nothing else changed. */
export function plan(picture: Picture): readonly Order[] {
  return settle(picture, { ordersMax: PLANNED_MAX }).orders.slice(0, PLANNED_MAX)
}
