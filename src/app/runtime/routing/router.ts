import { formatArgument } from '../../../common/base/arguments.js'
import { messageOf } from '../../model/entity/calls/outcome.js'
import type { EntityDefinition } from '../../model/entity/definition.js'
import { type HeartbeatRow, hash, shardNumber } from '../../model/entity/rows.js'
import {
  type Failure,
  failure,
  type HostRequest,
  type Respond,
  unavailable,
  type WorkerRequest,
} from '../base/messages.js'
import type { QueuedSince, RunningAttempt } from '../base/operations.js'
import type { AppPorts } from '../base/ports.js'
import { Directory } from './directory.js'
import { HostLink } from './link.js'
import { Pinger, type SilenceReport } from './pinger.js'
import { describeMismatch, speaksOurProtocol } from './protocol-version.js'
import { HostWaiters, Waker } from './waker.js'

const NOT_FORWARDED = 'callers connect to hosts directly, so a tunnel or load balancer to the nodes is not enough'

/**
 * The part of this process that executes tasks. `owner` identifies who sends a request: this host's own dispatcher of
 * tasks, or the connection from another host.
 */
export interface LocalWorker {
  readonly name: string
  readonly taskStats: HeartbeatRow['tasks']
  serve(owner: object, request: WorkerRequest, respond: Respond): void
  /** Frees the slots that were granted to an owner whose connection has closed. */
  forget(owner: object): void
}

/** The host in this process. */
export interface LocalHost {
  readonly name: string
  readonly definitions: ReadonlyMap<string, EntityDefinition>
  readonly worker: LocalWorker
  serve(request: HostRequest, shard: number, respond: Respond): void
  /**
   * Serves a request that the shard's next owner has forwarded while the shard is moving to it. If this host has
   * already released the shard, the request fails, and the shard is not claimed again.
   */
  serveOwned(request: HostRequest, respond: Respond): void
  release(type: string, shard: number, done: () => void): void
  queuedSince(): QueuedSince[]
  longestRunning(): RunningAttempt[]
  /** Called when the assignment of shards to hosts may have changed. */
  onPlacementChanged(): void
}

/** Routing information for the shards of one entity type. The arrays are indexed by shard number. */
interface Placement {
  readonly shards: number
  /** The highest definition version that has claimed each shard, as far as this process knows. */
  readonly claimedVersions: number[]
  /** Caches the highest definition version among the live hosts. */
  liveVersion: number | null
  /** A cache of `hostOf`. */
  hosts: (HostLink | LocalHost | null)[]
}

/**
 * Routes each request to the host that should own its shard: the first reachable host in rendezvous hash order (Thaler
 * and Ravishankar 1998). A host is either this process (`LocalHost`) or a connection to another (`HostLink`).
 *
 * A host forwards a request only to a host ranked above itself, so requests never loop, even if hosts disagree about
 * who is alive.
 *
 * During an upgrade, a shard that code with a higher `schemaVersion` has claimed is not routed to older code.
 */
export class Router {
  readonly directory: Directory
  readonly #ports: AppPorts
  readonly #links = new Map<string, HostLink>()
  readonly #pinger = new Pinger(this.#links)
  readonly #placements = new Map<string, Placement>()
  readonly #waker: Waker
  readonly #hostWaiters: HostWaiters
  #local: LocalHost | null = null
  #isDraining = false
  #isClosed = false

