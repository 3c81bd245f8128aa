/**
 * Decides whether the hosts of a new generation are healthy (decision 0086). Pure.
 *
 * A generation starts with one *canary* host beside the old ones, which stay until the canary has been up for the spec's
 * `minHealthyMs`. A new release then *bakes*: for a while, repeated crashes still count as a failure of its rollout.
 */
import type { AppSpec, Plan, PlannedHost, RolloutFailure } from '../deploy/rows.js'
import type { HostLoad } from '../host/load.js'
import { type RunnerViews, reportOn } from './plan.js'

/** One crash after the canary phase may have any cause, but this many are blamed on the release. */
const CRASHES_MAX = 3
/** Baking ends when a host has been up for `uptimeMs`. It ends after `totalMs` in an app that is rarely awake. */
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
}

/** Records the progress of the rollout. A new `failure` is not rolled back yet, because that takes reads. */
export function observeRollout(observation: Observation): Plan {
  const { spec, before, plan } = observation
  let next = plan
  if (before.generation !== plan.generation) {
    const isStillRolledBack = plan.failure?.rolledBackTo === spec.release
    next = { ...plan, bake: null, failure: isStillRolledBack ? plan.failure : null }
  }
  if (spec.release === null || spec.isStopped) return next
  const isCanaryPhase = next.served < next.generation
  return (isCanaryPhase ? observeCanary : observeBake)({ ...observation, plan: next }, spec.release)
}

/** Returns the release to go back to if the active one fails, or null if there is none. */
export function fallbackOf({ bake, healthyRelease }: Plan, active: number): number | null {
  const fallback = bake?.fallback ?? healthyRelease
  return fallback === active ? null : fallback
}

/**
 * Selects the hosts for new HTTP connections. Unlike a call, an HTTP request is lost if its host crashes. So a canary gets
 * none in the first half of its time, and neither does a host that has stopped reporting, unless there is no other.
 */
export function preferredForHttp(spec: AppSpec, plan: Plan, runners: RunnerViews): PlannedHost[] {
  const ready = plan.hosts.filter(({ phase, httpAddress }) => phase === 'ready' && httpAddress !== null)
  const preferred = ready.filter((host) => {
    const report = reportOn(host, runners)
    const isUntested = host.generation > plan.served && !hasBeenUp(report?.load, spec.minHealthyMs / 2)
    return !isUntested && (report?.silentMs ?? 0) <= SILENT_MS_MAX
  })
  return preferred.length > 0 ? preferred : ready
}

function observeCanary(observation: Observation, release: number): Plan {
  const { spec, plan, runners, nowMs } = observation
  // A canary that was ready has run the app's code, whereas one that did not start may be on a misconfigured runner.
  if (hasServingHostCrashed(observation) || cannotStart(observation, release)) return fail(observation, release)
  const isRollback = plan.failure?.rolledBackTo === release && plan.failure.generation === plan.generation - 1
  const minHealthyMs = isRollback ? 0 : spec.minHealthyMs
  if (!readyHosts(plan).some((host) => hasBeenUp(reportOn(host, runners)?.load, minHealthyMs))) return plan
  const previous = plan.healthyRelease
  // After a rollback by hand there is nothing to go back to: the operator has rejected the previous release.
  const isUpgrade = previous !== null && previous < release
  return {
    ...plan,
    served: plan.generation,
    healthyRelease: release,
    bake: isUpgrade ? { fallback: previous, crashes: 0, untilMs: nowMs + BAKE.totalMs } : null,
    failure: plan.failure?.generation === plan.generation ? null : plan.failure,
  }
}

function observeBake(observation: Observation, release: number): Plan {
  const { plan, runners, nowMs } = observation
  // Plans of Holdfast 0.2.0 do not name the healthy release.
  if (plan.bake === null) return { ...plan, healthyRelease: release }
  const isBaked = readyHosts(plan).some((host) => (reportOn(host, runners)?.load?.uptimeMs ?? 0) >= BAKE.uptimeMs)
  if (isBaked || nowMs >= plan.bake.untilMs) return { ...plan, bake: null }
  const crashes = plan.bake.crashes + Number(hasServingHostCrashed(observation))
  const counted = { ...plan, bake: { ...plan.bake, crashes } }
  const hasFailed = crashes >= CRASHES_MAX || cannotStart(observation, release)
  return hasFailed ? fail({ ...observation, plan: counted }, release) : counted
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
    .findLast((report) => report?.phase === 'exited')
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

/** The host measures its own uptime, so a blocked one makes no progress. Hosts of Holdfast 0.2.0 do not report it. */
function hasBeenUp(load: HostLoad | null | undefined, ms: number): boolean {
  return ms === 0 || (Boolean(load) && (load?.uptimeMs ?? ms) >= ms)
}
