import type { Key } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import { contains } from '../../common/base/span.js'
import type { GetBody } from '../calls/call.js'
import type { CachedRoute, RouteCache } from './route-cache.js'

/** The keys of a multi-key get that go to one range in one request. */
export interface GetPart {
  readonly body: GetBody
  readonly route: CachedRoute
}

/**
 * Divides a get into one part per range, or several if a range has more than `batchOperationsMax` of the keys. If a key
 * has no cached route, returns that key as `unknown`, so that the caller can look it up first.
 */
export function partsByRange(
  body: GetBody,
  routes: RouteCache,
  limits: Limits,
): { readonly parts: readonly GetPart[] } | { readonly unknown: Key } {
  const indexesByRoute = new Map<CachedRoute, number[]>()
  let last: CachedRoute | null = null
  for (const [index, key] of body.keys.entries()) {
    const route: CachedRoute | null = last !== null && contains(last.span, key) ? last : routes.find(key)
    if (route === null) return { unknown: key }
    const indexes = indexesByRoute.get(route)
    if (indexes === undefined) indexesByRoute.set(route, [index])
    else indexes.push(index)
    last = route
  }
  const parts: GetPart[] = []
  const { batchOperationsMax } = limits
  for (const [route, indexes] of indexesByRoute) {
    if (indexes.length > batchOperationsMax) limits.hit('batchOperationsMax')
    for (let from = 0; from < indexes.length; from += batchOperationsMax) {
      parts.push({ body: pick(body, indexes.slice(from, from + batchOperationsMax)), route })
    }
  }
  return { parts }
}

/** The rest of a get after its first `count` rows have arrived. */
export function restOf(body: GetBody, count: number): GetBody {
  return pick(body, [...body.keys.keys()].slice(count))
}

/** Narrows a get to the keys at `indexes`. `resultIndexes` keeps each key's position in the caller's original list. */
function pick(body: GetBody, indexes: readonly number[]): GetBody {
  if (indexes.length === body.keys.length) return body
  const { keys, resultIndexes } = body
  return {
    ...body,
    keys: indexes.map((index) => keys[index]!),
    resultIndexes: indexes.map((index) => (resultIndexes === null ? index : resultIndexes[index]!)),
  }
}
