import { isActive } from '../deploy/rows.js'
import type { Situation } from './demand.js'
import type { RunnerViews } from './plan.js'

const FAILOVER_HOSTS = 2

/**
 * Returns how many hosts an awake app needs so that it survives the loss of a machine: two if they can be on different
 * runners, and otherwise one (decision 0061). A running host takes over within about a second, whereas a replacement must
 * wait for the runner to expire, and then start. The app's load does not need the second host, so that takes only memory
 * which is free, and never counts as unplaced. Pure.
 */
export function hostsForFailover(
  situation: Situation,
  runners: RunnerViews,
  hasStarvedApp: (runner: string) => boolean,
): number {
  const { plan, release, manifest } = situation
  const { maxHosts, memoryMb } = manifest.settings
  const hosts = plan.hosts.filter((host) => isActive(host) && host.tasks === null)
  const isServing = hosts.some(({ phase, generation }) => phase === 'ready' && generation <= plan.served)
  if (!isServing) return 1
  const used = new Set(hosts.map(({ runner }) => runner))
  // A rollout that was short of memory can leave both hosts on one runner. One then stops, and starts again elsewhere.
  const isCrowded =
    hosts.length > 1 && used.size === 1 && hosts.every(({ generation }) => generation === plan.generation)
  if (isCrowded) return 1
  // A runner on which the release has just crashed may be misconfigured.
  const suspects = plan.crashes.find((crash) => crash.release === release)?.runners ?? []
  const candidates = [...runners].filter(([name, { freeMb, isDraining, isLate }]) => {
    const hasRoom = freeMb >= memoryMb && !hasStarvedApp(name) && !suspects.includes(name)
    // A late runner is probably dead, and a host there would only hold up a rollout until it expires.
    return !isDraining && (used.has(name) || (hasRoom && !isLate))
  })
  return candidates.length >= FAILOVER_HOSTS ? Math.min(FAILOVER_HOSTS, maxHosts) : 1
}
