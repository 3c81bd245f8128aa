/** Moves hosts to a runner that has joined or returned, so that they do not stay crowded on the others. Pure. */

import { hash } from '../../app/for-runners.js'
import type { Plan, PlannedHost } from '../deploy/rows.js'
import { hasLongTask, type Situation } from './demand.js'
import type { RunnerViews } from './plan.js'

/** A runner gets hosts from others after this long, plus as much again at most. Apps thus see each other's moves. */
const SETTLE_MS = 15_000

/**
 * Marks at most one host as moving, after which it is replaced like an outdated one. A host moves only to a runner that
 * joined or came back from a partition after the host was created. So its replacement stays until that happens again.
 */
export function rebalance(app: string, situation: Situation, runners: RunnerViews): Plan {
  const { plan, nowMs } = situation
  const isSettled = ({ phase, isMoving }: PlannedHost) => phase === 'ready' && !isMoving
  if (plan.served < plan.generation || plan.crashes.length > 0 || !plan.hosts.every(isSettled)) return plan
  const hostsOn = (name: string) => plan.hosts.filter(({ runner }) => runner === name).length
  const settledBeforeMs = nowMs - SETTLE_MS - (Math.abs(hash(app)) % SETTLE_MS)
  const hasBetterRunner = ({ runner, memoryMb, createdAt }: PlannedHost) =>
    [...runners].some(([name, { freeMb, joinedAt, partitionedAt = 0, isDraining }]) => {
      const arrivedAt = Math.max(joinedAt, partitionedAt)
      if (isDraining || freeMb < memoryMb || arrivedAt <= createdAt || arrivedAt > settledBeforeMs) return false
      const surplus = hostsOn(runner) - hostsOn(name)
      if (surplus > 1) return true
      // Only a new runner attracts hosts by its free memory. One that was partitioned has much of it because it lost its
      // hosts, and its link may fail again.
      return surplus === 1 && joinedAt > createdAt && freeMb - runners.get(runner)!.freeMb >= 2 * memoryMb
    })
  const moved = plan.hosts.find(
    (host) => host.tasks === null && !hasLongTask(situation, host.id) && hasBetterRunner(host),
  )
  if (moved === undefined) return plan
  return { ...plan, hosts: plan.hosts.map((host) => (host === moved ? { ...host, isMoving: true } : host)) }
}
