import { assert } from './assert.js'
import type { NodeId, Version } from './ids.js'
import type { Limits } from './limits.js'
import { versionAt } from './version.js'

/** A simultaneous reading of this node's wall clock and monotonic clock. */
export interface ClockReading {
  readonly wallMs: number
  readonly monotonicMs: number
}

/**
 * Log time (see {@link LogClock}) runs at most this much faster or slower than the monotonic clock while it converges
 * on the median of the nodes' wall clocks.
 */
export const SLEW = 1 / 10
/**
 * If log time lags the median by more than this, it started from wrong clocks, or all clocks were wrong and have been
 * corrected.
 */
const LAG_MS_MAX = 1_000
/**
 * How long such a lag must last before log time jumps forward. It is also the length of the warm-up period after log
 * time is first read, during which log time jumps without waiting.
 */
const JUMP_AFTER_MS = 10_000
/** A Raft log that is this far ahead of the clocks was written while they were wrong. */
export const LOG_AHEAD_MS = 10_000
/** The clock of a node that has been silent for this long is ignored, if enough other nodes remain. */
const READING_TTL_MS = 3_600_000

/** The last reading of another node's wall clock. */
interface PeerReading {
  /** The peer's wall clock minus our monotonic clock. */
  readonly offsetMs: number
  /** Our monotonic time when the reading arrived. */
  atMs: number
  /**
   * The reading predates a jump between our own two clocks. It is still correct if our wall clock was stepped, but too
   * early if the machine was suspended.
   */
  isSuspect?: true
}

interface PeerOffsets {
  readonly offsetsMs: readonly number[]
  /** Monotonic time at which the next reading expires, and the offsets must be selected again. */
  readonly untilMs: number
  readonly isSuspect: boolean
}

/**
 * Provides "log time", the physical part of the hybrid logical clock from which versions (MVCC timestamps) are made.
 * For the logical part, a leader assigns versions above every version that it has seen.
 *
 * A node cannot simply use its own wall clock: if that were an hour fast, other nodes would reject its versions. So log
 * time follows the median of the wall clocks of all known nodes, including this one. With an even number of clocks
 * there are two medians, and log time uses the lower. The rules are:
 *
 * - Log time advances with the monotonic clock, and slews towards the median by running up to 10% faster or slower.
 * - It never goes back, so a first value that is too high cannot be undone. A cluster member therefore reads it only
 *   after observing a majority of the clocks (`isKnown`).
 * - It may jump forward. If the first majority is two clocks, one of them a day slow, log time starts a day behind, and
 *   slewing would take ten days. So it jumps: immediately if it has just started, otherwise once the lag has persisted.
 *   Jumps do not shorten history retention, which is measured on the monotonic clock.
 *
 * `versionMax` is the highest version accepted from other nodes and clients. It follows the upper median, so that a
 * node with a slow clock does not reject versions that the others created.
 */
export class LogClock {
  readonly #versionAheadMsMax: number
  readonly #readings = new Map<NodeId, PeerReading>()
  /** The largest number of nodes in any range that has a replica on this node. */
  #nodes = 1
  #last: { readonly logMs: number; readonly monotonicMs: number } | null = null
  /** Monotonic time at which log time was first read, or null if it has not been. */
  #startedAtMs: number | null = null
  /** Monotonic time since which log time has lagged the median, or null if it does not lag. */
  #behindSinceMs: number | null = null

  /** Monotonic time at which a peer's clock last appeared to go backwards. */
  #setBackMs = Number.NEGATIVE_INFINITY

  /** Caches the medians for the last reading, because each loop iteration needs them three times. */
  #cachedMedians: (ClockReading & { readonly lowerMs: number; readonly upperMs: number }) | null = null

  /** Caches the peers' sorted offsets until the first of them expires. Null if they must be recomputed. */
  #peerOffsets: PeerOffsets | null = null

  constructor({ versionAheadMsMax }: Pick<Limits, 'versionAheadMsMax'>) {
    this.#versionAheadMsMax = versionAheadMsMax
  }

