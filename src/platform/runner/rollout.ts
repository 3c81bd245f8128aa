/**
 * Decides whether the hosts of a new generation are healthy (decision 0086). Pure.
 *
 * A generation starts with one *canary* host beside the old ones, which stay until the canary has been up for the spec's
 * `minHealthyMs`. A new release then *bakes*: for a while, repeated crashes still count as a failure of its rollout.
 */

import { type AppSpec, isActive, type Plan, type PlannedHost, type RolloutFailure } from '../deploy/rows.js'
import { isCrashOfRelease, type RunnerViews, reportOn } from './plan.js'

/** One crash after the canary phase may have any cause, but this many are blamed on the release. */
const CRASHES_MAX = 3
/** Baking ends when hosts have run for `uptimeMs` without a crash, or after `totalMs` in an app that hardly runs. */
const BAKE = { uptimeMs: 600_000, totalMs: 86_400_000 }
/** A host reports every second. One that has been silent for longer than this is probably blocked. */
const SILENT_MS_MAX = 2_500

/** One step of a scaler. `plan` is `before` with what has happened to its hosts since. */
export interface Observation {
  readonly spec: AppSpec
  readonly before: Plan
  readonly plan: Plan
  readonly runners: RunnerViews
  readonly nowMs: number
  readonly isPaused: boolean
}

/** Records the progress of the rollout. A new `failure` is not rolled back yet, because that takes reads. */
export function observeRollout(observation: Observation): Plan {
  const { spec, before, plan } = observation
  let next = plan
  if (before.generation !== plan.generation) {
    const isStillRolledBack = plan.failure?.rolledBackTo === spec.release
    // The release keeps baking if only a variable has changed, but that change may have cured its crashes.
    const bake = plan.bake && { ...plan.bake, crashes: 0 }
    next = { ...plan, bake, failure: isStillRolledBack ? plan.failure : null }
  }
  if (spec.release === null || spec.isStopped) return next
  const isCanaryPhase = next.served < next.generation
  // A paused host proves nothing about its release: it does no work, and may crash for lack of a secret.
  if (observation.isPaused && !isCanaryPhase) return next
  return (isCanaryPhase ? observeCanary : observeBake)({ ...observation, plan: next }, spec.release)
}

/** Returns the release to go back to if the active one fails, or null if there is none. */
export function fallbackOf({ served, generation, bake, healthyRelease }: Plan, active: number): number | null {
  const fallback = served < generation ? healthyRelease : (bake?.fallback ?? null)
  return fallback === active ? null : fallback
}

/**
 * Selects the hosts for new HTTP connections. Unlike a call, an HTTP request is lost if its host crashes. So a canary gets
 * none in the first half of its time, and neither does a host that has stopped reporting, unless there is no other.
 */
export function preferredForHttp(spec: AppSpec, plan: Plan, runners: RunnerViews): PlannedHost[] {
  const ready = plan.hosts.filter(({ phase, httpAddress }) => phase === 'ready' && httpAddress !== null)
  const tested = ready.filter(
    (host) => host.generation <= plan.served || isFitToServe(host, { plan, runners }, spec.minHealthyMs / 2),
  )
  const responsive = tested.filter((host) => (reportOn(host, runners)?.silentMs ?? 0) <= SILENT_MS_MAX)
  // A host that is merely busy answers late, whereas an untested one may not answer at all.
  return [responsive, tested].find((hosts) => hosts.length > 0) ?? ready
}

function observeCanary(observation: Observation, release: number): Plan {
  const { spec, plan, nowMs } = observation
  const isRollback = plan.failure?.rolledBackTo === release && plan.failure.generation === plan.generation - 1
  // A canary that was ready has run the app's code, whereas one that did not start may be on a misconfigured runner.
  const hasFailed = hasServingHostCrashed(observation) || cannotStart(observation, release)
  // The generation of a rollback may exist only through the earlier failure, which must therefore not be replaced.
  if (hasFailed) return isRollback ? plan : fail(observation, release)
  const minHealthyMs = isRollback ? 0 : spec.minHealthyMs
  if (!readyHosts(plan).some((host) => isFitToServe(host, observation, minHealthyMs))) return plan
  return {
    ...plan,
    served: plan.generation,
    healthyRelease: release,
    bake: bakeAfterCanary(plan, release, nowMs),
    failure: plan.failure?.generation === plan.generation ? null : plan.failure,
  }
}

