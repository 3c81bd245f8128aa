import type { Version } from '../../common/base/ids.js'
import { VERSION_TICKS_PER_MS, versionMs } from '../../common/base/version.js'

/** Says that every write up to `version` had been made by the wall time `ms`. */
interface Checkpoint {
  readonly version: Version
  readonly ms: number
}

/**
 * Converts between versions and wall times (decision 0042). A version normally bears the time of its write. But it
 * stays ahead for days after the clocks were, and a backup then records the wall time at which it was taken. Between two
 * such backups the times are unknown, so both conversions err toward restoring less.
 */
export class BackupTimeline {
  readonly #checkpoints: Checkpoint[] = []
  /** The recorded times that contradict the oldest backup. Nothing shows which of the two clocks was wrong. */
  readonly #disputed: Checkpoint[] = []

  /** `ends` has the last version of each backup, in ascending order. `wallTimes` has the times that some recorded. */
  constructor(ends: readonly Version[], wallTimes: ReadonlyMap<Version, number>) {
    const trustedMs: number[] = []
    for (const version of ends) {
      const ms = wallTimes.get(version)
      if (ms === undefined) {
        trustedMs.push(versionMs(version))
        continue
      }
      const firstContradicted = trustedMs.findLastIndex((each) => each <= ms) + 1
      if (!followsJump(trustedMs, firstContradicted, { version, ms })) {
        if (firstContradicted === 0) this.#disputed.push({ version, ms })
        continue
      }
      trustedMs.length = firstContradicted
      this.#checkpoints.push({ version, ms })
    }
  }

  /** The wall time by which every write up to this version had been made. */
  timeOf(version: Version): number {
    const later = this.#checkpoints.filter((each) => each.version >= version)
    return later.reduce((earliest, { ms }) => Math.min(earliest, ms), versionMs(version))
  }

  format(version: Version): string {
    return new Date(this.timeOf(version)).toISOString()
  }

  /** The version that this time would select if the oldest backup had a wrong clock, or null if that makes no difference. */
  disputedVersionAt(ms: number): Version | null {
    const disputed = this.#disputed.findLast((each) => each.ms <= ms)
    return disputed !== undefined && disputed.version > this.versionAt(ms) ? disputed.version : null
  }

  /** The highest version that is known to contain no write after this millisecond. */
  versionAt(ms: number): Version {
    const recorded = this.#checkpoints.findLast((each) => each.ms <= ms)?.version ?? 0
    return Math.max(recorded, (ms + 1) * VERSION_TICKS_PER_MS - 1) as Version
  }
}

/**
 * A wall time that is earlier than the times of earlier backups has two explanations. Either the clocks were ahead when
 * those were taken, or they are behind now. Only the first leaves a matching jump before those backups.
 */
function followsJump(trustedMs: readonly number[], firstContradicted: number, { version, ms }: Checkpoint): boolean {
  const afterMs = trustedMs[firstContradicted]
  if (afterMs === undefined) return true
  const beforeMs = trustedMs[firstContradicted - 1]
  return beforeMs !== undefined && afterMs - beforeMs >= versionMs(version) - ms
}
