/**
 * Decides when work that waits for one limit gives back the permits that it has of its others (decision 0090).
 *
 * Work *gives way* if a waiter for one of those permits is more urgent, or does not need the awaited limit. It keeps its
 * place in the queue of that limit, and once it is granted, *returns* to the others. For example, an export holds a start
 * of a rate, and waits for a renderer. A lookup needs only the rate, so the export gives way. When the export has a
 * renderer, it asks for the rate again.
 *
 * Nothing starves, because after `GIVE_WAY_MAX` times, work keeps what it holds in the order of acquisition. Nothing
 * deadlocks, because a cycle needs a permit that is held out of order, and such a permit is always given back.
 */

import { hash } from '../../entity/rows.js'
import { type Combination, type Demand, isOrdered } from '../../limit/protocol.js'
import { type Holder, permitIndexOf } from './permit-index.js'
import { isWaiter, limitsOf, type NeededLimit, neededPermitsOf } from './permit-state.js'
import type { Permit, RunState } from './run.js'

/** Urgent work has a bound too. Even a trickle of it could otherwise starve work whose other limit has a long queue. */
const GIVE_WAY_MAX = { toAny: 4, toUrgent: 12 }
/** Work that has given way waits this long in another queue before it gives way again. */
const GRACE_MS = 50
/** In the queue of a rate, the work also waits for the rate's period, up to this long. */
const RATE_GRACE_MS_MAX = 1_000

/** Returns what a request for this limit says about the others, or undefined if the work will not give way. */
export function combinationOf(run: RunState, step: Holder, limit: string): Combination | undefined {
  const limits = returnableLimitsOf(run, step)
  const others = limits.filter(({ id }) => id !== limit)
  if (others.length === 0 || others.length === limits.length) return undefined
  if (neverGivesWay(run, step)) return undefined
  const isReturning = timesGivenWay(run, step) > 0
  const names = limits.map(({ spec }) => spec.name)
  // Returning work holds a permit, so it should not wait behind the backlog of its kind.
  const kind = hash([...names, isReturning].join(' '))
  return { otherLimits: others.map(({ id }) => hash(id)), kind, ...(isReturning && { isReturning }) }
}

/** Nobody can ask for a permit that Holdfast 0.7 has requested. So others must give way to the work that holds one. */
export function neverGivesWay(run: RunState, step: Holder): boolean {
  return returnablePermitsOf(run, step).some((permit) => demandOf(permit) === undefined)
}

/**
 * Returns how long work that has just been queued with this request keeps its other permits in any case. Only returning work
 * has such a grace period.
 */
export function graceMsOf(run: RunState, { node: step, limit }: Permit): number | undefined {
  if (timesGivenWay(run, step) === 0) return undefined
  // Its request has just made the limit's idle holders give way, which takes a few commits. If it gave up its own permits
  // meanwhile, the two sides would only swap.
  const rate = limitsOf(run, step).find(({ id }) => id === limit)?.spec.settings.rate
  const holdsNoStarts = returnablePermitsOf(run, step).every(({ grant }) => grant?.hasConcurrency)
  if (rate === undefined || !holdsNoStarts) return GRACE_MS
  // A rate has room again within its period. Without this wait, each burst on it would move a whole backlog to its queue and
  // back, until that backlog no longer gives way.
  return GRACE_MS + Math.min(rate.perMs, RATE_GRACE_MS_MAX)
}

/** Returns the request with which the work is in a queue, if it must give its other permits back now. */
export function requestToGiveWayFor(run: RunState, step: Holder): Permit | undefined {
  if (permitIndexOf(run).of(step).length < 2) return undefined
  const queued = queuedPermitOf(run, step)
  if (queued === undefined || queued.graceUntil !== undefined) return undefined
  const isWanted = returnablePermitsOf(run, step).some((permit) => mustGiveBack(run, permit, demandOf(permit)))
  return isWanted ? queued : undefined
}

/** Whether work that is in a queue has to give up this permit of another limit, given the demand for it. */
export function mustGiveBack(run: RunState, permit: Permit, demand: Demand | undefined): boolean {
  const queued = queuedPermitOf(run, permit.node)
  if (queued === undefined || demand === undefined) return false
  if (demand.sharedLimits.includes(hash(queued.limit))) return false
  const order = limitsOf(run, permit.node).map(({ id }) => id)
  const isInOrder = order.indexOf(permit.limit) < order.indexOf(queued.limit)
  const timesMax = demand.isUrgent ? GIVE_WAY_MAX.toUrgent : GIVE_WAY_MAX.toAny
  return !isInOrder || timesGivenWay(run, permit.node) < timesMax
}

/** Returns the granted permits that the work releases when it gives way. */
export function returnablePermitsOf(run: RunState, step: Holder): Permit[] {
  const ids = returnableLimitsOf(run, step).map(({ id }) => id)
  return neededPermitsOf(run, step).filter(({ limit, grant }) => grant !== undefined && ids.includes(limit))
}

export function timesGivenWay(run: RunState, step: Holder): number {
  return Math.max(0, ...neededPermitsOf(run, step).map((permit) => permit.timesGivenWay ?? 0))
}

/** A run never gives up its turn in an ordered queue. */
function returnableLimitsOf(run: RunState, step: Holder): NeededLimit[] {
  return limitsOf(run, step).filter(({ spec }) => !isOrdered(spec))
}

function queuedPermitOf(run: RunState, step: Holder): Permit | undefined {
  if (!isWaiter(run, step)) return undefined
  return neededPermitsOf(run, step).find(({ grant, position }) => grant === undefined && position !== undefined)
}

/** `permitWanted` is newer than the grant, even if it has overtaken the reply that contains the grant. */
function demandOf({ demand, grant }: Permit): Demand | undefined {
  return demand ?? grant?.demand
}