  /** Makes `isKnown` false until the clocks of a majority of this many nodes have been observed. */
  requireMajorityOf(nodes: number): void {
    this.#nodes = nodes
    if (nodes > 1) for (const [node, { isSuspect }] of this.#readings) if (isSuspect) this.#readings.delete(node)
    this.#clearCache()
  }

  /** Whether a majority of the clocks has been observed, counting this node's own. */
  get isKnown(): boolean {
    return this.#readings.size + 1 > this.#nodes >> 1
  }

  /** Records another node's wall clock, as its frame carried it, and our monotonic clock when the frame arrived. */
  observe(reading: { node: NodeId; wallMs: number; monotonicMs: number }): void {
    const { node, wallMs, monotonicMs } = reading
    const offsetMs = wallMs - monotonicMs
    const before = this.#readings.get(node)
    // Thousands of frames arrive, each with a slightly different delay. A change below 1 ms keeps the cached medians.
    const isCurrent = before !== undefined && !before.isSuspect && isFresh(before, monotonicMs)
    if (isCurrent && Math.abs(offsetMs - before.offsetMs) < 1) {
      before.atMs = monotonicMs
      return
    }
    if (before !== undefined && before.offsetMs - offsetMs > LAG_MS_MAX) this.#setBackMs = monotonicMs
    this.#readings.set(node, { offsetMs, atMs: monotonicMs })
    this.#clearCache()
  }

  /**
   * Called when this node's wall clock and monotonic clock disagree about the elapsed time. Earlier readings are then
   * unreliable, and the next ones may have been queued before the jump, so log time warms up again.
   *
   * A node that is a majority by itself will not wait for new readings. It keeps the old ones, because its own clock
   * alone must not move log time forward.
   */
  invalidateReadings(): void {
    if (this.#nodes > 1) this.#readings.clear()
    for (const reading of this.#readings.values()) reading.isSuspect = true
    this.#startedAtMs = null
    this.#behindSinceMs = null
    this.#clearCache()
  }

  /** Whole milliseconds since the Unix epoch, for `versionAt`. Never decreases. */
  logTimeMs(own: ClockReading): number {
    const { monotonicMs } = own
    this.#startedAtMs ??= monotonicMs
    const runMs = this.#logMs(own)
    const { lowerMs } = this.#medians(own)
    const logMs = this.#shouldJump(own, lowerMs - runMs) ? lowerMs : runMs
    this.#last = { logMs, monotonicMs }
    return Math.floor(logMs)
  }

  /**
   * Moves log time forward to the timestamp of a Raft log that is far ahead of the clocks (decision 0028).
   *
   * Suppose that all clocks were a day fast and have been corrected. After a restart, log time begins a day behind the
   * versions in the log. Versions never decrease, so without this jump their time would stand still for a day.
   */
  catchUpWithLog(timestampMs: number, own: ClockReading): void {
    if (timestampMs > Math.max(this.#medians(own).upperMs + LOG_AHEAD_MS, this.#logMs(own)))
      this.#last = { logMs: timestampMs, monotonicMs: own.monotonicMs }
  }

  /** Whether log time started so recently that it may be based on wrong clocks. */
  isWarmingUp({ monotonicMs }: ClockReading): boolean {
    return this.#startedAtMs === null || monotonicMs - this.#startedAtMs < JUMP_AFTER_MS
  }

  /**
   * Whether `versionMax` may be too low: during warm-up, or soon after a peer's clock seemed to go back. A peer's clock
   * seems to go back when this process resumes from a pause, and reads old frames as if they had just been sent.
   */
  isUncertain(own: ClockReading): boolean {
    return this.isWarmingUp(own) || own.monotonicMs - this.#setBackMs < JUMP_AFTER_MS
  }

  #shouldJump(own: ClockReading, behindMs: number): boolean {
    if (behindMs <= LAG_MS_MAX) {
      this.#behindSinceMs = null
      return false
    }
    this.#behindSinceMs ??= own.monotonicMs
    return this.isWarmingUp(own) || own.monotonicMs - this.#behindSinceMs >= JUMP_AFTER_MS
  }

  /**
   * The highest version accepted from peers and clients. It is never below log time, so our own versions always pass.
   */
  versionMax(own: ClockReading): Version {
    const { upperMs } = this.#medians(own)
    const baseMs = this.#last === null ? upperMs : Math.max(upperMs, this.#logMs(own))
    return versionAt(Math.floor(baseMs) + this.#versionAheadMsMax)
  }

  /**
   * The upper median of the wall clocks, without slewing. Staleness checks use it, because a slow clock would make old
   * data look fresh.
   */
  upperMedianMs(own: ClockReading): number {
    return this.#medians(own).upperMs
  }

  /** How far our wall clock is ahead (behind, if negative) of the lower median. */
  differenceMs(own: ClockReading): number {
    return own.wallMs - this.#medians(own).lowerMs
  }

  /** Advances the last log time by the elapsed monotonic time, slewed towards the lower median. It never jumps. */
  #logMs(own: ClockReading): number {
    const targetMs = this.#medians(own).lowerMs
    if (this.#last === null) return targetMs
    const elapsedMs = own.monotonicMs - this.#last.monotonicMs
    assert(elapsedMs >= 0, 'the monotonic clock went back', this.#last.monotonicMs, own.monotonicMs)
    const runMs = this.#last.logMs + elapsedMs
    const slewMs = elapsedMs * SLEW
    return runMs + Math.max(-slewMs, Math.min(slewMs, targetMs - runMs))
  }

  #clearCache(): void {
    this.#cachedMedians = null
    this.#peerOffsets = null
  }

  #medians(own: ClockReading): { lowerMs: number; upperMs: number } {
    const known = this.#cachedMedians
    if (known !== null && known.wallMs === own.wallMs && known.monotonicMs === own.monotonicMs) return known
    const { monotonicMs } = own
    if (this.#peerOffsets === null || monotonicMs >= this.#peerOffsets.untilMs)
      this.#peerOffsets = this.#selectOffsets(own)
    const { offsetsMs, isSuspect } = this.#peerOffsets
    let before = 0
    while (before < offsetsMs.length && offsetsMs[before]! + monotonicMs < own.wallMs) before++
    // Indexes the sorted wall clocks: those of the peers, with this node's own inserted at index `before`.
    const wallMs = (index: number): number => {
      if (index === before) return own.wallMs
      return offsetsMs[index < before ? index : index - 1]! + monotonicMs
    }
    const lowerMs = wallMs(offsetsMs.length >>> 1)
    const medianMs = wallMs((offsetsMs.length + 1) >>> 1)
    // Suspect readings may be too early, so they must not pull the upper median below this node's own clock.
    const upperMs = isSuspect ? Math.max(medianMs, own.wallMs) : medianMs
    this.#cachedMedians = { wallMs: own.wallMs, monotonicMs, lowerMs, upperMs }
    return this.#cachedMedians
  }

  /**
   * Selects the readings for the median. Expired readings are ignored, unless they are needed to have one for each node
   * of a range: an old reading is better than too few.
   */
  #selectOffsets({ monotonicMs }: ClockReading): PeerOffsets {
    const newestFirst = [...this.#readings.values()].sort((a, b) => b.atMs - a.atMs)
    const selected = newestFirst.filter((reading, index) => isFresh(reading, monotonicMs) || index + 1 < this.#nodes)
    const expiries = newestFirst.map(({ atMs }) => atMs + READING_TTL_MS).filter((atMs) => atMs > monotonicMs)
    return {
      offsetsMs: selected.map(({ offsetMs }) => offsetMs).sort((a, b) => a - b),
      untilMs: Math.min(...expiries, Number.POSITIVE_INFINITY),
      isSuspect: selected.some(({ isSuspect }) => isSuspect),
    }
  }
}

function isFresh({ atMs }: PeerReading, monotonicMs: number): boolean {
  return monotonicMs - atMs < READING_TTL_MS
}
