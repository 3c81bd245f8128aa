import type { LogIndex, RangeId, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import { nextVersion } from '../../../common/base/version.js'
import type { Violations } from './violations.js'

/** The fraction by which a process's clock may run faster than virtual time. */
const DRIFT = 0.1

/** The cluster's configured retention times, in milliseconds. */
export interface RetentionTimes {
  readonly historyMs: number
  /** The retention of request outcomes. Null if the session table is so small that it may evict them earlier. */
  readonly sessionsMs: number | null
}

interface Thresholds {
  readonly history: Version
  readonly sessions: Version
}

interface RangeTimeline {
  thresholds: Thresholds
  readonly samples: { readonly ms: number; readonly clock: Version }[]
}

/**
 * Checks that no range discards MVCC history or request outcomes too early, even if clocks are wrong. Everything below
 * the GC threshold or the session expiry threshold must have existed for the configured retention time.
 */
export class RetentionChecker {
  readonly #violations: Violations
  readonly #retention: RetentionTimes
  readonly #nowMs: () => number
  readonly #ranges = new Map<RangeId, RangeTimeline>()

  constructor(violations: Violations, retention: RetentionTimes, nowMs: () => number) {
    this.#violations = violations
    this.#retention = retention
    this.#nowMs = nowMs
  }

  /** Call this when an entry is applied for the first time by any replica. */
  onApplied(
    { range, index, clock }: { range: RangeId; index: LogIndex; clock: Version },
    thresholds: Thresholds,
    hasAbsorbed = false,
  ): void {
    const ms = this.#nowMs()
    const timeline = this.#ranges.getOrInsert(range, { thresholds, samples: [] })
    timeline.samples.push({ ms, clock })
    const { historyMs, sessionsMs } = this.#retention
    for (const [what, name, retentionMs] of [
      ['history', 'history', historyMs],
      ['outcomes', 'sessions', sessionsMs ?? 0],
    ] as const) {
      const threshold = thresholds[name]
      // Only increases are checked, because a range created by a split inherits its parent's thresholds. A merge
      // adopts those of the absorbed range.
      if (threshold <= timeline.thresholds[name] || hasAbsorbed) continue
      const old = timeline.samples.findLast((sample) => sample.ms <= ms - retentionMs * (1 - DRIFT))
      // `old` is the newest entry whose retention has passed, so the threshold may rise to just above it. If the range
      // has no such entry, it may still discard what precedes its first entry: that data was inherited in a split, and
      // its age is unknown.
      this.#violations.require(
        threshold <= (old === undefined ? timeline.samples[0]!.clock : nextVersion(old.clock)),
        () => `range ${range} discards ${what} below ${threshold} at entry ${index}, younger than ${retentionMs} ms`,
      )
    }
    timeline.thresholds = thresholds
  }

  /** The range's clock this many milliseconds ago. */
  appliedBefore(range: RangeId, agoMs: number): Version {
    const ms = this.#nowMs() - agoMs
    return this.#ranges.get(range)?.samples.findLast((sample) => sample.ms <= ms)?.clock ?? NO_VERSION
  }
}
