import { isCertifiedForOthers } from '../deploy/reachability.js'
import type { PlannedHost } from '../deploy/rows.js'
import type { AppState } from './app-state.js'
import { FULLNESS_TARGET, UTILIZATION_TARGET } from './demand.js'
import type { Membership } from './membership.js'
import { type RunnerViews, reportOn } from './plan.js'
import type { RunnerPorts } from './ports.js'
import { Prober } from './prober.js'
import { preferredForHttp } from './rollout.js'
import type { HostGateway } from './types.js'

const NEARLY_FULL = 0.75

/** How well a host suits a new connection, best first. */
const RANKS = ['local', 'usable', 'halfFull', 'nearlyFull', 'wrongCertificate'] as const
type Rank = (typeof RANKS)[number]

interface HttpRoutesDeps {
  readonly ports: RunnerPorts
  readonly membership: Membership
  readonly apps: ReadonlyMap<string, AppState>
  /** The apps for which this runner has an HTTP port. */
  readonly httpApps: readonly string[]
  runnerViews(app: string): RunnerViews
  /** Called when hosts have become reachable or unreachable. */
  onChange(): void
}

/** A host that has been offered for connections. */
interface UsedHost {
  readonly state: AppState
  readonly host: PlannedHost
  readonly lost: AbortController
}

/**
 * Decides which hosts get a runner's HTTP connections, when those connections must end, and whether a load balancer
 * should use this runner at all (decision 0061).
 */
export class HttpRoutes {
  readonly prober: Prober
  readonly #deps: HttpRoutesDeps
  readonly #used = new Map<string, UsedHost>()
  /** Counts the connections of each app, which its best hosts get in turn. */
  readonly #turns = new Map<string, number>()

