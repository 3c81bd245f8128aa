import type { LogIndex, RangeId, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import { nextVersion } from '../../../common/base/version.js'
import type { Violations } from './violations.js'

/** The fraction by which a process's clock may run faster than virtual time. */
const DRIFT = 0.1

/** The cluster's configured retention times, in milliseconds. */
export interface KeptFor {
  readonly historyMs: number
  /** The retention of request outcomes. Null if the session table is so small that it may evict them earlier. */
  readonly sessionsMs: number | null
}

interface Floors {
  readonly history: Version
  readonly sessions: Version
}

interface Known {
  floors: Floors
  readonly moments: { readonly ms: number; readonly clock: Version }[]
}

/**
 * Checks that no range discards MVCC history or request outcomes too early, even if clocks are wrong. Everything below
 * the GC threshold or the session expiry threshold must have existed for the configured retention time.
 */
export class FloorChecker {
  readonly #violations: Violations
  readonly #kept: KeptFor
  readonly #nowMs: () => number
  readonly #ranges = new Map<RangeId, Known>()

  constructor(violations: Violations, kept: KeptFor, nowMs: () => number) {
    this.#violations = violations
    this.#kept = kept
    this.#nowMs = nowMs
  }

  /** Call this when an entry is applied for the first time by any replica. */
  applied({ range, index, clock }: { range: RangeId; index: LogIndex; clock: Version }, floors: Floors): void {
    const ms = this.#nowMs()
    const known = this.#ranges.get(range) ?? { floors, moments: [] }
    this.#ranges.set(range, known)
    known.moments.push({ ms, clock })
    const { historyMs, sessionsMs } = this.#kept
    for (const [what, name, keptMs] of [
      ['history', 'history', historyMs],
      ['outcomes', 'sessions', sessionsMs ?? 0],
    ] as const) {
      const floor = floors[name]
      // Only increases are checked, because a range created by a split inherits its parent's thresholds.
      if (floor <= known.floors[name]) continue
      const old = known.moments.findLast((moment) => moment.ms <= ms - keptMs * (1 - DRIFT))
      // Data inherited from before a split is older than the range's first entry by an unknown time, so it may be
      // discarded.
      this.#violations.require(
        floor <= (old === undefined ? known.moments[0]!.clock : nextVersion(old.clock)),
        () => `range ${range} lets go of ${what} below ${floor} at entry ${index}, younger than ${keptMs} ms`,
      )
    }
    known.floors = floors
  }

  /** The range's clock this many milliseconds ago. */
  appliedBefore(range: RangeId, agoMs: number): Version {
    const ms = this.#nowMs() - agoMs
    return this.#ranges.get(range)?.moments.findLast((moment) => moment.ms <= ms)?.clock ?? NO_VERSION
  }
}
