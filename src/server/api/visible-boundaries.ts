import type { Permissions } from '../../common/access/permissions.js'
import type { Span } from '../../common/base/descriptor.js'
import { type Key, META_RANGE } from '../../common/base/ids.js'
import { META_SPAN } from '../../common/base/keyspace.js'
import { isBefore, isValid, mergeSpans } from '../../common/base/span.js'
import type { Reply, ReplyError } from '../../common/protocol/requests.js'
import type { Route } from '../../common/protocol/routes.js'
import { ONE_PART_PER_RANGE } from '../../store/kv/transactions/two-phase.js'

/** Sorts after the keys of every key space, and so lies in the last range. */
const AFTER_ALL_KEYS = '\xff\xff\xff\xff' as Key
const ALL_KEYS: Span = { start: '' as Key, end: null }

const byPermissions = new WeakMap<Permissions, VisibleBoundaries>()

/**
 * The range boundaries as one user sees them. A boundary is the beginning of somebody's key, so without `monitor` it is
 * shown only if the user may use the keys on both of its sides. Any other boundary moves down to where the user's keys
 * last ended, and ranges that become empty are left out.
 *
 * Every usable key thus keeps its range, and the routes still cover all keys without overlaps. So clients need not know
 * about this, and a request for a forbidden key still reaches a node that refuses it.
 *
 * Boundaries reach a user only in the replies that `cut` handles. Scans, watches and their cursors have only keys of the
 * requested span, errors name no boundaries, and the status and the console's pages about ranges need `monitor`.
 */
export class VisibleBoundaries {
  /** Sorted, and never touching. The first begins with the meta range, whose bounds are the same in every cluster. */
  readonly #spans: readonly Span[]

  static of(permissions: Permissions): VisibleBoundaries {
    return byPermissions.getOrInsertComputed(permissions, () => new VisibleBoundaries(permissions))
  }

  private constructor(permissions: Permissions) {
    this.#spans = permissions.has('monitor') ? [ALL_KEYS] : mergeSpans([META_SPAN, ...permissions.usableSpans])
  }

  /**
   * Returns the key that decides which range the user takes for that of `key`. Requests that may name any key must use
   * it instead, or a binary search with them would find the hidden boundaries.
   */
  routingKeyOf(key: Key): Key {
    const start = this.#spans.find(({ end }) => isBefore(key, end))?.start ?? AFTER_ALL_KEYS
    return key > start ? key : start
  }

  cut(reply: Reply): Reply {
    if (reply.kind === 'routes') return { ...reply, routes: this.#cutRoutes(reply.routes) }
    if (reply.kind === 'error') return { ...reply, error: this.#cutError(reply.error) }
    if (reply.kind !== 'changed' || reply.merged === undefined) return reply
    return { ...reply, merged: { ...reply.merged, rangeStart: this.#cutBoundary(reply.merged.rangeStart) } }
  }

  #cutError(error: ReplyError): ReplyError {
    const routes = this.#cutRoutes(error.routes)
    const hasMetOtherPart = routes.length > 0 && (error.code === 'CONFLICT' || error.message === ONE_PART_PER_RANGE)
    if (!hasMetOtherPart) return { ...error, routes }
    // After its user has gained permissions, a client can know one range as two pieces, and send each a part of its
    // transaction. It keeps its pieces when it is told the same descriptor, but another range's replaces them. So each
    // route follows a copy under another id, which it replaces in turn.
    const renamed = (route: Route): Route => ({ ...route, descriptor: { ...route.descriptor, range: META_RANGE } })
    return { ...error, code: 'CONFLICT', routes: routes.flatMap((route) => [renamed(route), route]) }
  }

  #cutRoutes(routes: readonly Route[]): Route[] {
    return routes.flatMap(({ descriptor, leader }) => {
      const { start, end } = descriptor.span
      const span = { start: this.#cutBoundary(start), end: end === null ? null : this.#cutBoundary(end) }
      return isValid(span) ? [{ descriptor: { ...descriptor, span }, leader }] : []
    })
  }

  #cutBoundary(boundary: Key): Key {
    const end = this.#spans.findLast(({ start }) => start < boundary)?.end ?? null
    return end !== null && end < boundary ? end : boundary
  }
}
