/**
 * Shares memory between apps, so that a busy or idle app cannot keep another from running at all. While any app is
 * starved, the others list in their plans the hosts that they can spare. Every scaler derives the same victims from
 * those plans, and stops its own. Pure.
 */
import { isActive, type Plan, type PlannedHost } from '../deploy/rows.js'
import { backlogOf, hasLongTask, isUnused, type Situation } from './demand.js'
import type { RunnerViews } from './plan.js'

export interface Preemption {
  /** The runner that makes room. No app scales out on it meanwhile. */
  readonly runner: string
  readonly victims: readonly { readonly app: string; readonly id: number }[]
}

/** Lists the hosts without which an app still makes progress. That includes its last one only if it `maySleep`. */
export function preemptibleHosts(situation: Situation, maySleep: boolean): number[] {
  const { plan, manifest } = situation
  const ready = plan.hosts.filter(({ phase, generation }) => phase === 'ready' && generation === plan.generation)
  const surplus = ready
    .filter(({ tasks }) => tasks === null)
    .slice(Math.max(manifest.settings.minHosts, maySleep ? 0 : 1))
    .filter(({ id }) => !hasLongTask(situation, id))
  const providers = ready.filter(
    ({ id, tasks }) => isUnused(situation, id) && tasks?.every((task) => backlogOf(situation, task) === 0),
  )
  return [...surplus, ...providers].map(({ id }) => id)
}

/**
 * Chooses the hosts to stop for one starved app. Returns null if stopping hosts would not help any. `runners` and `hasApp`
 * must come from the rows of the scaler's own app, because those of another app can name any runner (decision 0232).
 */
export function choosePreemption(
  plans: ReadonlyMap<string, Plan>,
  runners: RunnerViews,
  hasApp: (runner: string, app: string) => boolean,
): Preemption | null {
  const apps = sortedByName(plans)
  const appsOn = (runner: string) => apps.filter(([app]) => hasApp(runner, app))
  for (const [app, { starvedMb }] of apps.filter(([, plan]) => plan.starvedMb > 0)) {
    const [best] = sortedByName(runners)
      .filter(([runner, { isDraining }]) => !isDraining && hasApp(runner, app))
      .flatMap(([runner, { freeMb }]) => makeRoom(appsOn(runner), runner, starvedMb - freeMb) ?? [])
      .sort((a, b) => a.victims.length - b.victims.length)
    if (best !== undefined) return best
  }
  return null
}

function makeRoom(apps: readonly [string, Plan][], runner: string, neededMb: number): Preemption | null {
  const hostsWhere = (test: (host: PlannedHost, plan: Plan) => boolean) =>
    apps.flatMap(([app, plan]) =>
      plan.hosts.filter((host) => host.runner === runner && test(host, plan)).map((host) => ({ app, ...host })),
    )
  let freedMb = hostsWhere((host) => !isActive(host)).reduce((sum, { memoryMb }) => sum + memoryMb, 0)
  const victims = []
  for (const host of hostsWhere((each, plan) => isActive(each) && plan.preemptible.includes(each.id))) {
    if (freedMb >= neededMb) break
    victims.push(host)
    freedMb += host.memoryMb
  }
  return freedMb >= neededMb ? { runner, victims } : null
}

function sortedByName<T>(map: ReadonlyMap<string, T>): [string, T][] {
  return [...map].sort(([a], [b]) => (a < b ? -1 : 1))
}
