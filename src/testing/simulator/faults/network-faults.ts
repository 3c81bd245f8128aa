import { assertNever } from '../../../common/base/assert.js'
import type { Fault, FaultAction, FaultTarget, PartitionShape } from '../plans/fault-plan.js'
import type { SimEndpoint } from '../world/network.js'
import type { EndFault, FaultContext } from './context.js'

export type NetworkFault = Fault & { kind: 'partition' | 'links' | 'link' | 'clog' | 'connections' | 'slow reader' }

type Link = readonly [from: SimEndpoint, to: SimEndpoint]
type Partition = FaultAction & { kind: 'partition' }

/** Injects the network faults of a plan. */
export class NetworkFaults {
  readonly #context: FaultContext

  constructor(context: FaultContext) {
    this.#context = context
  }

  inject(fault: NetworkFault): EndFault {
    switch (fault.kind) {
      case 'partition':
        return this.#partition(fault)
      case 'links':
        return this.#setLinks(fault)
      case 'link':
        return this.#setLink(fault)
      case 'clog':
        return this.#clog(fault)
      case 'connections':
        return this.#connections(fault)
      case 'slow reader':
        return this.#slowDown(fault)
      default:
        return assertNever(fault)
    }
  }

  /**
   * Returns false if the fault affects only links of nodes that are down, so that it has no effect until they start.
   */
  hasEffect(fault: Fault): boolean {
    switch (fault.kind) {
      case 'partition':
        return this.#partitionLinks(fault).some((link) => this.#areRunning(link))
      case 'link':
        return this.#areRunning(this.#targetLink(fault))
      case 'clog':
        return this.#cloggedLinks(fault).some((link) => this.#areRunning(link))
      case 'slow reader':
        return this.#areRunning(this.#readers(fault))
      default:
        return true
    }
  }

