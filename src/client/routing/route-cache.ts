import type { Descriptor, Span } from '../../common/base/descriptor.js'
import type { Key, NodeId } from '../../common/base/ids.js'
import { compareEnds, intersection } from '../../common/base/span.js'
import type { Route } from '../../common/protocol/routes.js'
import { isNewer, RangeMap } from '../../common/range/range-map.js'

/** A route in the client's cache. `leader` may be more recent than the descriptor. */
export interface CachedRoute {
  readonly descriptor: Descriptor
  /** The part of the descriptor's span that no newer route covers. */
  readonly span: Span
  leader: NodeId | null
  /** When the range's leader last executed a request of this client, in monotonic milliseconds. */
  answeredAtMs?: number
}

/**
 * The client's cache of routes, each of which is a range's descriptor and presumed leader. Cached spans never overlap,
 * but there may be gaps. A route may be outdated until a node rejects a request and reports a newer one.
 */
export class RouteCache {
  readonly #routes = new RangeMap<CachedRoute>(({ descriptor: { range, generation, epoch }, span }) => ({
    range,
    span,
    generation,
    epoch,
  }))

  /** The route whose span contains `key`. */
  find(key: Key): CachedRoute | null {
    return this.#routes.find(key)
  }

  /** The route that contains the last keys below `end`. */
  findBelow(end: Key | null): CachedRoute | null {
    const last = this.#routes.overlapping({ start: keyBelow(end), end }).at(-1)
    return last !== undefined && compareEnds(last.span.end, end) >= 0 ? last : null
  }

  /** Cuts a span at the boundaries of the cached routes. The pieces are in no particular order. */
  divide(span: Span): Span[] {
    return [
      ...this.#routes.overlapping(span).map((route) => intersection(span, route.span)!),
      ...this.#routes.gaps(span),
    ]
  }

  /** The first key of a span that has no cached route. */
  firstUnknown(span: Span): Key | null {
    return this.#routes.gaps(span)[0]?.start ?? null
  }

  /**
   * Caches the routes that node `from` reported (null if the source is unknown). A route fills gaps and replaces older
   * routes, but never newer ones. Even an outdated route is useful, because its nodes will report the current one.
   * Without it, a client that knows one side of a split would have no route for the other side until the reporting node
   * catches up.
   */
  learn(routes: readonly Route[], from: NodeId | null): void {
    for (const { descriptor, leader } of routes) {
      const { span } = descriptor
      for (const known of this.#routes.overlapping(span)) {
        if (isSame(known.descriptor, descriptor)) updateLeader(known, leader, from)
        else if (!isNewer(known.descriptor, descriptor)) this.#routes.remove(known)
      }
      for (const gap of this.#routes.gaps(span)) this.#routes.insert({ descriptor, span: gap, leader })
    }
  }

  /** Whether the route is still in the cache. */
  has(route: CachedRoute): boolean {
    return this.#routes.find(route.span.start) === route
  }

  forget(route: CachedRoute): void {
    this.#routes.remove(route)
  }
}

/**
 * Returns a key just below `end`, to look up the range in which a reverse scan starts. Most keys have no exact
 * predecessor (below "b" are "a\xff", "a\xff\xff" and so on), so the result is only close enough that a range boundary
 * between the two is very unlikely.
 */
export function keyBelow(end: Key | null): Key {
  if (end === null) return '\xff\xff\xff\xff' as Key
  const last = end.charCodeAt(end.length - 1)
  const head = end.slice(0, -1)
  return (last === 0 ? head : `${head}${String.fromCharCode(last - 1)}\xff\xff\xff\xff\xff\xff\xff\xff`) as Key
}

/** Whether a request is the same for both routes. */
export function isSameRoute(a: CachedRoute, b: CachedRoute): boolean {
  return isSame(a.descriptor, b.descriptor) && a.span.start === b.span.start && a.span.end === b.span.end
}

function isSame(a: Descriptor, b: Descriptor): boolean {
  return a.range === b.range && a.generation === b.generation && a.epoch === b.epoch
}

/**
 * Applies a leader hint from node `from`. A report of "no leader" proves only that `from` is not the leader, so it
 * clears the cached leader only if that is `from`.
 */
function updateLeader(known: CachedRoute, leader: NodeId | null, from: NodeId | null): void {
  if (leader !== null) known.leader = leader
  else if (known.leader === from) known.leader = null
}