function bakeAfterCanary({ healthyRelease: previous, bake }: Plan, release: number, nowMs: number): Plan['bake'] {
  if (previous === release) return bake
  // After a rollback by hand there is nothing to go back to: the operator has rejected the previous release.
  if (previous === null || previous > release) return null
  return { fallback: previous, crashes: 0, uptimeMs: 0, untilMs: nowMs + BAKE.totalMs }
}

function observeBake(observation: Observation, release: number): Plan {
  const { plan, runners, nowMs } = observation
  if (plan.bake === null) return plan
  const uptimeMs = plan.bake.uptimeMs + uptimeOfStoppedHosts(observation, release)
  const runningMs = Math.max(0, ...readyHosts(plan).map((host) => reportOn(host, runners)?.load?.uptimeMs ?? 0))
  if (uptimeMs + runningMs >= BAKE.uptimeMs || nowMs >= plan.bake.untilMs) return { ...plan, bake: null }
  // The failures of hosts then say nothing about their release.
  if (runners.values().some(({ isTooOld }) => isTooOld)) return { ...plan, bake: null }
  const crashes = plan.bake.crashes + Number(hasServingHostCrashed(observation))
  const counted = { ...plan, bake: { ...plan.bake, crashes, uptimeMs } }
  const hasFailed = crashes >= CRASHES_MAX || cannotStart(observation, release)
  return hasFailed ? fail({ ...observation, plan: counted }, release) : counted
}

/** Returns how long the hosts have lived that have just left the plan after they were told to stop. */
function uptimeOfStoppedHosts({ before, plan, nowMs }: Observation, release: number): number {
  return before.hosts
    .filter((host) => host.release === release && !isActive(host) && !plan.hosts.some(({ id }) => id === host.id))
    .reduce((sum, { createdAt }) => sum + nowMs - createdAt, 0)
}

function fail(observation: Observation, release: number): Plan {
  const { plan, nowMs } = observation
  const { generation } = plan
  if (plan.failure?.generation === generation) return plan
  const error = lastExitReason(observation) ?? plan.crashes.find((crash) => crash.release === release)?.error ?? ''
  const failure: RolloutFailure = { generation, release, error, at: nowMs, rolledBackTo: null, obstacle: null }
  return { ...plan, failure }
}

function hasServingHostCrashed(observation: Observation): boolean {
  return lastExitReason(observation) !== undefined
}

/** Returns why a ready host of this generation has just exited, unless its runner has stopped it. */
function lastExitReason({ before, plan, runners }: Observation): string | undefined {
  const exit = readyHosts({ ...before, generation: plan.generation })
    .filter(({ runner }) => runners.get(runner)?.isDraining === false)
    .map((host) => reportOn(host, runners))
    .findLast(isCrashOfRelease)
  return exit && (exit.exitReason ?? '')
}

/** Whether the release has no host, although every runner has had its turn. */
function cannotStart({ plan, runners }: Observation, release: number): boolean {
  const crash = plan.crashes.find((each) => each.release === release && !each.hasRecovered)
  return crash !== undefined && crash.count >= Math.max(CRASHES_MAX, runners.size) && readyHosts(plan).length === 0
}

function readyHosts({ hosts, generation }: Plan): PlannedHost[] {
  return hosts.filter((host) => host.phase === 'ready' && host.generation === generation && host.tasks === null)
}

/**
 * Whether a canary has been up for long enough, and has its new indexes. It measures its own uptime, so a blocked one makes
 * no progress. A rollback, or a deploy without a canary phase, is urgent and waits for no index.
 */
function isFitToServe(
  host: PlannedHost,
  { plan, runners }: Pick<Observation, 'plan' | 'runners'>,
  ms: number,
): boolean {
  const load = reportOn(host, runners)?.load
  const isUrgent = ms === 0 || host.release <= (plan.healthyRelease ?? 0)
  return (load?.uptimeMs ?? 0) >= ms && (isUrgent || load?.awaitedIndex === undefined)
}
