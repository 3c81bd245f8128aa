import type { Version } from '../../../common/base/ids.js'

/** Interval between two recorded points, as a part of the period covered. */
const STEP = 1 / 10

interface Moment {
  readonly ms: number
  /** The version of the last write at that time. */
  readonly written: Version
}

/**
 * Remembers up to which version a range was written at earlier times, as one replica saw it. What existed at the start
 * counts as written then.
 */
export class Past {
  readonly #reachMs: number
  /** Replaced and never changed: `push` would reserve room for 17, three times in each replica. */
  #moments: readonly Moment[] = []

  constructor(reachMs: number) {
    this.#reachMs = reachMs
  }

  inherit(parent: Past): void {
    this.#moments = this.#moments.concat(parent.#moments)
  }

  /**
   * Records a point if one is due; call this often. `written`: the version of the last write. Returns when the next point
   * is due if nothing more is written.
   */
  look(ms: number, written: Version): number {
    const last = this.#moments.at(-1)
    if (last === undefined || (written > last.written && ms - last.ms >= this.#reachMs * STEP)) {
      this.#moments = this.#moments.concat({ ms, written })
    }
    while (this.#moments.length > 1 && ms - this.#moments[1]!.ms >= this.#reachMs) {
      this.#moments = this.#moments.slice(1)
    }
    const newest = this.#moments.at(-1)!
    return written > newest.written ? newest.ms + this.#reachMs * STEP : Number.POSITIVE_INFINITY
  }

  /** The version of the last write `ago` milliseconds before `ms`, or slightly earlier; null if unknown. */
  before(ms: number, ago = this.#reachMs): Version | null {
    return this.#moments.findLast((moment) => ms - moment.ms >= ago)?.written ?? null
  }
}
