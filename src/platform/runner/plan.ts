/** Computes an app's next plan: first from what has happened to its hosts, then from what it needs. Pure. */
import { nominalBackoffMs } from '../../common/base/backoff.js'
import { isActive, type Plan, type PlannedHost, type ProcessReport } from '../deploy/rows.js'
import { backlogOf, hasLongTask, isIdle, isUnused, type Situation } from './demand.js'

/** An exit after this long is not part of a crash loop. */
const HEALTHY_MS = 60_000
/**
 * The wait before the next host of a crash loop starts. The count of crashes is in the plan, so it survives the scaler.
 * A new generation resets it, as does a minute without a crash.
 */
const CRASH_BACKOFF = { initialMs: 1_000, maxMs: 30_000 }
const CRASH_RUNNERS_MAX = 16
const LOST_HOSTS_MAX = 64
/** A crash loop has ended once a host has outlived the last one that crashed by the margin, or has lived for `maxMs`. */
const RECOVERY = { marginMs: 2_000, maxMs: 10_000 }

/** A live runner of the app. */
export interface RunnerView {
  /** Minus infinity if the runner can start no host of the app, however much memory it gets. */
  readonly freeMb: number
  /** Infinity if the runner cannot tell. */
  readonly idleCores: number
  readonly isDraining: boolean
  /** It has missed a heartbeat. */
  readonly isLate: boolean
  /** Its version of Holdfast keeps hosts of this one from starting. See `joinFormat`. */
  readonly isTooOld?: boolean
  readonly joinedAt: number
  /** When this scaler last saw it partitioned from the app's hosts. Absent or 0 if it never has. */
  readonly partitionedAt?: number
  /** The runners to which it cannot connect. */
  readonly unreachable: readonly string[]
  /** Its reports about the app's hosts. */
  readonly processes: readonly ProcessReport[]
}

export type RunnerViews = ReadonlyMap<string, RunnerView>

/** Returns how many more hosts would get a core of their own. Half a core will do. */
export function hostsThatFit(runners: RunnerViews, memoryMb: number): number {
  const hasCoresForAll = ({ idleCores, freeMb, isDraining }: RunnerView) =>
    isDraining || Math.round(idleCores) >= Math.floor(freeMb / memoryMb) || freeMb < memoryMb
  // If memory runs out before the cores do, the planner reports the rest as lacking memory.
  if ([...runners.values()].every(hasCoresForAll)) return Number.POSITIVE_INFINITY
  const fitOn = ({ idleCores, freeMb, isDraining }: RunnerView) =>
    isDraining ? 0 : Math.max(0, Math.min(Math.round(idleCores), Math.floor(freeMb / memoryMb)))
  return [...runners.values()].reduce((sum, runner) => sum + fitOn(runner), 0)
}

export function reportOn({ runner, id }: PlannedHost, runners: RunnerViews): ProcessReport | undefined {
  return runners.get(runner)?.processes.find((report) => report.id === id)
}

/** A crash that is traced to one input does not count, or a stranger could roll back a release (decision 0048). */
export function isCrashOfRelease(report: ProcessReport | undefined): boolean {
  return report?.phase === 'exited' && !report.isCausedByInput
}

/** Records which hosts have become ready, have drained or are gone. */
export function observeHosts(
  plan: Plan,
  runners: RunnerViews,
  { generation, nowMs }: { generation: number; nowMs: number },
): Plan {
  const hosts: PlannedHost[] = []
  const lost: number[] = []
  let crashes = plan.generation === generation ? plan.crashes : []
  const isHealthy = ({ phase, createdAt }: PlannedHost) => phase === 'ready' && nowMs - createdAt >= HEALTHY_MS
  for (const host of plan.hosts) {
    const runner = runners.get(host.runner)
    const report = reportOn(host, runners)
    if (runner === undefined) lost.push(host.id)
    else if (report?.phase === 'ready') hosts.push(advance(host, report))
    else if (report === undefined || report.phase === 'starting') hosts.push(host)
    else if (
      isCrashOfRelease(report) &&
      !runner.isDraining &&
      isActive(host) &&
      host.generation === generation &&
      !isHealthy(host)
    )
      crashes = withCrash(crashes, host, report, nowMs)
  }
  const current = hosts.filter((host) => host.generation === generation)
  const isForgotten = ({ release, retryAt }: Crash) =>
    nowMs - retryAt >= HEALTHY_MS && current.every((host) => host.release !== release || isHealthy(host))
  crashes = crashes
    .filter((crash) => !isForgotten(crash))
    .map((crash) =>
      current.some((host) => provesRecovery(host, crash, nowMs)) ? { ...crash, hasRecovered: true } : crash,
    )
  const lostAt = lost.length > 0 ? nowMs : plan.lostAt
  const lostHosts = [...plan.lostHosts, ...lost].slice(-LOST_HOSTS_MAX)
  const undrained = plan.hosts.find((host) => isActive(host) && lost.includes(host.id))
  const loss = undrained && { lostRunner: { name: undrained.runner, at: nowMs } }
  return { ...plan, generation, hosts, crashes, lostAt, lostHosts, ...loss }
}

