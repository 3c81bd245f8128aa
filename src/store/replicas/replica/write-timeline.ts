import type { Version } from '../../../common/base/ids.js'

/** The interval between two samples, as a fraction of the window. */
const SAMPLE_INTERVAL_FRACTION = 1 / 10

interface Sample {
  readonly ms: number
  /** The version of the last write at that time. */
  readonly written: Version
}

/**
 * Samples a range's last written version over a sliding window of monotonic time, to answer questions such as "what had
 * been written ten minutes ago?". Data that existed at startup counts as written at startup.
 */
export class WriteTimeline {
  readonly #windowMs: number
  /** Copied on change to save memory: `push` would make V8 reserve 17 slots, and each replica has three timelines. */
  #samples: readonly Sample[] = []

  constructor(windowMs: number) {
    this.#windowMs = windowMs
  }

  /** Copies the samples of the range that this one was split from. */
  inherit(parent: WriteTimeline): void {
    this.#samples = this.#samples.concat(parent.#samples)
  }

  /**
   * Records a sample if one is due. `written` is the version of the last write. Returns the time at which the next
   * sample is due, assuming no further writes.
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