  constructor(deps: HttpRoutesDeps) {
    this.#deps = deps
    this.prober = new Prober({ ...deps.ports, targets: () => this.#probeTargets(), onChange: deps.onChange })
  }

  /**
   * Whether a connection should wait for a host to start. It should not if this runner is cut off, either from the store
   * or from hosts whose runners are alive, and which nobody will therefore replace.
   */
  shouldWait(app: string): boolean {
    const { membership } = this.#deps
    if (membership.isCutOff || this.#usableHosts(app).length > 0) return false
    const ready = this.#readyHosts(app)
    return (
      ready.length === 0 ||
      ready.some(({ runner }) => this.#answersProbes(app, runner) || membership.isLate(app, runner))
    )
  }

  /** Returns the hosts for a new connection, in the order in which to try them. */
  choose(app: string): HostGateway[] {
    const hosts = this.#usableHosts(app)
    const ranks = this.#ranksOf(app, hosts)
    const tiers = RANKS.map((rank) => hosts.filter((_, at) => ranks[at] === rank))
    const turn = this.#turns.get(app) ?? 0
    this.#turns.set(app, turn + 1)
    return tiers.flatMap((tier) => rotate(tier, turn)).map((host) => this.#gatewayOf(app, host))
  }

  /** An app without a host counts as ready, because only a connection wakes it, and no other runner could do better. */
  whyNotReady(app?: string): string | null {
    const { membership, apps } = this.#deps
    const storeProblem = membership.store.whyNotReady()
    if (storeProblem !== null || app === undefined) return storeProblem
    const spec = apps.get(app)?.spec
    if (!spec || spec.release === null) return 'the app is not deployed'
    if (spec.isStopped) return 'the app is stopped'
    const ready = this.#readyHosts(app)
    const reachable = ready.filter((host) => this.#canReach(app, host))
    const isServed = this.#ranksOf(app, reachable).some((rank) => rank !== 'wrongCertificate')
    return ready.length === 0 || isServed ? null : `its hosts are unreachable; see \`holdfast app status ${app}\``
  }

  /** Tells the connections to dead hosts to end. Those to a host that has exited end by themselves, after its last bytes. */
  endLostConnections(): void {
    const { membership } = this.#deps
    for (const [key, { state, host, lost }] of this.#used) {
      const isReplaced = host.runner !== membership.name && state.plan.lostHosts.includes(host.id)
      const isLost = isReplaced || !this.#answersProbes(state.app, host.runner) || membership.isCutOff
      if (isLost || !state.plan.hosts.some(({ id }) => id === host.id)) this.#used.delete(key)
      if (isLost) lost.abort()
    }
  }

  #readyHosts(app: string): PlannedHost[] {
    const hosts = this.#deps.apps.get(app)?.plan.hosts ?? []
    return hosts.filter(({ phase, httpAddress }) => phase === 'ready' && httpAddress !== null)
  }

  #canReach(app: string, { runner }: PlannedHost): boolean {
    return this.#deps.membership.isConfirmed(app, runner) && this.#answersProbes(app, runner)
  }

  #answersProbes(app: string, runner: string): boolean {
    return this.#deps.membership.probeAddressesOf(app, runner).every((address) => this.prober.isReachable(address))
  }

  #usableHosts(app: string): PlannedHost[] {
    const { membership, apps, runnerViews } = this.#deps
    const state = apps.get(app)
    if (!state?.spec || membership.isCutOff) return []
    const hosts = state.plan.hosts.filter((host) => this.#canReach(app, host))
    return preferredForHttp(state.spec, { ...state.plan, hosts }, runnerViews(app))
  }

  /** A host on this machine saves a hop, and fails only with this runner. It is preferred until the app must scale out. */
  #ranksOf(app: string, hosts: readonly PlannedHost[]): Rank[] {
    const runners = this.#deps.membership.runnersOf(app)
    const self = runners[0]!
    const views = this.#deps.runnerViews(app)
    const isBusy = (host: PlannedHost) => (reportOn(host, views)?.load?.utilization ?? 0) > UTILIZATION_TARGET
    // A connection may be a browser or a request. A new host should get the browsers, but not all requests of a busy app.
    const isShortOfCpu = hosts.some(isBusy)
    return hosts.map((host) => {
      const load = reportOn(host, views)?.load
      const fullness = load?.fullness ?? 0
      const isLocal = host.runner === self.name
      if (!isLocal && isCertifiedForOthers(load ?? {}, self, runners)) return 'wrongCertificate'
      if (fullness >= NEARLY_FULL) return 'nearlyFull'
      if (fullness >= FULLNESS_TARGET) return isShortOfCpu ? 'usable' : 'halfFull'
      return isLocal && !isBusy(host) ? 'local' : 'usable'
    })
  }

  #gatewayOf(app: string, host: PlannedHost): HostGateway {
    const key = `${app}/${host.id}`
    const used = this.#used.getOrInsertComputed(key, () => ({
      state: this.#deps.apps.get(app)!,
      host,
      lost: new AbortController(),
    }))
    return { address: host.httpAddress!, proxyKey: host.proxyKey, lost: used.lost.signal }
  }

  /**
   * This machine connects to the hosts of an app if it has an HTTP port for it, or one of its hosts. An unreachable runner
   * stays a target after it has lost its hosts, so that it gets no new ones until it has recovered.
   */
  #probeTargets(): Map<string, string> {
    const { membership, apps, httpApps } = this.#deps
    const wanted = new Set(this.prober.unreachable)
    for (const [app, { plan }] of apps) {
      const runners = plan.hosts.map(({ runner }) => runner)
      if (!httpApps.includes(app) && !runners.includes(membership.name)) continue
      for (const address of runners.flatMap((runner) => membership.probeAddressesOf(app, runner))) wanted.add(address)
    }
    const targets = new Map<string, string>()
    for (const { name, probeAddress } of membership.confirmedPeers) {
      if (probeAddress !== undefined && wanted.has(probeAddress)) targets.set(probeAddress, name)
    }
    return targets
  }
}

function rotate<T>(items: readonly T[], turn: number): T[] {
  return items.map((_, at) => items[(turn + at) % items.length]!)
}