type Crash = Plan['crashes'][number]

function provesRecovery({ release, phase, createdAt }: PlannedHost, crash: Crash, nowMs: number): boolean {
  if (release !== crash.release || phase === 'starting') return false
  if (crash.count === 1) return true
  if (createdAt < crash.retryAt) return false
  // A host that is stopped before it could outlive the others, because the app goes to sleep, has done its work.
  return phase !== 'ready' || nowMs - createdAt >= Math.min(RECOVERY.maxMs, (crash.lifetimeMs ?? 0) + RECOVERY.marginMs)
}

function advance(host: PlannedHost, { httpAddress, proxyKey, load }: ProcessReport): PlannedHost {
  if (host.phase === 'starting') return { ...host, phase: 'ready', httpAddress, ...(proxyKey && { proxyKey }) }
  return host.phase === 'stopping' && load?.isDraining ? { ...host, phase: 'draining' } : host
}

function withCrash(
  crashes: Plan['crashes'],
  { release, runner, createdAt }: PlannedHost,
  { exitReason }: ProcessReport,
  nowMs: number,
) {
  const { count: earlier = 0, runners: tried = [] } = crashes.find((crash) => crash.release === release) ?? {}
  const runners = [...tried.filter((name) => name !== runner), runner].slice(-CRASH_RUNNERS_MAX)
  const retryAt = nowMs + nominalBackoffMs(earlier, CRASH_BACKOFF)
  const others = crashes.filter((crash) => crash.release !== release)
  return [
    ...others,
    { release, count: earlier + 1, error: exitReason ?? '', retryAt, runners, lifetimeMs: nowMs - createdAt },
  ]
}

/** Tells the given hosts to stop. They stay in the plan until they have exited. */
export function stopHosts(plan: Plan, stopped: readonly PlannedHost[]): Plan {
  const stop = (host: PlannedHost): PlannedHost => (isActive(host) ? { ...host, phase: 'stopping' } : host)
  return { ...plan, hosts: plan.hosts.map((host) => (stopped.includes(host) ? stop(host) : host)) }
}

/**
 * Starts and stops hosts of an app that is awake, to approach `count` hosts of the active release. It does not scale out
 * on the `reserved` runner.
 */
export function planHosts(situation: Situation, runners: RunnerViews, count: number, reserved?: string): Plan {
  const planner = new Planner(situation, runners, reserved)
  // Scaling out must not take the memory that open runs need for their earlier tasks.
  planner.planTaskProviders()
  planner.planActiveRelease(count)
  return planner.plan
}

/** The ids wrap around, because a forged `lastHostId` could otherwise use them up for good. */
function nextHostId({ lastHostId, hosts, lostHosts }: Plan): number {
  const used = new Set([...hosts.map(({ id }) => id), ...lostHosts])
  let id = lastHostId
  do id = (id % Number.MAX_SAFE_INTEGER) + 1
  while (used.has(id))
  return id
}

class Planner {
  plan: Plan
  readonly #situation: Situation
  readonly #runners: RunnerViews
  readonly #freeMb: Map<string, number>
  readonly #idleCores: Map<string, number>
  readonly #reserved: string | undefined

  constructor(situation: Situation, runners: RunnerViews, reserved: string | undefined) {
    this.plan = { ...situation.plan, unplaced: 0, starvedMb: 0 }
    this.#reserved = reserved
    this.#situation = situation
    this.#runners = runners
    this.#freeMb = new Map([...runners].map(([name, { freeMb, isDraining }]) => [name, isDraining ? 0 : freeMb]))
    this.#idleCores = new Map([...runners].map(([name, { idleCores }]) => [name, idleCores]))
  }

