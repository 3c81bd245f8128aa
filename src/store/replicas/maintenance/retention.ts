import type { Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { maxVersion, nextVersion, VERSION_TICKS_PER_MS } from '../../../common/base/version.js'
import { WriteTimeline } from './write-timeline.js'
import { OldestReadTracker } from '../reads/oldest-read-tracker.js'

/**
 * From which version on a range's history and the outcomes of its requests are to be kept, as one of its replicas sees
 * it.
 *
 * This uses the monotonic clock, as log time may start a day behind and then be corrected: ten minutes of log time
 * could then pass at once. The clock decides only when a floor is proposed. What is dropped depends on the floor in the
 * command, which all replicas apply alike, and any floor is safe at any time: a request for older data gets an error. A
 * replica that has just started does not know the time before, and so keeps data longer.
 */
export class Retention {
  readonly readers: OldestReadTracker
  readonly #limits: Limits
  readonly #monotonicMs: () => number
  readonly #sessions: WriteTimeline
  readonly #history: WriteTimeline
  /** The longest history that readers can make the range keep. */
  readonly #pinnedHistory: WriteTimeline
  #written: Version
  #nextSampleMs = 0

  /** `clock`: the range's clock when this replica starts. */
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
   * The range was just split from `parent`. With ascending keys the youngest range splits again and again: if each began
   * without a past, its floors would never rise.
   */
  inherit(parent: Retention): void {
    this.#sessions.inherit(parent.#sessions)
    this.#history.inherit(parent.#history)
    this.#pinnedHistory.inherit(parent.#pinnedHistory)
    const { lowest } = parent.readers
    if (lowest !== null) this.readers.record(lowest)
  }

  /** An entry has written records or outcomes of requests. */
  recordWrite(version: Version): void {
    this.#written = maxVersion(this.#written, version)
    this.#nextSampleMs = 0
  }

  /** Call this often. */
  poll(): void {
    const nowMs = this.#monotonicMs()
    if (nowMs < this.#nextSampleMs) return
    const timelines = [this.#sessions, this.#history, this.#pinnedHistory]
    this.#nextSampleMs = Math.min(...timelines.map((timeline) => timeline.sample(nowMs, this.#written)))
  }

  get sessionExpiryTarget(): Version {
    return thresholdAbove(this.#sessions.versionBefore(this.#monotonicMs()))
  }

  /** Where the history to be kept begins if nobody reads at old versions. */
  get gcTarget(): Version {
    return thresholdAbove(this.#history.versionBefore(this.#monotonicMs()))
  }

  /** The same with readers, which can extend it by a day at most. */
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
   * The oldest version that is read here, if other replicas might soon drop it; else null. A replica that started
   * recently does not know what they drop, and reports any version.
   */
  get oldRead(): Version | null {
    const { lowest } = this.readers
    if (lowest === null) return null
    const old = this.#history.versionBefore(this.#monotonicMs(), this.#limits.historyRetentionMs / 2)
    return old === null || lowest <= old ? lowest : null
  }

  /** By how many milliseconds of log time readers extend the history that is kept. */
  get historyHeldMs(): number {
    const { lowest } = this.readers
    if (lowest === null || lowest === NO_VERSION) return 0
    return Math.max(0, Math.round((this.gcTarget - lowest) / VERSION_TICKS_PER_MS))
  }
}

function thresholdAbove(written: Version | null): Version {
  return written === null ? NO_VERSION : nextVersion(written)
}
