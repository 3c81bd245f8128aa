/**
 * Keeps the hosts of an app on machines that can reach each other (decision 0061). Two hosts that reach the store but not
 * each other both consider every shard theirs. That is safe, but they keep taking the shards from each other, and calls
 * take seconds.
 *
 * Hosts that were replaced on the other side move back one at a time after the partition. Only the scaler remembers it,
 * so if another runner takes that role meanwhile, they stay until a runner joins or the app is deployed.
 */
import { isActive, type Plan } from '../deploy/rows.js'
import { type RunnerViews, stopHosts } from './plan.js'

/**
 * Stops the hosts of one runner, if two runners with hosts cannot reach each other. A late runner is left alone: it is
 * probably dead, and must not be the reason for stopping the hosts that have survived.
 */
export function stopPartitionedHosts(plan: Plan, runners: RunnerViews): Plan {
  const used = runnersWithHosts(plan).filter((name) => !runners.get(name)!.isLate)
  const cuts = (name: string) => used.filter((other) => arePartitioned(runners, name, other)).length
  const reports = (name: string) => [...runners.values()].filter(({ unreachable }) => unreachable.includes(name)).length
  // In a tie, the runner with the oldest host stays.
  const [worst] = used
    .filter((name) => cuts(name) > 0)
    .reverse()
    .sort((a, b) => cuts(b) - cuts(a) || reports(b) - reports(a))
  // Reports arrive one by one, so the other side may just have lost its hosts. Wait until their replacements are ready.
  const serving = plan.hosts.filter(({ phase, runner }) => phase === 'ready' && used.includes(runner))
  if (serving.length > 0 && serving.every(({ runner }) => runner === worst)) return plan
  return stopHosts(
    plan,
    plan.hosts.filter(({ runner }) => runner === worst),
  )
}

/** Keeps an app's new hosts off the runners that are partitioned from its present ones. */
export class PartitionTracker {
  /** When each runner was last seen partitioned. */
  #partitionedAt = new Map<string, number>()

  /** Sets `freeMb` to 0 for partitioned runners, so that they get no new hosts, and fills in `partitionedAt`. */
  usableRunners(plan: Plan, runners: RunnerViews, nowMs: number): RunnerViews {
    const used = runnersWithHosts(plan)
    const views = new Map(runners)
    this.#partitionedAt = new Map([...this.#partitionedAt].filter(([name]) => runners.has(name)))
    for (const [name, view] of runners) {
      const isPartitioned = !used.includes(name) && used.some((other) => arePartitioned(runners, name, other))
      if (isPartitioned) this.#partitionedAt.set(name, nowMs)
      const partitionedAt = this.#partitionedAt.get(name) ?? 0
      views.set(name, { ...view, partitionedAt, freeMb: isPartitioned ? 0 : view.freeMb })
    }
    return views
  }
}

function runnersWithHosts({ hosts }: Plan): string[] {
  return [...new Set(hosts.filter(isActive).map(({ runner }) => runner))]
}

function arePartitioned(runners: RunnerViews, a: string, b: string): boolean {
  return runners.get(a)!.unreachable.includes(b) || runners.get(b)!.unreachable.includes(a)
}