  /** Replaces outdated hosts one at a time, and stops each only when its replacement is ready and known to be healthy. */
  planActiveRelease(count: number): void {
    const { release, manifest } = this.#situation
    const rank = ({ id }: PlannedHost) => (hasLongTask(this.#situation, id) ? 0 : 1)
    const active = this.plan.hosts
      .filter((host) => isActive(host) && host.tasks === null)
      .sort((a, b) => rank(a) - rank(b))
    const current = active.filter((host) => this.#isCurrent(host)).slice(0, count)
    const isProven = ({ generation }: PlannedHost) => generation <= this.plan.served
    const ready = current.filter((host) => host.phase === 'ready' && isProven(host)).length
    const serving = active.filter((host) => !this.#isCurrent(host) && host.phase === 'ready')
    // The canary of a generation that was superseded is kept only if nothing else serves.
    const outdated = (serving.some(isProven) ? serving.filter(isProven) : serving).slice(0, count - ready)
    this.#stop(active.filter((host) => !current.includes(host) && !outdated.includes(host)))
    const wanted = Math.min(count, count + 1 - outdated.length)
    for (let hosts = current.length; hosts < wanted; hosts++)
      this.#maybeStart({ release, memoryMb: manifest.settings.memoryMb, tasks: null })
    // Without spare memory, an outdated host has to make room, unless that would interrupt the service.
    const isBlocked =
      this.plan.unplaced > 0 && ready === current.length && this.plan.hosts.every(({ phase }) => phase === 'ready')
    const subprocessMb = (id: number) => this.#situation.loads.get(id)?.subprocessMb ?? 0
    const isReplaceable = ({ id, runner, memoryMb }: PlannedHost) =>
      isUnused(this.#situation, id) &&
      this.#freeMb.get(runner)! + memoryMb + subprocessMb(id) >= manifest.settings.memoryMb
    const dispensable = outdated.filter((host) => ready + outdated.length > 1 || isReplaceable(host))
    if (isBlocked && this.#canMemoryHelp) this.#stop(dispensable.slice(0, 1))
  }

  /** Runs one host of each earlier release whose tasks are in demand. */
  planTaskProviders(): void {
    const situation = this.#situation
    const active = this.plan.hosts.filter((host) => isActive(host) && host.tasks !== null)
    const kept: PlannedHost[] = []
    for (const [release, { tasks, memoryMb }] of situation.providers) {
      const host = active.find(
        (each) => each.release === release && this.#isCurrent(each) && `${each.tasks}` === `${tasks}`,
      )
      const isNeeded = tasks.some((id) => backlogOf(situation, id) > 0)
      if (host !== undefined && (isNeeded || !isIdle(situation, host.id))) kept.push(host)
      else if (isNeeded && this.plan.served === this.plan.generation) this.#maybeStart({ release, memoryMb, tasks })
    }
    this.#stop(active.filter((host) => !kept.includes(host)))
  }

  /** If no runner can host the app, neither it nor any other app must give up a host to make room. */
  get #canMemoryHelp(): boolean {
    return [...this.#runners.values()].some(({ freeMb }) => freeMb > Number.NEGATIVE_INFINITY)
  }

  #isCurrent({ generation, runner, isMoving }: PlannedHost): boolean {
    return generation === this.plan.generation && !isMoving && !this.#runners.get(runner)!.isDraining
  }

  #stop(hosts: readonly PlannedHost[]): void {
    this.plan = stopHosts(this.plan, hosts)
  }

  /**
   * Places a host on the runner with the fewest of the app's hosts, and then with the most free memory. Once the app would
   * survive the loss of a runner, those with an idle core come first. A crashing release gets
   * one attempt at a time, on each runner in turn, because a runner may lack its certificate or secrets key.
   */
  #maybeStart(wanted: Pick<PlannedHost, 'release' | 'memoryMb' | 'tasks'>): void {
    const { plan } = this
    const { nowMs } = this.#situation
    const crash = plan.crashes.find(({ release }) => release === wanted.release)
    const isStarting = plan.hosts.some(({ release, phase }) => release === wanted.release && phase === 'starting')
    if (crash !== undefined && (nowMs < crash.retryAt || isStarting)) return
    const isFirst = !plan.hosts.some(
      (host) => host.release === wanted.release && isActive(host) && this.#isCurrent(host),
    )
    const lastCrash = (name: string) => crash?.runners.indexOf(name) ?? -1
    const hostsOn = (name: string) =>
      plan.hosts.filter((host) => host.runner === name && isActive(host) && this.#isCurrent(host)).length
    const isSpread = [...this.#runners.keys()].filter((name) => hostsOn(name) > 0).length > 1
    const isBusy = (name: string) => Number(isSpread && Math.round(this.#idleCores.get(name)!) < 1)
    const [best] = [...this.#freeMb]
      .filter(([name, mb]) => mb >= wanted.memoryMb && (isFirst || name !== this.#reserved))
      .sort(
        ([a, aMb], [b, bMb]) =>
          lastCrash(a) - lastCrash(b) || isBusy(a) - isBusy(b) || hostsOn(a) - hostsOn(b) || bMb - aMb,
      )
    if (best === undefined) {
      const starvedMb = isFirst && this.#canMemoryHelp ? wanted.memoryMb : plan.starvedMb
      this.plan = { ...plan, unplaced: plan.unplaced + 1, starvedMb }
      return
    }
    const [runner, freeMb] = best
    this.#freeMb.set(runner, freeMb - wanted.memoryMb)
    this.#idleCores.set(runner, this.#idleCores.get(runner)! - 1)
    const id = nextHostId(plan)
    const { generation } = plan
    const host: PlannedHost = {
      id,
      runner,
      generation,
      ...wanted,
      phase: 'starting',
      httpAddress: null,
      createdAt: nowMs,
    }
    this.plan = { ...plan, hosts: [...plan.hosts, host], lastHostId: id }
  }
}
