import type { Version } from '../../../common/base/ids.js'

/** Interval between two recorded points, as a part of the period covered. */
const SAMPLE_INTERVAL_FRACTION = 1 / 10

interface Sample {
  readonly ms: number
  /** The version of the last write at that time. */
  readonly written: Version
}

/**
 * Remembers up to which version a range was written at earlier times, as one replica saw it. What existed at the start
 * counts as written then.
 */
export class WriteTimeline {
  readonly #windowMs: number
  /** Replaced and never changed: `push` would reserve room for 17, three times in each replica. */
  #samples: readonly Sample[] = []

  constructor(windowMs: number) {
    this.#windowMs = windowMs
  }

  inherit(parent: WriteTimeline): void {
    this.#samples = this.#samples.concat(parent.#samples)
  }

  /**
   * Records a point if one is due; call this often. `written`: the version of the last write. Returns when the next point
   * is due if nothing more is written.
   */
  sample(ms: number, written: Version): number {
    const last = this.#samples.at(-1)
    if (last === undefined || (written > last.written && ms - last.ms >= this.#windowMs * SAMPLE_INTERVAL_FRACTION)) {
      this.#samples = this.#samples.concat({ ms, written })
    }
    while (this.#samples.length > 1 && ms - this.#samples[1]!.ms >= this.#windowMs) {
      this.#samples = this.#samples.slice(1)
    }
    const newest = this.#samples.at(-1)!
    return written > newest.written ? newest.ms + this.#windowMs * SAMPLE_INTERVAL_FRACTION : Number.POSITIVE_INFINITY
  }

  /** The version of the last write `ago` milliseconds before `ms`, or slightly earlier; null if unknown. */
  versionBefore(ms: number, ago = this.#windowMs): Version | null {
    return this.#samples.findLast((sample) => ms - sample.ms >= ago)?.written ?? null
  }
}
