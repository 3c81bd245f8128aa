/** Decides whether an app needs hosts, and how many. Nothing here does I/O or reads a clock. */

import type { Due, HostLoad } from '../../app/for-runners.js'
import type { Manifest } from '../deploy/manifest.js'
import { isActive, type Plan } from '../deploy/rows.js'

/** A wake key counts for this long. Waiting callers rewrite it every second. */
const WAKE_VALID_MS = 5_000
/** A host starts this long before its work is due. */
export const START_EARLY_MS = 5_000
/** The last host stays if work is due within this time. */
const STAY_AWAKE_MS = 120_000
/** When memory is short, this takes the place of the idle timeout. */
const UNUSED_MS = 2_000
/** The longest that a stopping host waits for its tasks. */
export const GRACE_MS_MAX = 15 * 60_000
/** An app gets one more host once the utilization of its event loops has been above this for `OVERLOAD_MS`. */
export const UTILIZATION_TARGET = 0.7
/** A host should have room for the browsers of another that fails. */
export const FULLNESS_TARGET = 0.5
/** The queued tasks of hosts whose event loops are less busy than this wait for slots or memory, and not for a core. */
const CPU_BOUND_UTILIZATION = 0.5
const OVERLOAD_MS = 10_000
/** The number of hosts at most doubles in this time. */
const SCALE_OUT_INTERVAL_MS = 5_000
/** The number of hosts falls by one each time that there has been a surplus for this long. */
const SURPLUS_MS = 60_000

/** The state of an app that may run. Times are cluster times. */
export interface Situation {
  readonly nowMs: number
  readonly plan: Plan
  readonly release: number
  readonly manifest: Manifest
  /** The earlier releases that are the last to have certain tasks, and have not been rolled back. */
  readonly providers: ReadonlyMap<number, { readonly tasks: readonly string[]; readonly memoryMb: number }>
  /** By host id, the last reported load of the hosts that have not been told to stop. */
  readonly loads: ReadonlyMap<number, HostLoad>
  /** When the wake key was last written. */
  readonly wokenAt: number
  /** When a host of an earlier generation was last used. Its replacement may have been idle until it took over. */
  readonly predecessorUsedAt: number
}

export interface Verdict extends Pick<Plan, 'reason' | 'wakeAt'> {
  readonly isAwake: boolean
}

/** Returns why the app needs a host whatever its stored work is, or null if it does not. */
export function reasonInUse(situation: Situation, minHosts = situation.manifest.settings.minHosts): string | null {
  const { nowMs, plan, release, manifest, wokenAt } = situation
  const { idleTimeoutMs } = manifest.settings
  const active = plan.hosts.filter(isActive)
  // Only a host registers a release's types and schedules, so every generation runs once.
  if (plan.served < plan.generation) {
    const canary = active.find(({ generation }) => generation === plan.generation)
    const index = canary && situation.loads.get(canary.id)?.awaitedIndex
    return `release ${release} is ${index === undefined ? 'starting' : `waiting for ${index}`}`
  }
  if (minHosts > 0) return `minHosts is ${minHosts}`
  const hasTakenOverWork = nowMs - situation.predecessorUsedAt < idleTimeoutMs
  if (active.some(({ id, phase }) => phase === 'ready' && (hasTakenOverWork || !isIdle(situation, id))))
    return `it was started or used within the last ${idleTimeoutMs / 1_000} s`
  if (nowMs - wokenAt < WAKE_VALID_MS) return 'a request has asked for a host'
  return active.some(({ phase }) => phase === 'starting') ? plan.reason : null
}

/** A paused app gets a host only for a request or a rollout, because loading a release runs its top-level code. */
export function verdictWhilePaused(situation: Situation): Verdict {
  const reason = reasonInUse(situation, 0)
  return { isAwake: reason !== null, reason: reason ?? 'it was paused', wakeAt: null }
}

/** Decides from its stored work whether an app that is not in use needs a host. While that is unknown, nothing changes. */
export function verdictOnWork(situation: Situation, due: Due | null): Verdict {
  const { nowMs, plan, manifest, providers, loads } = situation
  const hasHost = plan.hosts.some(isActive)
  if (due === null) return { isAwake: hasHost, reason: plan.reason, wakeAt: plan.wakeAt }
  if (!Number.isFinite(due.atMs)) return { isAwake: false, reason: due.reason, wakeAt: null }
  if (due.atMs > nowMs + (hasHost ? STAY_AWAKE_MS : START_EARLY_MS))
    return { isAwake: false, reason: `it will wake for ${due.reason}`, wakeAt: due.atMs }
  const provided = [...manifest.tasks.map(({ id }) => id), ...[...providers.values()].flatMap(({ tasks }) => tasks)]
  const missing = [...loads.values()].flatMap(({ queued }) => Object.keys(queued)).find((id) => !provided.includes(id))
  const reason = missing
    ? `runs are waiting for the task ${missing}, which no release exports, unless it was rolled back; deploy it, or terminate them`
    : `it is needed for ${due.reason}`
  return { isAwake: true, reason, wakeAt: null }
}