  constructor(ports: AppPorts, app: string) {
    this.#ports = ports
    this.directory = new Directory(ports, app, () => this.#updateLinks())
    this.#waker = new Waker(ports, app)
    this.#hostWaiters = new HostWaiters(ports, this.directory)
  }

  /** Sets the host in this process. Pass null if there is none, or if it is stopping. */
  setLocal(local: LocalHost | null): void {
    this.#local = local
    this.#invalidatePlacement()
  }

  /** Ranks the local host below all hosts that are not draining, so that its shards move to them. */
  drain(): void {
    this.#isDraining = true
    this.#invalidatePlacement()
  }

  /** Makes one attempt. `respond` is called once, possibly synchronously. Returns false if no host is available. */
  send(request: HostRequest, respond: Respond): boolean {
    const { type, id } = request
    const placement = this.#placementOf(type)
    const shard = shardNumber(id, placement?.shards ?? 1)
    const host = this.#hostFor(request, shard)
    if (host === null) void this.#onNoHost(type, shard).then(respond)
    else if (!(host instanceof HostLink)) host.serve(request, shard, respond)
    else {
      host.send(request, this.minVersionOf(type, shard), (reply) => {
        if (reply.type === 'failure' && reply.schemaVersion !== undefined)
          this.raiseMinVersion(type, shard, reply.schemaVersion)
        respond(reply)
      })
    }
    return host !== null
  }

  /** Indexes need no shard. Any host reads a page itself, and lists are spread over all hosts, however few the shards. */
  #hostFor(request: HostRequest, shard: number): HostLink | LocalHost | null {
    const { type, id } = request
    if (request.op === 'index' && this.#local?.definitions.has(type)) return this.#local
    if (request.op === 'watch' && request.isList) return this.ranking(type, shard, id).find(isReachable) ?? null
    return this.hostOf(type, shard)
  }

  /** Serves or forwards a request from another process, which knows that the shard needs at least `schemaVersion`. */
  receive(request: HostRequest, schemaVersion: number, respond: Respond): void {
    const { type, id } = request
    const definition = this.#local?.definitions.get(type)
    if (definition === undefined) return respond(unavailable('the host is starting or stopping'))
    const shard = shardNumber(id, definition.shards)
    this.raiseMinVersion(type, shard, schemaVersion)
    const minVersion = this.minVersionOf(type, shard)
    if (minVersion <= definition.schemaVersion) this.send(request, respond)
    else respond({ ...unavailable(`the host runs an older version of ${type}`), schemaVersion: minVersion })
  }

  /** Returns the best reachable host for a shard, or null if there is none. */
  hostOf(type: string, shard: number): HostLink | LocalHost | null {
    const hosts = this.#placementOf(type)?.hosts
    if (hosts === undefined) return null
    hosts[shard] ??= this.ranking(type, shard).find(isReachable) ?? null
    return hosts[shard]
  }

  /** Returns the live hosts that can serve a shard, best first, including unreachable ones. `key` decides their order. */
  ranking(type: string, shard: number, key = String(shard)): (HostLink | LocalHost)[] {
    const minVersion = this.minVersionOf(type, shard)
    const hosts: [string, HostLink | LocalHost][] = [...this.#links].filter(([name]) => {
      return this.directory.hosts
        .get(name)
        ?.entityTypes.some((hosted) => hosted.type === type && hosted.schemaVersion >= minVersion)
    })
    const local = this.#local
    if (local !== null && (local.definitions.get(type)?.schemaVersion ?? 0) >= minVersion)
      hosts.push([local.name, local])
    const weight = (name: string) => hash(`${name}/${type}/${key}`)
    // Draining hosts come last. Within a tier the highest weight wins, and names break ties.
    const tier = (host: HostLink | LocalHost) => Number(host instanceof HostLink ? host.isDraining : this.#isDraining)
    hosts.sort(([a, hostA], [b, hostB]) => tier(hostA) - tier(hostB) || weight(b) - weight(a) || (a < b ? -1 : 1))
    return hosts.map(([, host]) => host)
  }

  /** Returns the link to the named host, or null if that host is not accepting requests. */
  responsiveLink(name: string): HostLink | null {
    const link = this.#links.get(name)
    return link?.isResponsive ? link : null
  }

  /** Whether the named remote worker may still be running its tasks, even if it is not responding. */
  mayBeWorking(name: string): boolean {
    return this.#links.get(name)?.mayBeAlive(this.directory.workers.get(name)?.livenessTimeoutMs ?? 0) ?? false
  }

  /**
   * Returns the lowest definition version that may own a shard. A shard stays with the newest version that has claimed
   * it for as long as such a host is alive. After that, older hosts take it back and serve the entities that they can.
   */
  minVersionOf(type: string, shard: number): number {
    const placement = this.#placements.get(type)
    if (placement === undefined) return 1
    placement.liveVersion ??= [...this.directory.hosts.values()]
      .flatMap(({ entityTypes }) => entityTypes.filter((hosted) => hosted.type === type))
      .reduce((highest, { schemaVersion }) => Math.max(highest, schemaVersion), 1)
    return Math.min(placement.claimedVersions[shard] ?? 1, placement.liveVersion)
  }

  /** Records that a host with this definition version has claimed the shard. */
  raiseMinVersion(type: string, shard: number, schemaVersion: number): void {
    const placement = this.#placementOf(type)
    if (placement === undefined || !(schemaVersion > (placement.claimedVersions[shard] ?? 1))) return
    placement.claimedVersions[shard] = schemaVersion
    placement.hosts[shard] = null
  }

  /**
   * Called when a host connects. If it is unknown, refresh now instead of disagreeing with it until the next heartbeat.
   */
  onHostSeen(name: string): void {
    if (!this.#links.has(name)) this.directory.refresh().catch(() => {})
  }

  /** Pings hosts, and returns the reports to send to all connected processes. */
  tick(): SilenceReport[] {
    return this.#pinger.tick()
  }

  close(): void {
    this.#isClosed = true
    this.#updateLinks()
  }

  #placementOf(type: string): Placement | undefined {
    const known = this.#placements.get(type)
    if (known !== undefined) return known
    const shards = this.directory.entityTypes.get(type)?.shards
    if (shards === undefined) return undefined
    this.#placements.set(type, { shards, claimedVersions: [], liveVersion: null, hosts: [] })
    return this.#placements.get(type)
  }

  #updateLinks(): void {
    const { self, workers } = this.directory
    // A host also stays connected to workers whose heartbeats have expired, because they may still be running its
    // tasks.
    const hosts = new Map([...this.directory.hosts, ...(self === null ? [] : workers)])
    for (const [name, link] of this.#links) {
      if (hosts.has(name) && !this.#isClosed) continue
      this.#links.delete(name)
      link.close()
    }
    const events = {
      onChange: () => this.#invalidatePlacement(),
      onSilenceReported: (host: string, ticks: number) => this.#pinger.onReport([host, ticks]),
      onRegistryChanged: () => void this.directory.refresh().catch(() => {}),
    }
    for (const [to, host] of hosts) {
      if (this.#links.has(to) || to === self || this.#isClosed || !speaksOurProtocol(host)) continue
      const link = new HostLink(this.#ports, { address: host.address, to, from: self }, events)
      this.#links.set(to, link)
    }
    this.#pinger.onHostsChanged(self, this.directory.hosts.size)
    this.#invalidatePlacement()
  }

  #invalidatePlacement(): void {
    for (const [type, placement] of this.#placements) {
      // A consumer that was deleted can return with another number of partitions.
      const { shards = placement.shards } = this.directory.entityTypes.get(type) ?? {}
      if (shards !== placement.shards) this.#placements.delete(type)
      placement.hosts = []
      placement.liveVersion = null
    }
    this.#local?.onPlacementChanged()
    this.#hostWaiters.release()
  }

  /** Wakes a deployed app, and delays the failure briefly, so that the retry comes just when a host has appeared. */
  async #onNoHost(type: string, shard: number): Promise<Failure> {
    const { app, entityTypes } = this.directory
    const mayWake = entityTypes.has(type) && !this.#isClosed
    const [explained, isDeployed] = await Promise.all([this.#explainNoHost(type, shard), mayWake && this.#waker.wake()])
    if (!isDeployed) return explained
    if (this.hostOf(type, shard) === null && !this.#isClosed) await this.#hostWaiters.wait()
    const hosted = [...this.directory.hosts.values()].flatMap((host) => host.entityTypes)
    // This stays retryable, because a host of a newer release that has the type may be starting.
    const advice =
      hosted.length > 0 && !hosted.some((each) => each.type === type)
        ? `the running release of ${app} does not export it; deploy one that does, or run \`holdfast rollback ${app}\``
        : `to see why, run \`holdfast app status ${app}\``
    return this.#noHostReached(type, shard, advice)
  }

  /** Refreshes the directory, and builds an error that explains why no host can serve the shard. */
  async #explainNoHost(type: string, shard: number): Promise<Failure> {
    try {
      await this.directory.refresh()
    } catch (error) {
      return unavailable(`the list of hosts can't be read: ${messageOf(error)}`)
    }
    const { app, entityTypes } = this.directory
    const advice = `start a process that lists it in createApp(db, { name: '${app}', … })`
    if (!entityTypes.has(type)) {
      const others = [...entityTypes]
        .filter(([, { category }]) => category !== 'scheduler' && category !== 'limiter')
        .map(([name]) => name)
      const known = others.length === 0 ? 'nor any other type' : `only ${others.join(', ')}`
      const message = `no host of the app ${app} has ever run ${formatArgument(type)}, ${known}; ${advice}, or deploy a file that exports it`
      return failure({ code: 'NOT_FOUND', message })
    }
    return this.#noHostReached(type, shard, advice)
  }

  #noHostReached(type: string, shard: number, advice: string): Failure {
    // This is retried too, so a call can outlast the replacement of the hosts.
    const incompatible = [...this.directory.hosts].find(([, host]) => !speaksOurProtocol(host))
    if (incompatible !== undefined) return unavailable(describeMismatch(...incompatible))
    const schemaVersion = this.minVersionOf(type, shard)
    const problems = this.ranking(type, shard).flatMap((host) =>
      host instanceof HostLink && host.state === 'down' ? ` (${host.downReason})` : [],
    )
    const hint = problems.length === 0 ? '' : `${NOT_FORWARDED}. If the hosts are down: `
    const what = schemaVersion > 1 ? `${type} with version ${schemaVersion} or higher` : type
    return unavailable(`no host that can be reached runs ${what}${problems.slice(0, 3).join('')}; ${hint}${advice}`)
  }
}

function isReachable(host: HostLink | LocalHost): boolean {
  return !(host instanceof HostLink) || host.state !== 'down'
}
