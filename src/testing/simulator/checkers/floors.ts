import type { LogIndex, RangeId, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import { nextVersion } from '../../../common/base/version.js'
import type { Violations } from './violations.js'

/** Clocks of processes may be this much faster than real time. */
const DRIFT = 0.1

/** How long the cluster is configured to keep data, in milliseconds. */
export interface KeptFor {
  readonly historyMs: number
  /** Null: outcomes may be dropped earlier, if a range has too many. */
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
 * No range drops history or outcomes of requests too early, whatever the clocks show: everything below a floor must
 * have existed for the configured time.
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
      // A range created by a split starts with the floors of its parent.
      if (floor <= known.floors[name]) continue
      const old = known.moments.findLast((moment) => moment.ms <= ms - keptMs * (1 - DRIFT))
      // Data that a range has from before the split is older than its first entry, by an unknown time.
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
