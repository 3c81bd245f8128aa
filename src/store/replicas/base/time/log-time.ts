import { type ClockReading, LogClock } from '../../../../common/base/hlc.js'
import type { NodeId, Version } from '../../../../common/base/ids.js'
import { NO_VERSION } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Clock } from '../../../../common/base/ports.js'
import { versionAt, versionMs } from '../../../../common/base/version.js'
import type { NodeClocks } from '../../../../common/protocol/status.js'

/**
 * If the wall clock jumps by more than this relative to the monotonic clock, the readings of peer clocks are discarded.
 */
const CLOCK_GAP_MS = 1_000

/**
 * Log time is this node's estimate of the cluster's time. Commands get their versions (MVCC timestamps) from it when
 * they are proposed to a Raft log.
 *
 * The local clock alone is not good enough. Versions never decrease, so one leader whose clock is an hour ahead would
 * push its range an hour into the future. Log time is therefore unknown until the clocks of a majority have been
 * observed. Waiting delays no write, because a leader has heard from a majority by the time it is elected.
 */
export class LogTime {
  readonly #clock: Pick<Clock, 'wallMs' | 'monotonicMs'>
  readonly #logClock: LogClock
  readonly #aheadMsMax: number
  #last: ClockReading | null = null
  #now: Version = NO_VERSION
  #versionMax: Version = NO_VERSION
  #clusterMs: number | null = null
  #isReliable = false

  constructor(clock: Pick<Clock, 'wallMs' | 'monotonicMs'>, limits: Limits) {
    this.#clock = clock
    this.#aheadMsMax = limits.versionAheadMsMax
    this.#logClock = new LogClock(limits)
  }

  /** Requires the clocks of a majority of `nodes` nodes to be known, counting this node's own. */
  requireMajorityOf(nodes: number): void {
    this.#logClock.requireMajorityOf(nodes)
  }

  observePeerClock(node: NodeId, reading: ClockReading): void {
    this.#logClock.observe({ node, ...reading })
  }

  /**
   * Reports the last timestamp of a local Raft log. If it is far ahead of the clocks, log time continues from there at
   * the next `read`. Otherwise versions would stand still until the clocks had caught up.
   */
  observeLog(timestamp: Version): void {
    if (timestamp > this.#versionMax && this.#clusterMs !== null)
      this.#logClock.catchUpWithLog(versionMs(timestamp), this.#last!)
  }

  /** Reads both clocks. Call this once at the start of each loop iteration. */
  read(): void {
    const own = { wallMs: this.#clock.wallMs(), monotonicMs: this.#clock.monotonicMs() }
    this.#distrustAfterGap(own)
    this.#clusterMs = null
    this.#isReliable = false
    if (!this.#logClock.isKnown) return
    this.#clusterMs = this.#logClock.upperMedianMs(own)
    this.#now = versionAt(this.#logClock.logTimeMs(own))
    this.#versionMax = this.#logClock.versionMax(own)
    this.#isReliable = !this.#logClock.isUncertain(own)
  }

  /** The lowest version for a command proposed now. */
  get now(): Version {
    return this.#now
  }

  /** The highest version accepted from a client. */
  get versionMax(): Version {
    return this.#versionMax
  }

  /**
   * Log time plus `versionAheadMsMax`. A reader may ask a leader to advance its Raft log to some version with an empty
   * entry, but not beyond this one.
   */
  get horizon(): Version {
    return versionAt(versionMs(this.#now) + this.#aheadMsMax)
  }

  /** Whether `versionMax` can be trusted. Right after startup, most of the few clocks observed may be wrong. */
  get isReliable(): boolean {
    return this.#isReliable
  }

  /** The cluster's current time in milliseconds since the epoch; null if too few clocks are known. */
  get clusterMs(): number | null {
    return this.#clusterMs
  }

  /** How far log time is ahead of the nodes' clocks, in milliseconds, because most of them once were. Never negative. */
  get leadMs(): number {
    return this.#clusterMs === null ? 0 : Math.max(0, versionMs(this.#now) - this.#clusterMs)
  }

  /** The readings of the last `read`, or undefined if too few clocks are known. */
  get clocks(): NodeClocks | undefined {
    if (this.#clusterMs === null || this.#last === null) return undefined
    return {
      ownMs: Math.ceil(this.#last.wallMs),
      medianMs: Math.ceil(this.#clusterMs),
      versionMs: versionMs(this.#now),
    }
  }

  /**
   * How far this node's wall clock is ahead of the cluster's time, in milliseconds; negative if behind, 0 if too few
   * clocks are known.
   */
  get aheadMs(): number {
    if (!this.#logClock.isKnown) return 0
    return this.#logClock.differenceMs({ wallMs: this.#clock.wallMs(), monotonicMs: this.#clock.monotonicMs() })
  }

  /**
   * Detects that the wall clock has jumped relative to the monotonic clock, because it was set or the machine was
   * suspended. The readings of peer clocks may then be stale, so everything that needs the current time waits for new
   * readings from a majority.
   */
  #distrustAfterGap(own: ClockReading): void {
    const last = this.#last
    this.#last = own
    if (last === null) return
    const gapMs = own.wallMs - last.wallMs - (own.monotonicMs - last.monotonicMs)
    if (Math.abs(gapMs) > CLOCK_GAP_MS) this.#logClock.invalidateReadings()
  }
}
