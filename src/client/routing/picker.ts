import type { Call } from '../calls/call.js'
import type { NodeLink } from './link.js'
import type { LinkPool } from './link-pool.js'
import type { CachedRoute } from './route-cache.js'

// Chooses which of a range's nodes gets a request. A link is the client's connection to one node. It is "usable" if the
// node is responsive, the link is not waiting to reconnect, and it has room for another request.

/**
 * Chooses the node for a call's next attempt: the leader if it is known and usable, otherwise the voters round-robin,
 * preferring usable ones that did not just reject the call. Returns null if the call must back off.
 */
export function pickLink(call: Call, route: CachedRoute, links: LinkPool, nowMs: number): NodeLink | null {
  const leader = route.leader === null ? undefined : links.forNode(route.leader)
  if (leader !== undefined && leader !== call.avoidedLink && leader.isUsable(nowMs)) return leader
  const voters = rotatedVoters(call, route, links)
  return (
    voters.find((link) => link !== call.avoidedLink && link.isUsable(nowMs)) ??
    voters.find((link) => link.isUsable(nowMs)) ??
    // As a last resort, try a node that has stopped responding but whose connection has not failed.
    voters.find((link) => link.hasCapacity && (link.state === 'open' || link.state === 'connecting')) ??
    null
  )
}

function rotatedVoters(call: Call, route: CachedRoute, links: LinkPool): NodeLink[] {
  const voters = route.descriptor.replicas.filter((replica) => replica.role !== 'learner')
  const found: NodeLink[] = []
  for (let offset = 0; offset < voters.length; offset++) {
    const link = links.forNode(voters[(call.retries + offset) % voters.length]!.node)
    if (link !== undefined) found.push(link)
  }
  return found
}

/**
 * Chooses the node for a read that any replica may answer. Each client prefers one replica per range, which spreads the
 * load and keeps the client's keys in that node's cache. Retries go to the other replicas round-robin.
 */
export function pickReplica(call: Call, route: CachedRoute, links: LinkPool, nowMs: number): NodeLink | null {
  const weak = 'weak' in call.body ? call.body.weak : undefined
  if (weak?.kind === 'follower' && weak.prefersLeader) return pickLink(call, route, links, nowMs)
  const { range, replicas } = route.descriptor
  const usable: NodeLink[] = []
  for (let offset = 0; offset < replicas.length; offset++) {
    const link = links.forNode(replicas[(links.preference + range + call.retries + offset) % replicas.length]!.node)
    if (link?.isUsable(nowMs)) usable.push(link)
  }
  return usable.find((link) => link !== call.avoidedLink) ?? usable[0] ?? pickLink(call, route, links, nowMs)
}
