/** Explains the state of deployed apps from their rows, so that it also works while no runner does. */

import { describePause, type Pause, readHome } from '../../app/runtime/routing/home.js'
import { RUNNER_LISTED_MS } from '../../app/runtime/routing/runner-versions.js'
import type { Holdfast } from '../../client/types.js'
import { versionMs } from '../../common/base/version.js'
import { describeFailure } from './failure.js'
import { describeUnfitRunner, whyCannotHost } from './library-version.js'
import { explainPartition, explainWrongCertificate } from './reachability.js'
import { readManifests, readReleaseVersion, taskProviders } from './release-history.js'
import { readRequiredTasks } from './releases.js'
import { type AppSpec, type Plan, type RunnerHeartbeat, type RunnerRow, runsApp } from './rows.js'
import { asSeenBy, type ReportedRunner, readRegistrations, withHeartbeat } from './runner-registry.js'
import { readAppRows } from './spec.js'
import type { AppStatus, AppStore } from './types.js'

const CRASH_SHOWN_MS = 60_000
const LOSS_SHOWN_MS = 24 * 3_600_000
/** A runner that its supervisor restarts can join before the old registration has expired. */
const EARLY_RETURN_MS = 15_000

export type RunnerInfo = RunnerRow & RunnerHeartbeat & { readonly name: string }

/** Lists the runners of an app that have written a heartbeat shortly before `nowMs`. */
export async function readRunners(db: Holdfast, app: string, nowMs: number): Promise<RunnerInfo[]> {
  const runners = await readLiveRegistrations(db, [app], nowMs)
  return runners.filter((runner) => runsApp(runner, app)).map((runner) => asSeenBy(app, runner))
}

/** Like `readRunners`, for several apps, or with null for all. A runner appears once for each of its registrations. */
export async function readLiveRegistrations(
  db: Holdfast,
  apps: readonly string[] | null,
  nowMs: number,
): Promise<ReportedRunner[]> {
  const registrations = await readRegistrations(db, apps)
  const runners = await Promise.all(registrations.map((each) => withHeartbeat(db, each, apps)))
  return runners.filter((each) => each !== null).filter(({ version }) => nowMs - versionMs(version) < RUNNER_LISTED_MS)
}

/**
 * Reads the state of an app, and the reason for it.
 *
 * @throws HoldfastError `NOT_FOUND` if the app has never been deployed.
 */
export async function readAppStatus(db: Holdfast, app: string, nowMs: number): Promise<AppStatus> {
  const [{ spec, plan }, { home, pause }, runners] = await Promise.all([
    readAppRows({ db, app }),
    readHome(db, app),
    readRunners(db, app, nowMs),
  ])
  const hosts = plan.hosts.flatMap(({ proxyKey: _secret, ...host }) => {
    const runner = runners.find(({ name }) => name === host.runner)
    if (runner === undefined) return []
    const load = runner.processes.find((each) => each.app === app && each.id === host.id)?.load ?? null
    const unreachable = explainPartition(runner, runners) ?? explainWrongCertificate(app, { ...host, load }, runners)
    return [{ ...host, libraryVersion: runner.libraryVersion, load, unreachable }]
  })
  // A runner that cannot be reached loses its hosts, unless they are the only ones.
  const partitions = runners.map((runner) => explainPartition(runner, runners))
  const unreachable = [...hosts.map((host) => host.unreachable), ...partitions].find((each) => each !== null)
  const needs = { releaseVersion: await readReleaseVersion({ db, app }, spec.release), format: home?.format }
  const staying = runners.filter(({ isDraining }) => !isDraining)
  const unfitRunners = staying.flatMap((runner) => {
    const problem = whyCannotHost(runner, needs)
    return problem === null ? [] : [{ name: runner.name, message: describeUnfitRunner(runner.name, app, problem) }]
  })
  const ofHosts =
    obstacle(app, spec, { runners: staying.length, unfitRunners, hosts }) ??
    (await plannedState(db, app, { spec, plan, unreachable }, nowMs))
  const [state, reason] = pause === null ? ofHosts : pausedState(app, pause, ofHosts)
  const { release, generation } = spec
  const wakeAt = state === 'asleep' ? plan.wakeAt : null
  return {
    app,
    state,
    stateOfHosts: ofHosts[0],
    reason,
    release,
    generation,
    wakeAt,
    hosts,
    unfitRunners,
    lostRunner: unreplacedLoss(plan, runners, nowMs),
    failedRelease: failedRelease(app, spec, plan, ofHosts[0]),
  }
}

