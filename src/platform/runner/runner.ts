import { coalesced, every, expectName, isName, messageOf, type RowKey, Waker } from '../../app/for-runners.js'
import { onAbort } from '../../common/base/abort.js'
import { deployKeys, parseStateKey } from '../../common/base/app-keys.js'
import { isNewerLibrary, OLDEST_HOSTED } from '../../common/base/library.js'
import { cannotReach } from '../deploy/reachability.js'
import { isRunning, type Plan, reservedMb } from '../deploy/rows.js'
import { AppState } from './app-state.js'
import { HostingCheck } from './hosting-check.js'
import { HttpRoutes } from './http-routes.js'
import { Membership } from './membership.js'
import type { RunnerViews } from './plan.js'
import type { RunnerPorts } from './ports.js'
import { Scaler, type ScalerServices } from './scaler.js'
import { Supervisor } from './supervisor.js'
import type { AppDemand, HostGateway, Runner, RunnerOptions } from './types.js'

const TICK_MS = 1_000
const WARNING_INTERVAL_MS = 30_000
/** How long a closing runner waits for other runners to replace its hosts, before it stops them anyway. */
const HANDOVER_MS = 10_000
/** How long a closing runner waits for each of its last steps. */
const LEAVE_MS = 2_000

/**
 * Starts a runner on the given ports, and resolves once it is registered.
 *
 * @throws HoldfastError if the store cannot be reached, or does not let this user run the apps.
 */
export async function startRunner(ports: RunnerPorts, options: RunnerOptions): Promise<Runner> {
  for (const app of options.apps ?? []) expectName('an app of the runner', app)
  const runner = new RunnerImpl(ports, options)
  await runner.start(options.apps?.flatMap(stateRangesOf) ?? [{ prefix: deployKeys.state() }])
  return runner
}

type StateRange = { readonly prefix: RowKey } | { readonly start: RowKey; readonly end: RowKey }

function stateRangesOf(app: string): StateRange[] {
  const rows = [deployKeys.home(app), deployKeys.plan(app), deployKeys.spec(app), deployKeys.wake(app)]
  return rows.map((start) => ({ start, end: [...start, 0] }))
}

/** Follows the rows of all its apps, and passes their changes to the supervisor and to the scalers. */
class RunnerImpl implements Runner, ScalerServices {
  readonly ports: RunnerPorts
  readonly membership: Membership
  readonly #supervisor: Supervisor
  readonly #routes: HttpRoutes
  readonly #hostingCheck: HostingCheck
  readonly #apps = new Map<string, AppState>()
  readonly #scalers = new Map<string, Scaler>()
  readonly #wakers = new Map<string, Waker>()
  /** Called after every change and tick. */
  readonly #waiters = new Set<() => void>()
  readonly #stop = new AbortController()
  #membershipEpoch = 0
  #nextWarningMs = Number.NEGATIVE_INFINITY
  #closed: Promise<void> | null = null

  constructor(ports: RunnerPorts, options: RunnerOptions) {
    const supervisor = new Supervisor(ports, options, (state) => {
      this.#onChange(state)
      // A scaler on another runner learns of the change from the heartbeat.
      if (!this.#scalers.has(state.app)) void this.#heartbeat()
    })
    this.ports = ports
    this.#supervisor = supervisor
    this.#hostingCheck = new HostingCheck(ports, options, this.onError)
    this.membership = new Membership(ports, options, {
      report: () => {
        const unserved = ports.unserved?.() ?? []
        return {
          processes: supervisor.reports,
          isDraining: supervisor.isDraining,
          ...(this.#hostingCheck.isReplaced && { isReplaced: true }),
          unreachable: this.#routes.prober.unreachable,
          idleCores: ports.idleCores?.(),
          ...(unserved.length > 0 && { unserved }),
        }
      },
      plannedRunners: () =>
        new Set([...this.plans().values()].flatMap(({ hosts }) => hosts.map(({ runner }) => runner))),
    })
    this.#routes = new HttpRoutes({
      ports,
      membership: this.membership,
      apps: this.#apps,
      httpApps: options.httpApps ?? [],
      runnerViews: (app) => this.runnerViews(app),
      onChange: () => {
        this.#routes.endLostConnections()
        // This also lets the scalers and the waiting connections know.
        void this.#heartbeat()
      },
    })
  }

