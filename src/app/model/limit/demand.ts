/**
 * Works out whether a limiter's waiters have a better use for a permit than a holder that waits for another limit
 * (decision 0090).
 *
 * They have none if all of them need that other limit too. Most waiters may be in rows, which a command cannot read. So
 * the limiter keeps a summary of constant size, `WaiterNeeds`. Where the summary is imprecise, it leaves a limit out,
 * which makes a holder give way needlessly, and never makes it keep a permit that others could use.
 */
import type { Demand, LimitHash, QueuePosition } from './protocol.js'
import { comparePositions, type Waiter, type WaitQueue } from './queue.js'

/** No priority is as high as this one. */
const AFTER_ALL_POSITIONS: QueuePosition = [Number.MAX_SAFE_INTEGER, 0, 0, 0]

/** What a limiter keeps about a holder that may give way. */
export interface Claim {
  readonly priority: number
  /** What the holder has last been told. */
  readonly demand: Demand
}

/** A limit that all waiters need is one that the last waiter needs. So it is enough to track the limits of that waiter. */
export interface WaiterNeeds {
  /** No waiter has a higher position. Null if there is none. */
  last: QueuePosition | null
  limits: {
    readonly limit: LimitHash
    /** The position of the last waiter that does not need this limit, or null if all do. */
    lastWithout: QueuePosition | null
  }[]
}

/** Begins the summary of a queue. Its present waiters, if it has any, count as needing no other limit. */
export function initialNeeds({ front, overflowFrom }: WaitQueue): WaiterNeeds {
  const last = overflowFrom === null ? front.at(-1)?.position : AFTER_ALL_POSITIONS
  return { last: last ?? null, limits: [] }
}

export function addNeeds(needs: WaiterNeeds, waiter: Waiter): void {
  const { last, limits } = needs
  const { position } = waiter
  const lacking = lackingLimitsOf(waiter)
  if (isAfter(position, last)) {
    needs.last = position
    needs.limits = lacking.map((limit) => limits.find((each) => each.limit === limit) ?? { limit, lastWithout: last })
    return
  }
  for (const each of limits) {
    if (!lacking.includes(each.limit) && isAfter(position, each.lastWithout)) each.lastWithout = position
  }
}

/** Forgets the waiters up to the one that has just been served. That includes those that have withdrawn. */
export function forgetNeedsUpTo({ limits }: WaiterNeeds, served: QueuePosition): void {
  for (const each of limits) {
    if (each.lastWithout !== null && !isAfter(each.lastWithout, served)) each.lastWithout = null
  }
}

/** Returns the demand for a holder's permit, if it is stricter than what the holder has been told. */
export function stricterDemandOf({ priority, demand }: Claim, first: Waiter, needs?: WaiterNeeds): Demand | null {
  if (demand.isUrgent) return null
  const [firstPriority] = first.position
  if (firstPriority < priority) return { sharedLimits: [], isUrgent: true }
  const sharedLimits = demand.sharedLimits.filter((limit) => isNeededByAll(limit, needs))
  return sharedLimits.length < demand.sharedLimits.length ? { sharedLimits } : null
}

function isNeededByAll(limit: LimitHash, needs: WaiterNeeds | undefined): boolean {
  return needs?.limits.some((each) => each.limit === limit && each.lastWithout === null) === true
}

/**
 * A returning waiter may hold the very limit that the holders wait for. It counts as needing no other limit, so that
 * they give way to it. Otherwise both sides would wait for ever.
 */
function lackingLimitsOf({ combination }: Waiter): readonly LimitHash[] {
  return combination === undefined || combination.isReturning ? [] : combination.otherLimits
}

function isAfter(position: QueuePosition, other: QueuePosition | null): boolean {
  return other === null || comparePositions(position, other) > 0
}
