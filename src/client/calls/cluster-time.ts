import type { Version } from '../../common/base/ids.js'
import type { Clock } from '../../common/base/ports.js'
import { versionMs } from '../../common/base/version.js'

/**
 * Estimates the time by which the cluster judges deadlines, from the last version that was new when it arrived. The
 * client's own wall clock may be wrong by any amount.
 */
export class ClusterTime {
  readonly #clock: Clock
  #offsetMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** `version` is that of a node's hello, or of a write that has just been executed. */
  set(version: Version): void {
    this.#offsetMs = versionMs(version) - this.#clock.monotonicMs()
  }

  /** Means nothing before the first hello. */
  nowMs(): number {
    return Math.floor(this.#clock.monotonicMs() + this.#offsetMs)
  }
}
