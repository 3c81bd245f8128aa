import { type Descriptor, voterNodes } from '../../../../common/base/descriptor.js'
import type { PlacementProgress } from '../../../../common/base/placement.js'
import type { ClusterView } from '../../../placement/cluster-view.js'
import { remainingMoves } from '../../../placement/plan.js'

const WINDOW_MS = 300_000
const SAMPLE_INTERVAL_MS = 5_000
/** The membership changes of a move take time even if the range is empty. They count as this much data. */
const REPLICA_OVERHEAD_BYTES = 2 ** 20

/**
 * The sizes of the replicas that remain to be copied: by the allocator's moves, and by leaders that are replacing a
 * replica which its node has lost.
 */
export function pendingCopies(view: ClusterView, descriptors: readonly Descriptor[]): number[] {
  const replaced = new Set(descriptors.filter(isReplacingReplica).map(({ range }) => range))
  const moves = remainingMoves(view).filter(({ to }) => to !== null)
  return [...moves, ...view.ranges.filter(({ range }) => replaced.has(range))].map(({ bytes }) => bytes ?? 0)
}

export function isReplacingReplica(descriptor: Descriptor): boolean {
  return descriptor.replicas.some(({ role, node }) => role === 'learner' && voterNodes(descriptor).includes(node))
}

/**
 * Estimates when the pending copies will be done, from how fast the backlog has shrunk since its recent peak. Unlike
 * dividing by the snapshot rate, that accounts for compression, parallel moves, backoff and ranges that keep growing.
 */
export class ProgressEstimator {
  readonly #nowMs: () => number
  #samples: { readonly atMs: number; readonly backlog: number }[] = []

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  get isSampleDue(): boolean {
    const last = this.#samples.at(-1)
    return last === undefined || this.#nowMs() - last.atMs >= SAMPLE_INTERVAL_MS
  }

  /** Records the current result of `pendingCopies`. */
  update(copies: readonly number[]): PlacementProgress | null {
    const atMs = this.#nowMs()
    const remainingBytes = copies.reduce((sum, bytes) => sum + bytes, 0)
    const backlog = remainingBytes + copies.length * REPLICA_OVERHEAD_BYTES
    this.#samples = this.#samples.filter((sample) => backlog > 0 && atMs - sample.atMs <= WINDOW_MS)
    if (backlog === 0) return null
    if (this.isSampleDue) this.#samples.push({ atMs, backlog })
    const peak = this.#samples.reduce((highest, sample) => (sample.backlog > highest.backlog ? sample : highest))
    const isShrinking = backlog < peak.backlog && atMs > peak.atMs
    const remainingMs = isShrinking ? Math.round((backlog * (atMs - peak.atMs)) / (peak.backlog - backlog)) : null
    return { remainingReplicas: copies.length, remainingBytes, remainingMs }
  }
}
