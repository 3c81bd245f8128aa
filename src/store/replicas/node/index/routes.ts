import type { Descriptor, NodeInfo } from '../../../../common/base/descriptor.js'
import type { Key, NodeId, RangeId } from '../../../../common/base/ids.js'
import { NO_VERSION } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Reply, ReplyError, RoutesRequest } from '../../../../common/protocol/requests.js'
import type { Route } from '../../../../common/protocol/routes.js'
import { isSoleVoter } from '../../base/configuration.js'
import { errorReply, failure } from '../../base/replies.js'
import type { Replica } from '../../replica/replica.js'
import type { MetaIndex } from './meta-index.js'
import type { ReplicaMap } from './replica-map.js'

/**
 * Builds routing hints for clients, from local replicas first and then from the meta index. A stale hint is harmless,
 * because replicas check every request.
 */
export class Routes {
  readonly #replicas: ReplicaMap
  readonly #index: MetaIndex
  readonly #nodes: ReadonlyMap<NodeId, NodeInfo>
  readonly #limits: Limits

  constructor(deps: {
    replicas: ReplicaMap
    index: MetaIndex
    nodes: ReadonlyMap<NodeId, NodeInfo>
    limits: Limits
  }) {
    this.#limits = deps.limits
    this.#replicas = deps.replicas
    this.#index = deps.index
    this.#nodes = deps.nodes
  }

  /** The route to the replica's range, for an error reply. Empty if the replica is uninitialized. */
  of(replica: Replica): readonly Route[] {
    return replica.descriptor.generation === 0 ? [] : [ownRoute(replica)]
  }

  /** The NOT_LEADER error for a request that reached a follower. */
  notLeader(replica: Replica): ReplyError {
    const { leaderNode, range } = replica
    const message =
      leaderNode === null ? `the leader of range ${range} is unknown` : `node ${leaderNode} leads range ${range}`
    return failure('NOT_LEADER', message, { routes: this.of(replica) })
  }

  /** One route per range that contains any of the keys, as many as fit into a reply. */
  forKeys(keys: readonly Key[]): readonly Route[] {
    const found = new Map<RangeId, Route>()
    for (const key of keys) {
      if (this.#limits.exceeds('routesMax', found.size + 1)) break
      const route = this.#forKey(key)
      if (route !== null) found.set(route.descriptor.range, route)
    }
    return [...found.values()]
  }

  #forKey(key: Key): Route | null {
    const [own] = this.#replicas.overlapping({ start: key, end: `${key}\0` as Key }, 1, this.#isRoutable)
    if (own !== undefined) return ownRoute(own)
    const indexed = this.#index.from(key, 1)[0]
    return indexed === undefined ? null : this.#route(indexed)
  }

  #route(descriptor: Descriptor): Route {
    const replica = this.#replicas.get(descriptor.range)
    // Before it has applied a merge, the local replica lacks some of the range's keys.
    const isCurrent = replica !== undefined && replica.descriptor.generation >= (descriptor.lastMerge?.generation ?? 0)
    return isCurrent && knowsItsRange(replica) ? ownRoute(replica) : { descriptor, leader: replica?.leaderNode ?? null }
  }

  /** A replica that a merge has left behind would hide the range that has its keys now. */
  readonly #isRoutable = (replica: Replica): boolean =>
    knowsItsRange(replica) && !replica.isRetired && !this.#index.isAbsorbed(replica.descriptor)

  /** Answers a client's request for a page of routes. With a limit of 0, the reply lists only the nodes. */
  reply(request: RoutesRequest): Reply {
    const reply = { kind: 'routes', id: request.id, version: NO_VERSION, nodes: [...this.#nodes.values()] } as const
    if (request.limit === 0) return { ...reply, routes: [] }
    const limit = this.#limits.exceeds('routesMax', request.limit) ? this.#limits.routesMax : request.limit
    const routes = new Map<RangeId, Route>()
    const indexed = this.#index.from(request.from, limit)
    for (const descriptor of indexed) routes.set(descriptor.range, this.#route(descriptor))
    // Add local replicas, because the index may not show a recent split yet. Ranges after a full page are not needed.
    const page = { start: request.from, end: indexed[limit - 1]?.span.end ?? null }
    for (const replica of this.#replicas.overlapping(page, limit, this.#isRoutable))
      routes.set(replica.range, ownRoute(replica))
    // The last range is unbounded, so an empty result means that this node lacks the information. The client then asks
    // another node.
    if (routes.size === 0)
      return errorReply(request.id, failure('UNAVAILABLE', 'this node has no replica and knows no range'))
    return { ...reply, routes: [...routes.values()].sort(byStart).slice(0, limit) }
  }
}

/**
 * Whether the replica's descriptor is good enough for routing. A replica without applied state (it awaits a snapshot or
 * a repair) may have a stale or empty span. A sole voter counts anyway, because no other replica could tell the client
 * why the range is unavailable.
 */
function knowsItsRange(replica: Replica): boolean {
  return replica.hasState || isSoleVoter(replica)
}

function ownRoute({ descriptor, leaderNode }: Replica): Route {
  return { descriptor, leader: leaderNode }
}

function byStart(a: Route, b: Route): number {
  const [x, y] = [a.descriptor.span.start, b.descriptor.span.start]
  return x < y ? -1 : x > y ? 1 : 0
}