export function isIdle({ loads, manifest }: Situation, hostId: number): boolean {
  return (loads.get(hostId)?.idleMs ?? -1) >= manifest.settings.idleTimeoutMs
}

export function isUnused({ loads }: Situation, hostId: number): boolean {
  return (loads.get(hostId)?.idleMs ?? -1) >= UNUSED_MS
}

/** Whether no request or task keeps the app awake, but at most its idle timeout. */
export function isLingering(situation: Situation): boolean {
  const { nowMs, wokenAt, plan } = situation
  return nowMs - wokenAt >= WAKE_VALID_MS && plan.hosts.filter(isActive).every(({ id }) => isUnused(situation, id))
}

/** Whether stopping a host could interrupt a task, which would then have to start again. */
export function hasLongTask({ loads, manifest }: Situation, hostId: number): boolean {
  return manifest.tasks.some(({ id, timeoutMs }) => timeoutMs > GRACE_MS_MAX && loads.get(hostId)?.running[id])
}

/** Returns the number of attempts of a task that are running or waiting for a slot. */
export function backlogOf({ loads }: Situation, taskId: string): number {
  return [...loads.values()].reduce(
    (sum, { running, queued }) => sum + (running[taskId] ?? 0) + (queued[taskId] ?? 0),
    0,
  )
}

function hostsForBrowsers({ loads }: Situation): number {
  const total = [...loads.values()].reduce((sum, { fullness }) => sum + fullness, 0)
  return Math.ceil(total / FULLNESS_TARGET)
}

/** Returns how many hosts the backlogs of tasks ask for. Only the tasks that compute would gain nothing without a core. */
function hostsForTasks(situation: Situation): { computing: number; waiting: number } {
  const isHostBusy = [...situation.loads.values()].some(({ utilization }) => utilization >= CPU_BOUND_UTILIZATION)
  const hosts = { computing: 0, waiting: 0 }
  for (const { id, concurrency, isIsolated } of situation.manifest.tasks) {
    const kind = isHostBusy || isIsolated ? 'computing' : 'waiting'
    hosts[kind] = Math.max(hosts[kind], Math.ceil(backlogOf(situation, id) / concurrency))
  }
  return hosts
}

/** Computes the number of hosts for an app while it is awake. It scales out quickly, and in slowly. */
export class Autoscaler {
  /** How many more hosts the app's load asks for, but would find no idle core. */
  hostsWithoutCore = 0
  #target: number | null = null
  #scaledOutAt = Number.NEGATIVE_INFINITY
  #overloadSince: number | null = null
  #surplusSince: number | null = null

  /** `hostsThatFit` is how many more hosts would find an idle core. It limits only those that are wanted for CPU time. */
  update(situation: Situation, hostsThatFit = Number.POSITIVE_INFINITY): number {
    const { nowMs, plan, manifest, loads } = situation
    const { minHosts, maxHosts } = manifest.settings
    const clamp = (count: number) => Math.min(maxHosts, Math.max(1, minHosts, count))
    const hosts = plan.hosts.filter((host) => host.phase === 'ready' && host.tasks === null)
    const utilization = hosts.reduce((sum, { id }) => sum + (loads.get(id)?.utilization ?? 0), 0)
    const forUtilization = Math.ceil(utilization / UTILIZATION_TARGET)
    this.#overloadSince = forUtilization > hosts.length ? (this.#overloadSince ?? nowMs) : null
    const staysOverloaded = nowMs - (this.#overloadSince ?? nowMs) >= OVERLOAD_MS
    let target = clamp(this.#target ?? hosts.length)
    const forTasks = hostsForTasks(situation)
    const pinned = hosts.filter(({ id }) => hasLongTask(situation, id)).length
    const forCpu = Math.max(forTasks.computing, staysOverloaded ? hosts.length + 1 : Math.min(forUtilization, target))
    const forOtherReasons = Math.max(forTasks.waiting, hostsForBrowsers(situation), pinned)
    // A rollout runs new hosts beside the old ones for a while, which shows nothing about the cores that there are.
    const current = hosts.filter(({ generation }) => generation === plan.generation)
    const withCores = Math.max(target, current.length + hostsThatFit)
    const needed = clamp(Math.max(Math.min(forCpu, withCores), forOtherReasons))
    this.hostsWithoutCore = Math.max(0, clamp(forCpu) - needed)
    this.#surplusSince = needed < target ? (this.#surplusSince ?? nowMs) : null
    if (needed > target && nowMs - this.#scaledOutAt >= SCALE_OUT_INTERVAL_MS) {
      // An app can have more hosts than its load needs, because of `hostsForFailover`.
      target = Math.min(needed, 2 * Math.max(target, hosts.length))
      this.#scaledOutAt = nowMs
      this.#overloadSince = null
    } else if (nowMs - (this.#surplusSince ?? nowMs) >= SURPLUS_MS) {
      target--
      this.#surplusSince = nowMs
    }
    this.#target = target
    return target
  }
}
