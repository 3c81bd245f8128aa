import type { Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { maxVersion, nextVersion, VERSION_TICKS_PER_MS } from '../../../common/base/version.js'
import { OldestReadTracker } from './oldest-read-tracker.js'
import { WriteTimeline } from './write-timeline.js'

/**
 * Computes how far a range may advance its GC threshold, below which old MVCC versions are deleted, and its session
 * expiry threshold, below which request outcomes are forgotten. `ThresholdAdvancer` proposes the results.
 *
 * Versions are timestamps, but they do not reliably tell the age of data: if the cluster's clocks start a day behind
 * and are then corrected, everything looks a day old. So ages are measured on the local monotonic clock. A replica that
 * has just started does not know the age of its data, and retains it longer.
 *
 * Using a local clock is safe because it only affects what is proposed. All replicas apply the threshold in the
 * command, and a request for older data gets an error.
 */
export class Retention {
  readonly readers: OldestReadTracker
  readonly #limits: Limits
  readonly #monotonicMs: () => number
  /**
   * Tells which version had been written `sessionRetentionMs` ago. `#history` does the same for `historyRetentionMs`.
   */
  readonly #sessions: WriteTimeline
  readonly #history: WriteTimeline
  /** Like `#history`, but longer by `historyPinMsMax`, the most that readers can delay garbage collection. */
  readonly #pinnedHistory: WriteTimeline
  /** The version of the range's last write. */
  #written: Version
  #nextSampleMs = 0

  /** `clock` is the version of the last applied entry when this replica starts. */
  constructor(limits: Limits, monotonicMs: () => number, clock: Version) {
    this.#limits = limits
    this.#monotonicMs = monotonicMs
    this.#written = clock
    this.readers = new OldestReadTracker(limits.readPinMs, monotonicMs)
    this.#sessions = new WriteTimeline(limits.sessionRetentionMs)
    this.#history = new WriteTimeline(limits.historyRetentionMs)
    this.#pinnedHistory = new WriteTimeline(limits.historyRetentionMs + limits.historyPinMsMax)
  }

  /**
   * Copies the timelines of the parent of a split. With ascending keys the newest range splits repeatedly, and its
   * thresholds would never rise if each child started with empty timelines.
   */
  inherit(parent: Retention): void {
    this.#sessions.inherit(parent.#sessions)
    this.#history.inherit(parent.#history)
    this.#pinnedHistory.inherit(parent.#pinnedHistory)
    const { lowest } = parent.readers
    if (lowest !== null) this.readers.record(lowest)
  }

  /** Call this when an entry has written records or request outcomes. */
  recordWrite(version: Version): void {
    this.#written = maxVersion(this.#written, version)
    this.#nextSampleMs = 0
  }

  /** Samples the timelines. Call it often. */
  poll(): void {
    const nowMs = this.#monotonicMs()
    if (nowMs < this.#nextSampleMs) return
    const timelines = [this.#sessions, this.#history, this.#pinnedHistory]
    this.#nextSampleMs = Math.min(...timelines.map((timeline) => timeline.sample(nowMs, this.#written)))
  }

  get sessionExpiryTarget(): Version {
    return thresholdAbove(this.#sessions.versionBefore(this.#monotonicMs()))
  }

  /** The target GC threshold, ignoring readers. */
  get gcTarget(): Version {
    return thresholdAbove(this.#history.versionBefore(this.#monotonicMs()))
  }

  /** The target GC threshold, held back for readers by at most `historyPinMsMax`. */
  get gcTargetWithReaders(): Version {
    const { gcTarget } = this
    const { lowest } = this.readers
    if (lowest === null || lowest >= gcTarget) return gcTarget
    const least = thresholdAbove(this.#pinnedHistory.versionBefore(this.#monotonicMs()))
    if (lowest >= least) return lowest
    if (lowest > NO_VERSION) this.#limits.hit('historyPinMsMax')
    return least
  }

  /**
   * The version that a follower should report to its leader to protect ongoing reads from garbage collection, or null.
   * It is the oldest version being read, once that has reached half the retention period. A recently started replica
   * cannot judge a version's age, so it always reports it.
   */
  get oldRead(): Version | null {
    const { lowest } = this.readers
    if (lowest === null) return null
    const old = this.#history.versionBefore(this.#monotonicMs(), this.#limits.historyRetentionMs / 2)
    return old === null || lowest <= old ? lowest : null
  }

  /** How far readers are holding the GC threshold back, in milliseconds. */
  get historyHeldMs(): number {
    const { lowest } = this.readers
    if (lowest === null || lowest === NO_VERSION) return 0
    return Math.max(0, Math.round((this.gcTarget - lowest) / VERSION_TICKS_PER_MS))
  }
}

function thresholdAbove(written: Version | null): Version {
  return written === null ? NO_VERSION : nextVersion(written)
}
