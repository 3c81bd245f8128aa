import { assert } from './assert.js'
import type { NodeId, Version } from './ids.js'
import type { Limits } from './limits.js'
import { versionAt } from './version.js'

/** One reading of this node's two clocks, taken together. Milliseconds. */
export interface ClockReading {
  readonly wallMs: number
  readonly monotonicMs: number
}

/** Log time runs at most this much faster or slower than the monotonic clock while it converges on the median. */
const SLEW = 1 / 10
/**
 * If log time lags the median by more than this, it started from wrong clocks, or all clocks were wrong and have been
 * corrected.
 */
const BEHIND_MS = 1_000
/** How long such a lag must last before log time jumps forward; within this time of its start it jumps at once. */
const BELIEVED_AFTER_MS = 10_000
/** A node not heard from for this long counts as gone, if enough others remain for a majority. */
const GONE_AFTER_MS = 3_600_000

/** The last reading of another node's wall clock. */
interface Heard {
  /** That wall clock minus our monotonic clock. */
  readonly offsetMs: number
  /** Our monotonic clock when it arrived. */
  atMs: number
  /** Made before a gap in our own clocks: right if our wall clock was set, too early if the machine was suspended. */
  isDoubtful?: true
}

interface Others {
  readonly offsetsMs: readonly number[]
  readonly untilMs: number
  readonly isDoubtful: boolean
}

/**
 * The physical part of version timestamps, called log time. (The logical part: a leader assigns versions above all that
 * it has seen.)
 *
 * Log time follows the lower median of the wall clocks of all known nodes, including this one, and advances with the
 * monotonic clock: it converges on the median by running up to a tenth faster or slower. So one clock that jumps, or a
 * node that starts with a clock an hour off, creates no versions that other nodes refuse. Log time never goes back, so
 * its first value can't be corrected downwards: a member of a cluster reads it only once it has heard a majority
 * (`isKnown`).
 *
 * That majority may be two clocks, one of them a day slow. Log time then starts a day behind, and would need ten days
 * to catch up at a tenth of the pace. So it jumps forward: at once if it has just started, else after the lag has
 * lasted for a while. Jumps of versions are harmless to retention, which goes by the monotonic clock
 * (`replicas/upkeep/retention.ts`).
 *
 * `versionMax` is the highest version accepted from outside. It follows the upper median, so that a node whose clock
 * is slow does not refuse versions that the others created.
 */
export class LogClock {
  readonly #versionAheadMsMax: number
  readonly #heard = new Map<NodeId, Heard>()
  /** The largest number of nodes that hold one range together with this node. */
  #nodes = 1
  #last: { readonly logMs: number; readonly monotonicMs: number } | null = null
  /** Monotonic time of the first reading; null before it. */
  #begunMs: number | null = null
  /** Since when log time has lagged the median; null: it does not. */
  #behindSinceMs: number | null = null

  /** When another clock last seemed to go back. */
  #setBackMs = Number.NEGATIVE_INFINITY

  /** Memo of the medians for the last reading: a turn asks for them three times. */
  #computed: (ClockReading & { readonly lowerMs: number; readonly upperMs: number }) | null = null

  /** The others' offsets in order, and until when none of them has been silent for too long; null: to be computed. */
  #others: Others | null = null

  constructor({ versionAheadMsMax }: Pick<Limits, 'versionAheadMsMax'>) {
    this.#versionAheadMsMax = versionAheadMsMax
  }

