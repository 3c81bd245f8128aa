import type { HoldfastError } from '../../../common/base/errors.js'
import type { SegmentPage, WatchSegment } from '../merger.js'
import type { FeedDeps } from '../ports.js'

export interface ParkingDeps extends Pick<FeedDeps, 'clock' | 'idle' | 'limits'> {
  readonly timeoutMs: number
  /** Called when a segment is no longer parked. `rotation` selects the replica that has its next changes. */
  onUnparked(segment: WatchSegment, rotation: number, error: HoldfastError | null): void
}

/** What the replies for a segment have shown, on the monotonic clock. */
interface Activity {
  readonly changedAtMs: number
  /** When the segment was last seen caught up and quiet. */
  readonly idleAtMs: number
}

const NEVER = Number.NEGATIVE_INFINITY

/** Decides when the segments of one watch wait in `IdleWatches`, instead of polling for themselves. */
export class Parking {
  readonly #deps: ParkingDeps
  readonly #activity = new WeakMap<WatchSegment, Activity>()
  /** The parked segments, each with the function that unparks it. */
  readonly #parked = new Map<WatchSegment, () => void>()
  readonly #unregister: () => void

  constructor(deps: ParkingDeps) {
    this.#deps = deps
    this.#unregister = deps.idle.register()
  }

  /** Notes the reply to a segment's own poll. A segment that changes often is served faster by such polls. */
  onPage(segment: WatchSegment, { changes, version, history }: SegmentPage): void {
    const nowMs = this.#deps.clock.monotonicMs()
    const changedBeforeMs = this.#activity.get(segment)?.changedAtMs ?? NEVER
    const isBusy = changes.length > 0 && nowMs - changedBeforeMs < this.#deps.limits.changesWaitMs
    this.#activity.set(segment, {
      changedAtMs: changes.length > 0 ? nowMs : changedBeforeMs,
      idleAtMs: isBusy || version < history.version ? NEVER : nowMs,
    })
  }

  /** Parks a segment that has just been idle. The shared poll goes back to its version, so it must not be far behind. */
  maybePark(segment: WatchSegment, rotation: number): boolean {
    const { clock, idle, limits, timeoutMs } = this.#deps
    const activity = this.#activity.get(segment)
    if (activity === undefined || clock.monotonicMs() - activity.idleAtMs > limits.changesWaitMs) return false
    if (!idle.isSharing) return false
    const { start, end, upTo, history } = segment
    const unpark = idle.park({ start, end, after: upTo, history, rotation, timeoutMs }, (unparked) => {
      const { reason } = unparked
      this.#parked.delete(segment)
      this.#activity.set(segment, { ...activity, idleAtMs: reason === 'refresh' ? clock.monotonicMs() : NEVER })
      segment.upTo = unparked.after
      segment.history = unparked.history
      this.#deps.onUnparked(segment, unparked.rotation, typeof reason === 'string' ? null : reason)
    })
    this.#parked.set(segment, unpark)
    return true
  }

  unparkAll(): void {
    for (const unpark of this.#parked.values()) unpark()
  }

  close(): void {
    this.unparkAll()
    this.#unregister()
  }
}