  /** Whether all of these endpoints are running. Clients always are. */
  #areRunning(endpoints: readonly SimEndpoint[]): boolean {
    return this.#context.cluster.nodes.every(({ endpoint, isUp }) => isUp || !endpoints.includes(endpoint))
  }

  heal(): void {
    const { cluster, plan } = this.#context
    cluster.network.healAll()
    cluster.network.quality = plan.quality
  }

  #partition(fault: Partition & Fault): EndFault {
    const { network, scheduler } = this.#context.cluster
    const links = this.#partitionLinks(fault)
    if (links.length === 0) return null
    let isBlocked = false
    let isOver = false
    const toggle = (): void => {
      isBlocked = !isBlocked
      for (const [from, to] of links) {
        if (isBlocked) network.block(from, to)
        else network.unblock(from, to)
      }
    }
    const flap = (everyMs: number): void => {
      if (isOver) return
      toggle()
      scheduler.schedule(everyMs, () => flap(everyMs))
    }
    if (fault.flapMs === undefined) toggle()
    else flap(fault.flapMs)
    return () => {
      isOver = true
      if (isBlocked) toggle()
    }
  }

  #partitionLinks({ shape, targets }: Partition): readonly Link[] {
    const ids = this.#context.resolve(targets)
    const { nodes } = this.#context.cluster
    switch (shape) {
      case 'halves':
        return linksBetween(nodes.filter(({ id }) => ids.includes(id)).map(endpointOf), this.#others(ids))
      case 'ring':
        return this.#ring()
      case 'bridge':
        return this.#bridge(ids[0]!)
      default:
        return ids.flatMap((id) => this.#linksAround(shape, id))
    }
  }

  #others(ids: readonly number[]): SimEndpoint[] {
    return this.#context.cluster.nodes.filter(({ id }) => !ids.includes(id)).map(endpointOf)
  }

  /** Each node can only communicate with its two neighbours. */
  #ring(): readonly Link[] {
    const endpoints = this.#context.cluster.nodes.map(endpointOf)
    return endpoints.flatMap((endpoint, index) => {
      const neighbours = [endpoints.at(index - 1), endpoints[(index + 1) % endpoints.length]]
      return endpoints
        .filter((other) => other !== endpoint && !neighbours.includes(other))
        .map((other) => [endpoint, other] as const)
    })
  }

  /** The other nodes are split into two halves, and only this node can communicate with both. */
  #bridge(id: number): readonly Link[] {
    const others = this.#others([id])
    const half = others.length >> 1
    return linksBetween(others.slice(0, half), others.slice(half))
  }

  #linksAround(shape: Exclude<PartitionShape, 'halves' | 'ring' | 'bridge'>, id: number): readonly Link[] {
    const { nodes, clientEndpoints } = this.#context.cluster
    const own = this.#context.cluster.node(id).endpoint
    const others = this.#others([id])
    switch (shape) {
      case 'isolate':
        return linksBetween([own], [...others, ...clientEndpoints])
      case 'peers':
        return linksBetween([own], others)
      case 'clients':
        return linksBetween([own], clientEndpoints)
      case 'deaf':
        return others.map((endpoint) => [endpoint, own])
      case 'mute':
        return others.map((endpoint) => [own, endpoint])
      case 'pair':
        return linksBetween([own], [nodes[id % nodes.length]!.endpoint])
    }
  }

  #setLinks({ quality }: FaultAction & { kind: 'links' }): EndFault {
    const { cluster, plan } = this.#context
    const { network } = cluster
    network.quality = quality
    return () => {
      // If a later fault has changed the quality again, that fault restores it.
      if (network.quality === quality) network.quality = plan.quality
    }
  }

  #setLink(fault: FaultAction & { kind: 'link' }): EndFault {
    const [from, to] = this.#targetLink(fault)
    return this.#context.cluster.network.setLink(from, to, fault.quality)
  }

  #targetLink({ target, direction }: FaultAction & { kind: 'link' }): Link {
    const { cluster } = this.#context
    const id = this.#resolveOne(target)
    const [own, next] = [cluster.node(id).endpoint, cluster.nodes[id % cluster.nodes.length]!.endpoint]
    return direction === 'out' ? [own, next] : [next, own]
  }

  #clog(fault: FaultAction & { kind: 'clog' }): EndFault {
    const { network } = this.#context.cluster
    const links = this.#cloggedLinks(fault)
    for (const [from, to] of links) network.clog(from, to)
    return () => {
      for (const [from, to] of links) network.unclog(from, to)
    }
  }

  #cloggedLinks({ target, direction }: FaultAction & { kind: 'clog' }): readonly Link[] {
    const { cluster } = this.#context
    const id = this.#resolveOne(target)
    const own = cluster.node(id).endpoint
    const others = [...this.#others([id]), ...cluster.clientEndpoints]
    return others.map((endpoint) => (direction === 'out' ? [own, endpoint] : [endpoint, own]))
  }

  #connections({ target, how }: FaultAction & { kind: 'connections' }): EndFault {
    const { cluster } = this.#context
    const id = this.#resolveOne(target)
    if (!cluster.node(id).isServing) return null
    if (how === 'reset') cluster.resetConnections(id)
    else cluster.halfOpenConnections(id)
    return () => {}
  }

  #slowDown(fault: FaultAction & { kind: 'slow reader' }): EndFault {
    const { network } = this.#context.cluster
    const undos = this.#readers(fault).map((endpoint) => network.slowDown(endpoint, fault.everyMs))
    return () => {
      for (const undo of undos) undo()
    }
  }

  #readers({ target }: FaultAction & { kind: 'slow reader' }): readonly SimEndpoint[] {
    const { cluster } = this.#context
    return target === 'clients' ? cluster.clientEndpoints : [cluster.node(this.#resolveOne(target)).endpoint]
  }

  #resolveOne(target: FaultTarget): number {
    return this.#context.resolve([target])[0]!
  }
}

function endpointOf({ endpoint }: { readonly endpoint: SimEndpoint }): SimEndpoint {
  return endpoint
}

/** Returns the links in both directions between every endpoint of `some` and every endpoint of `others`. */
function linksBetween(some: readonly SimEndpoint[], others: readonly SimEndpoint[]): readonly Link[] {
  return some.flatMap((a) =>
    others.flatMap((b): Link[] => [
      [a, b],
      [b, a],
    ]),
  )
}
