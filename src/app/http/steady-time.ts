import type { Clock } from '../../common/base/ports.js'

/** The time runs at least this fast, which lets a browser's own estimate get at most 40 ms ahead between two heartbeats. */
const RATE_MIN = 0.98

/**
 * Returns a function that follows an estimate of the cluster's time, but slows down instead of stepping back.
 *
 * A process that is not a host estimates the time from heartbeats, and so can fall behind by a second at once. The keys of
 * its browsers carry the time that it has told them before, and would be refused for being in the future.
 */
export function steadyTime(clock: Pick<Clock, 'monotonicMs'>, estimateMs: () => number): () => number {
  let last = { timeMs: Number.NEGATIVE_INFINITY, monotonicMs: 0 }
  return () => {
    const monotonicMs = clock.monotonicMs()
    const earliestMs = last.timeMs + RATE_MIN * (monotonicMs - last.monotonicMs)
    last = { timeMs: Math.max(estimateMs(), earliestMs), monotonicMs }
    return Math.floor(last.timeMs)
  }
}