  get reservedMemoryMb(): number {
    return reservedMb(this.#supervisor.reports)
  }

  get crashes(): ReadonlyMap<string, number> {
    return this.#supervisor.crashes
  }

  async start(ranges: readonly StateRange[]): Promise<void> {
    const { db, clock } = this.ports
    // A runner that may not read its apps must fail before it registers, or it would be chosen as their scaler.
    for (const range of ranges) for await (const _ of db.scan({ ...range, limit: 1, keysOnly: true })) break
    await this.membership.refresh()
    for (const range of ranges) void this.#follow(range)
    onAbort(
      this.#stop.signal,
      every(clock, TICK_MS, () => this.#tick()),
    )
  }

  demand(): AppDemand[] {
    return [...this.#scalers.values()].map(({ demand }) => demand)
  }

  async httpAddresses(app: string, signal: AbortSignal): Promise<readonly HostGateway[]> {
    const waker = this.#wakers.getOrInsertComputed(app, () => new Waker(this.ports, app))
    const isDecided = () => !this.#routes.shouldWait(app)
    while (!isDecided() && !signal.aborted && !this.#stop.signal.aborted) {
      void waker.wake()
      await this.#waitUntil(isDecided, TICK_MS, signal)
    }
    return this.#routes.choose(app)
  }

  whyNotReady(app?: string): string | null {
    if (this.#supervisor.isDraining) return 'the runner is stopping'
    const state = app === undefined ? undefined : this.#apps.get(app)
    const ownProblem = state?.spec ? this.#hostingCheck.whyNotReady(state) : null
    return ownProblem ?? this.#routes.whyNotReady(app)
  }

  hasHttpPeer(app: string): boolean {
    const [, ...peers] = this.membership.runnersOf(app)
    return peers.some(({ httpApps, isDraining }) => httpApps?.includes(app) && !isDraining)
  }

  close(timeoutMs: number, drained?: Promise<unknown>): Promise<void> {
    this.#closed ??= this.#close(timeoutMs, drained)
    return this.#closed
  }

  plans(): Map<string, Plan> {
    return new Map([...this.#apps].map(([app, { plan }]) => [app, plan]))
  }

  runnerViews(app: string): RunnerViews {
    const starting = [...this.#apps.values()].flatMap((state) =>
      state.plan.hosts.filter(({ phase }) => phase === 'starting').map((host) => ({ ...host, app: state.app })),
    )
    const runners = this.membership.runnersOf(app)
    const views = runners.map((runner) => {
      const { name, memoryMb, isDraining, joinedAt = 0, processes } = runner
      const unreachable = runners.filter((other) => cannotReach(runner, other)).map((other) => other.name)
      const startingHere = starting.filter(
        (host) => host.runner === name && this.membership.alsoRuns(app, name, host.app),
      )
      // The load of a starting host has not been measured yet.
      const idleCores = (runner.idleCores ?? Number.POSITIVE_INFINITY) - startingHere.length
      const unreportedMb = startingHere
        .filter((host) => !processes.some((each) => each.app === host.app && each.id === host.id))
        .reduce((sum, host) => sum + host.memoryMb, 0)
      const freeMb = memoryMb - reservedMb(processes) - unreportedMb
      const own = processes.filter((each) => each.app === app)
      const isLate = this.membership.isLate(app, name)
      const isTooOld = isNewerLibrary(OLDEST_HOSTED.libraryVersion, runner.libraryVersion)
      return [name, { freeMb, idleCores, isDraining, isLate, isTooOld, joinedAt, unreachable, processes: own }] as const
    })
    return new Map(views)
  }

  readonly onError = (error: unknown): void => {
    const { clock, logger } = this.ports
    if (this.#stop.signal.aborted || clock.monotonicMs() < this.#nextWarningMs) return
    this.#nextWarningMs = clock.monotonicMs() + WARNING_INTERVAL_MS
    logger.log('warn', `the runner keeps its hosts, and retries after an error: ${messageOf(error)}`, { error })
  }

  async #follow(range: StateRange): Promise<void> {
    const { signal } = this.#stop
    while (!signal.aborted) {
      try {
        for await (const { changes } of this.ports.db.watch({ ...range, from: { snapshot: true }, signal }))
          for (const change of changes) {
            const app = Array.isArray(change.key) ? parseStateKey(change.key).app : null
            if (!change.deleted && isName(app)) this.#stateOf(app).apply(change)
          }
      } catch (error) {
        this.onError(error)
        await this.#waitUntil(() => signal.aborted, TICK_MS)
      }
    }
  }

  #stateOf(app: string): AppState {
    return this.#apps.getOrInsertComputed(app, () => {
      const state: AppState = new AppState(this.ports.db, app, () => this.#onChange(state))
      return state
    })
  }

  #onChange(state: AppState): void {
    // An app without a spec has self-managed hosts.
    if (this.#stop.signal.aborted || state.spec === null) return
    const { app } = state
    this.#hostingCheck.update(state)
    this.#supervisor.reconcile(state)
    if (!this.membership.isScalerOf(app)) this.#scalers.delete(app)
    else if (!this.#scalers.has(app)) this.#scalers.set(app, new Scaler(this, state))
    void this.#scalers.get(app)?.step()
    this.#notifyWaiters()
  }

  #tick(): void {
    this.#hostingCheck.tick()
    this.#routes.prober.wake()
    // This must not wait for the heartbeat, which a runner that is cut off cannot write.
    this.#routes.endLostConnections()
    if (this.membership.maySkipHeartbeat) this.#tickScalers()
    else void this.#heartbeat()
  }

  readonly #heartbeat = coalesced(() => this.membership.refresh().then(() => this.#tickScalers(), this.onError))

  #tickScalers(): void {
    const { epoch } = this.membership
    if (epoch !== this.#membershipEpoch) for (const state of this.#apps.values()) this.#onChange(state)
    this.#membershipEpoch = epoch
    const nowMs = this.membership.nowMs()
    for (const scaler of this.#scalers.values()) scaler.tick(nowMs)
    this.#notifyWaiters()
  }

  #notifyWaiters(): void {
    for (const check of this.#waiters) check()
  }

  /** Resolves when the condition holds, the timeout passes, or the signal aborts. */
  #waitUntil(condition: () => boolean, timeoutMs: number, signal = this.#stop.signal): Promise<void> {
    return new Promise((resolve) => {
      const finish = () => {
        for (const cancel of cancels) cancel()
        this.#waiters.delete(check)
        resolve()
      }
      const check = () => void (condition() && finish())
      const cancels = [this.ports.clock.setTimer(timeoutMs, finish), onAbort(signal, finish)]
      this.#waiters.add(check)
      check()
    })
  }

  async #close(timeoutMs: number, drained?: Promise<unknown>): Promise<void> {
    const supervisor = this.#supervisor
    const haveExited = () => !supervisor.reports.some(isRunning)
    const handoverMs = Math.min(HANDOVER_MS, timeoutMs / 2)
    supervisor.isDraining = true
    // A successor may have joined since the last heartbeat, so look before stopping the hosts that have none.
    const refreshed = new AbortController()
    void this.#heartbeat().then(() => refreshed.abort())
    await this.#waitUntil(haveExited, Math.min(LEAVE_MS, handoverMs), refreshed.signal)
    supervisor.stop((app) => this.membership.runnersOf(app).every(({ isDraining }) => isDraining))
    await this.#waitUntil(haveExited, handoverMs)
    supervisor.stop(() => true)
    await this.#waitUntil(haveExited, timeoutMs - handoverMs)
    supervisor.killAll('its runner has shut down')
    // Let the scalers see the exits, so that they do not treat the hosts as lost.
    await this.#waitUntil(() => supervisor.reports.length === 0, LEAVE_MS)
    await drained
    this.#stop.abort()
    this.#routes.prober.close()
    this.#scalers.clear()
    // If the registration cannot be deleted, it expires.
    await this.membership.leave(LEAVE_MS).catch(() => {})
  }
}