  /** Log time is known only once the clocks of a majority of `nodes` are. */
  requireMajorityOf(nodes: number): void {
    this.#nodes = nodes
    if (nodes > 1) for (const [node, { isDoubtful }] of this.#heard) if (isDoubtful) this.#heard.delete(node)
    this.#forgetMedians()
  }

  get isKnown(): boolean {
    return this.#heard.size + 1 > this.#nodes >> 1
  }

  /** Records another node's wall clock, as its frame carried it, and our monotonic clock when the frame arrived. */
  observe(reading: { node: NodeId; wallMs: number; monotonicMs: number }): void {
    const { node, wallMs, monotonicMs } = reading
    const offsetMs = wallMs - monotonicMs
    const before = this.#heard.get(node)
    // Frames come by the thousand, each with a slightly different delay: not every one is worth another median.
    const isCurrent = before !== undefined && !before.isDoubtful && isPresent(before, monotonicMs)
    if (isCurrent && Math.abs(offsetMs - before.offsetMs) < 1) {
      before.atMs = monotonicMs
      return
    }
    if (before !== undefined && before.offsetMs - offsetMs > BEHIND_MS) this.#setBackMs = monotonicMs
    this.#heard.set(node, { offsetMs, atMs: monotonicMs })
    this.#forgetMedians()
  }

  /**
   * For when this node's own two clocks contradict each other: earlier readings are worthless then, and the next ones
   * may have been queued since before. Log time counts as just started again. A node that is a majority by itself waits
   * for no new ones, so it keeps them: its own clock alone must not set log time forward.
   */
  invalidateReadings(): void {
    if (this.#nodes > 1) this.#heard.clear()
    for (const observe of this.#heard.values()) observe.isDoubtful = true
    this.#begunMs = null
    this.#behindSinceMs = null
    this.#forgetMedians()
  }

  /** Whole milliseconds since the Unix epoch, for `versionAt`. Never decreases. */
  logTimeMs(own: ClockReading): number {
    const { monotonicMs } = own
    this.#begunMs ??= monotonicMs
    const runMs = this.#logMs(own)
    const { lowerMs } = this.#medians(own)
    const logMs = this.#isLeftBehind(own, lowerMs - runMs) ? lowerMs : runMs
    this.#last = { logMs, monotonicMs }
    return Math.floor(logMs)
  }

  /** Whether log time started so recently that it may rest on clocks that are wrong. */
  isWarmingUp({ monotonicMs }: ClockReading): boolean {
    return this.#begunMs === null || monotonicMs - this.#begunMs < BELIEVED_AFTER_MS
  }

  /** Whether `versionMax` may be too low. After a pause of this node, frames that have waited tell the time of before it. */
  isUncertain(own: ClockReading): boolean {
    return this.isWarmingUp(own) || own.monotonicMs - this.#setBackMs < BELIEVED_AFTER_MS
  }

  #isLeftBehind(own: ClockReading, behindMs: number): boolean {
    if (behindMs <= BEHIND_MS) {
      this.#behindSinceMs = null
      return false
    }
    this.#behindSinceMs ??= own.monotonicMs
    return this.isWarmingUp(own) || own.monotonicMs - this.#behindSinceMs >= BELIEVED_AFTER_MS
  }

  /** Versions from outside above this one are refused. Never below log time, so never refuses our own. */
  versionMax(own: ClockReading): Version {
    const { upperMs } = this.#medians(own)
    const doorMs = this.#last === null ? upperMs : Math.max(upperMs, this.#logMs(own))
    return versionAt(Math.floor(doorMs) + this.#versionAheadMsMax)
  }

  /**
   * The upper median itself, while log time may still be converging on the lower one. For checks of staleness: of two
   * clocks the later one counts, since a slow clock would make old data look fresh.
   */
  upperMedianMs(own: ClockReading): number {
    return this.#medians(own).upperMs
  }

  /** How far our wall clock is ahead (behind, if negative) of the lower median. */
  differenceMs(own: ClockReading): number {
    return own.wallMs - this.#medians(own).lowerMs
  }

  #logMs(own: ClockReading): number {
    const targetMs = this.#medians(own).lowerMs
    if (this.#last === null) return targetMs
    const elapsedMs = own.monotonicMs - this.#last.monotonicMs
    assert(elapsedMs >= 0, 'the monotonic clock went back', this.#last.monotonicMs, own.monotonicMs)
    const runMs = this.#last.logMs + elapsedMs
    const slewMs = elapsedMs * SLEW
    return runMs + Math.max(-slewMs, Math.min(slewMs, targetMs - runMs))
  }

  #forgetMedians(): void {
    this.#computed = null
    this.#others = null
  }

  #medians(own: ClockReading): { lowerMs: number; upperMs: number } {
    const known = this.#computed
    if (known !== null && known.wallMs === own.wallMs && known.monotonicMs === own.monotonicMs) return known
    const { monotonicMs } = own
    if (this.#others === null || monotonicMs >= this.#others.untilMs) this.#others = this.#present(own)
    const { offsetsMs, isDoubtful } = this.#others
    let before = 0
    while (before < offsetsMs.length && offsetsMs[before]! + monotonicMs < own.wallMs) before++
    // The walls in order are those of the others with this node's own at `before`.
    const wallMs = (at: number): number => {
      if (at === before) return own.wallMs
      return offsetsMs[at < before ? at : at - 1]! + monotonicMs
    }
    const lowerMs = wallMs(offsetsMs.length >>> 1)
    const medianMs = wallMs((offsetsMs.length + 1) >>> 1)
    const upperMs = isDoubtful ? Math.max(medianMs, own.wallMs) : medianMs
    this.#computed = { wallMs: own.wallMs, monotonicMs, lowerMs, upperMs }
    return this.#computed
  }

  /**
   * Nodes gone for long are ignored, except as many as it takes to fill up a range's nodes: an old reading is better
   * than too few.
   */
  #present({ monotonicMs }: ClockReading): Others {
    const newestFirst = [...this.#heard.values()].sort((a, b) => b.atMs - a.atMs)
    const present = newestFirst.filter((observe, at) => isPresent(observe, monotonicMs) || at + 1 < this.#nodes)
    const gone = newestFirst.map(({ atMs }) => atMs + GONE_AFTER_MS).filter((atMs) => atMs > monotonicMs)
    return {
      offsetsMs: present.map(({ offsetMs }) => offsetMs).sort((a, b) => a - b),
      untilMs: Math.min(...gone, Number.POSITIVE_INFINITY),
      isDoubtful: present.some(({ isDoubtful }) => isDoubtful),
    }
  }
}

function isPresent({ atMs }: Heard, monotonicMs: number): boolean {
  return monotonicMs - atMs < GONE_AFTER_MS
}