/** Runners get a new name at each start, so any that has joined since counts as the replacement. */
function unreplacedLoss({ lostRunner }: Plan, runners: readonly RunnerInfo[], nowMs: number): AppStatus['lostRunner'] {
  if (lostRunner === undefined || nowMs - lostRunner.at > LOSS_SHOWN_MS) return null
  const isReplaced = runners.some(({ joinedAt = 0 }) => joinedAt > lostRunner.at - EARLY_RETURN_MS)
  return isReplaced ? null : lostRunner
}

function failedRelease(app: string, spec: AppSpec, plan: Plan, state: AppStatus['state']): AppStatus['failedRelease'] {
  const { failure } = plan
  if (failure === null) return null
  const { release, rolledBackTo, at } = failure
  const isFailing = failure.generation === spec.generation && (state === 'crashing' || plan.served < spec.generation)
  const isCurrent = rolledBackTo === null ? isFailing : rolledBackTo === spec.release
  return isCurrent ? { release, rolledBackTo, at, message: describeFailure(app, failure) } : null
}

export function noRunnerMessage(app: string): string {
  return `no runner is running the app ${app}; start one with \`holdfast runner\``
}

type Explained = [state: AppStatus['state'], reason: string]

/** Repairs need a host, so whatever keeps one from starting is still shown. */
function pausedState(app: string, pause: Pause, [state, reason]: Explained): Explained {
  const reasons = [describePause(app, pause)]
  if (!['awake', 'starting', 'asleep'].includes(state)) reasons.push(`Also, ${reason}`)
  if (state === 'crashing' && (pause.reason === 'copy' || pause.reason === 'unrecorded'))
    reasons.push(`If it needs a secret to load, set one for this copy with \`holdfast env set ${app} NAME --secret\``)
  return ['paused', reasons.join('. ')]
}

function obstacle(
  app: string,
  spec: AppSpec,
  facts: { runners: number } & Pick<AppStatus, 'unfitRunners' | 'hosts'>,
): Explained | null {
  if (spec.isStopped) return ['stopped', `it was stopped; start it with \`holdfast app start ${app}\``]
  if (spec.release === null) return ['no release', `deploy one with \`holdfast deploy FILE --app ${app}\``]
  const { runners, unfitRunners, hosts } = facts
  if (runners === 0) return ['no runner', noRunnerMessage(app)]
  const isServed = hosts.some(({ phase, generation }) => phase === 'ready' && generation === spec.generation)
  return unfitRunners.length === runners && !isServed ? ['no runner', unfitRunners[0]!.message] : null
}

async function plannedState(
  db: Holdfast,
  app: string,
  { spec, plan, unreachable }: { spec: AppSpec; plan: Plan; unreachable: string | undefined },
  nowMs: number,
): Promise<Explained> {
  if (plan.generation < spec.generation) return ['starting', 'no runner has seen the last change yet']
  const ready = plan.hosts.filter(({ phase }) => phase === 'ready')
  const crash = plan.crashes.find(({ hasRecovered, retryAt }) => !hasRecovered && nowMs < retryAt + CRASH_SHOWN_MS)
  if (crash !== undefined) {
    const times = crash.count === 1 ? 'once' : `${crash.count} times in a row`
    const advice = (await adviceOnTaskProvider({ db, app }, spec, crash.release)) ?? adviceOnCrash(app, plan)
    return [
      'crashing',
      `on ${crash.runners.join(', ')}, a host of release ${crash.release} exited ${times}: ${crash.error}; ${advice}`,
    ]
  }
  if (unreachable !== undefined && ready.length > 0) return ['unreachable', unreachable]
  if (plan.unplaced > 0) {
    const advice = "add a runner, raise a runner's --memory, or lower the app's memoryMb"
    return ['no memory', `no runner has memory for ${plan.unplaced} of its hosts; ${advice}`]
  }
  if (ready.length > 0) return ['awake', plan.reason]
  return [plan.hosts.some(({ phase }) => phase === 'starting') ? 'starting' : 'asleep', plan.reason]
}

/**
 * An earlier release is started for the tasks that only it has, and may crash like any other.
 * Its code cannot be fixed, and a rollback to it would stop the whole app. Returns null for any other release.
 */
async function adviceOnTaskProvider(store: AppStore, spec: AppSpec, release: number): Promise<string | null> {
  if (release === spec.release) return null
  const provided = taskProviders(await readManifests(store, spec.history), spec.rolledBack).get(release) ?? []
  const needed = (await readRequiredTasks(store)).filter((id) => provided.includes(id))
  if (needed.length === 0) return null
  const problem = `open runs need ${needed.join(', ')}, which only that release has`
  return `${problem}. To continue them without it, export that code beside the new versions, and deploy again`
}

function adviceOnCrash(app: string, plan: Plan): string {
  const orRollBack = plan.failure?.obstacle ? '' : ` or run \`holdfast rollback ${app}\``
  return `see \`holdfast logs ${app}\`, then deploy a fix${orRollBack}`
}
