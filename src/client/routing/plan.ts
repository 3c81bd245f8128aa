import { assertNever } from '../../common/base/assert.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import { META_SPAN } from '../../common/base/keyspace.js'
import type { Limits } from '../../common/base/limits.js'
import { requestKeys } from '../../common/protocol/operations.js'
import type { WriteBody } from '../../common/protocol/write.js'
import type { Call, GetBody, RangeBody, TransferBody } from '../calls/call.js'
import { unknownRange } from '../errors.js'
import { type GetPart, partsByRange } from './get-parts.js'
import { type CachedRoute, keyBelow, type RouteCache } from './route-cache.js'
import { isWithin, type WritePart, writePartsOf } from './write-parts.js'

/** What to do with a call to a range, according to the known routes. */
export type RoutingPlan =
  | { readonly kind: 'send'; readonly route: CachedRoute }
  /** Divide the get into several. */
  | { readonly kind: 'fanOut'; readonly parts: readonly GetPart[] }
  /** Commit the write in two phases. */
  | { readonly kind: 'coordinate'; readonly body: WriteBody; readonly parts: readonly WritePart[] }
  /** Send the write again only to learn its outcome. See `Coordinator.fence`. */
  | { readonly kind: 'fence'; readonly body: WriteBody; readonly route: CachedRoute }
  /** Look up the range of this key first. */
  | { readonly kind: 'find'; readonly key: Key }
  | { readonly kind: 'reject'; readonly error: HoldfastError }

/** Decides from the route cache where a call goes next. */
export function planOf(call: Call, body: RangeBody, routes: RouteCache, limits: Limits): RoutingPlan {
  switch (body.kind) {
    case 'get':
      return planGet(body, routes, limits)
    case 'scan':
      if (body.reverse) return sendOrFind(routes.findBelow(body.end), keyBelow(body.end))
      return sendOrFind(routes.find(body.start), body.start)
    case 'changes':
      return sendOrFind(routes.find(body.start), body.start)
    case 'write':
      return planWrite(call, body, routes)
    case 'push':
      return sendOrFind(routes.find(body.anchor), body.anchor)
    case 'release':
      return sendOrFind(routes.find(body.key), body.key)
    case 'split':
      return sendOrFind(routes.find(body.at), body.at)
    case 'discard':
    case 'transfer':
      return planById(body, routes)
    case 'placement':
    case 'configure':
      return sendOrFind(routes.find(META_SPAN.start), META_SPAN.start)
    default:
      return assertNever(body)
  }
}

function planGet(body: GetBody, routes: RouteCache, limits: Limits): RoutingPlan {
  const first = body.keys[0]!
  if (body.keys.length === 1) return sendOrFind(routes.find(first), first)
  const grouped = partsByRange(body, routes, limits)
  return 'unknown' in grouped ? { kind: 'find', key: grouped.unknown } : { kind: 'fanOut', parts: grouped.parts }
}

/**
 * Routes a write to the range of its first key, or divides it if its keys lie in several ranges.
 *
 * A write with an unanswered attempt is never divided. That attempt may have been executed before a split
 * separated the keys. The range of the first key then remembers the outcome, and returns it to the retry.
 */
function planWrite(call: Call, body: WriteBody, routes: RouteCache): RoutingPlan {
  const anchor = requestKeys(body)[0]!
  const route = routes.find(anchor)
  if (route === null || (call.coordinator === null && isWithin(body, route.span))) return sendOrFind(route, anchor)
  // The outcome of a prepare does not matter, because its attempt is about to be aborted.
  const isInDoubt = call.unanswered > 0 && (body.transaction?.prepare ?? null) === null
  if (call.stepOf !== null) {
    // The nodes abort a commit in doubt when its locks get old.
    if (isInDoubt) return { kind: 'send', route }
    return { kind: 'reject', error: new HoldfastError('RANGE_MOVED', 'a range was split during the commit') }
  }
  if (isInDoubt) return { kind: 'fence', body, route }
  const divided = writePartsOf(body, routes)
  return 'unknown' in divided ? { kind: 'find', key: divided.unknown } : { kind: 'coordinate', body, ...divided }
}

/**
 * Routes a request that names its range by id. `found` is the route that a node reported for that id.
 *
 * The cache may hold a different range at that start key. Either the cached route is newer, and the requested range no
 * longer exists, or it is a stale route from before a split. To find out, `found` is offered to the cache, which keeps
 * the newer of the two.
 */
function planById({ found }: Pick<TransferBody, 'found'>, routes: RouteCache): RoutingPlan {
  const { range, span } = found.descriptor
  const isOtherRange = (route: CachedRoute | null): boolean => route !== null && route.descriptor.range !== range
  if (isOtherRange(routes.find(span.start))) routes.learn([found], null)
  const route = routes.find(span.start)
  return isOtherRange(route) ? { kind: 'reject', error: unknownRange(range) } : sendOrFind(route, span.start)
}

function sendOrFind(route: CachedRoute | null, key: Key): RoutingPlan {
  return route === null ? { kind: 'find', key } : { kind: 'send', route }
}
