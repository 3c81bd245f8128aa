import type { IncarnationId } from '../../common/base/ids.js'

const MARKS_PER_MS = 2 ** 10
const WALL_MS_MAX = Math.floor(Number.MAX_SAFE_INTEGER / MARKS_PER_MS)

/**
 * Creates a rejoin mark: the id that a node adds to its history when it discards its replicas and rejoins the cluster.
 * The high bits hold the time, and the low ten bits are random.
 *
 * Peers need the time after a recovery from quorum loss. They accept a node that the recovery declared lost only if the
 * node discarded its replicas after that recovery.
 */
export function rejoinMark(wallMs: number, random: number): IncarnationId {
  const ms = Math.min(Math.max(Math.floor(wallMs), 1), WALL_MS_MAX)
  return (ms * MARKS_PER_MS + (random % MARKS_PER_MS)) as IncarnationId
}

/** Whether the mark was created before the given time. */
export function isCreatedBefore(mark: IncarnationId, wallMs: number): boolean {
  return mark / MARKS_PER_MS < wallMs
}
