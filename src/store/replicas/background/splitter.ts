import { isJoint } from '../../../common/base/descriptor.js'
import {
  type Generation,
  type Key,
  type LogIndex,
  META_RANGE,
  NO_VERSION,
  type RangeId,
} from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Clock, Logger } from '../../../common/base/ports.js'
import type { SplitEstimate, StateStore } from '../../storage/types.js'
import { scanIntervalFactor } from '../base/time/scheduler.js'
import type { DiskSpace } from '../node/disk-space.js'
import type { RangeIdAllocator } from '../node/index/range-id-allocator.js'
import type { Replica } from '../replica/replica.js'

const COMMAND_BYTES = 64
const SPLIT_TIMEOUT_MS = 5_000
/**
 * Both sides of a split must exceed this fraction of `splitBytes`. A key group (keys that must stay in one range) can
 * keep a range oversized forever. Without this minimum, each key written next to the group would be split off as a tiny
 * range.
 */
const SPLIT_FRACTION_MIN = 1 / 8
/** About this many unchanged ranges are measured per round, because flushes and compactions also change sizes. */
const IDLE_PER_ROUND = 64

export interface SplitterDeps {
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly state: Pick<StateStore, 'estimateSplit'>
  readonly ids: Pick<RangeIdAllocator, 'take'>
  readonly diskSpace: Pick<DiskSpace, 'isLocalDiskFull'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly logger: Logger
  markActive(replica: Replica): void
}

/**
 * Splits locally led ranges that are larger than `splitBytes`, or that the allocator finds too busy (decision 0013). It
 * proposes the same command as a manual split. The command carries the generation that was measured, so a stale one is
 * rejected when it is applied. A failed split is retried in a later round.
 */
export class Splitter {
  readonly #deps: SplitterDeps
  /** Each replica's last measured size. `settledAt` is the applied index at which it was found to need no split. */
  readonly #measured = new WeakMap<Replica, { readonly bytes: number; readonly settledAt: LogIndex | null }>()
  /** The size at which a range was last logged as unsplittable. The warning is repeated when the size has doubled. */
  readonly #reportedBytes = new WeakMap<Replica, number>()
  /** Replicas queued by `measureSoon`. They are measured one at a time, independently of the rounds. */
  readonly #changed = new Set<Replica>()
  #rounds = 0
  /** The rest of this round, measured one at a time. */
  #round: Replica[] | null = null

  constructor(deps: SplitterDeps) {
    this.#deps = deps
  }

  /** The range's last measured size on disk, or null if there is none. Only leaders measure. */
  bytesOf(replica: Replica): number | null {
    return this.#measured.get(replica)?.bytes ?? null
  }

  /**
   * Measures a new leader's range. On a node with thousands of replicas this is left to the next round, so that
   * elections come first.
   */
  onBecameLeader(replica: Replica): void {
    if (scanIntervalFactor(this.#deps.replicas) === 1) this.measureSoon(replica)
  }

  /**
   * Measures a range whose leader or span has changed, because the allocator needs its size. Any split is left to the
   * next round.
   */
  measureSoon(replica: Replica): void {
    const isIdle = this.#changed.size === 0
    this.#changed.add(replica)
    if (isIdle) this.#measureChanged()
  }

  #measureChanged(): void {
    for (const replica of this.#changed) {
      if (!replica.isLeader) {
        this.#changed.delete(replica)
        continue
      }
      return this.#deps.state.estimateSplit(
        { ...replica.storages[0]!, aboveBytes: Number.POSITIVE_INFINITY },
        (estimate) => {
          if (estimate !== null) this.#measured.set(replica, { bytes: estimate.bytes, settledAt: null })
          this.#changed.delete(replica)
          this.#measureChanged()
        },
      )
    }
  }

  /**
   * Splits a range at the key that halves its load. Call it repeatedly, because finding the key takes at least
   * `loadSampleMs`.
   */
  splitByLoad(replica: Replica): void {
    const found = maySplit(replica) ? replica.load.findSplitKey() : null
    if (found === null) return
    if (found.at !== null) return this.#propose(replica, replica.descriptor.generation, found.at)
    const fields = { range: replica.range, hottestPercent: Math.round(100 * found.hottest) }
    this.#deps.logger.log('warn', 'a busy range is not split, as no key would halve its load', fields)
  }

  /** Starts a round, which measures the locally led ranges that have changed and splits those that are too large. */
  poll(): void {
    if (this.#round !== null) return
    const leaders = [...this.#deps.replicas.values()].filter(({ isLeader }) => isLeader)
    const every = Math.ceil(leaders.length / IDLE_PER_ROUND)
    const offset = this.#rounds % every
    this.#rounds++
    this.#round = leaders.filter(
      (each, index) => index % every === offset || each.applied !== this.#measured.get(each)?.settledAt,
    )
    this.#measureNext(this.#round)
  }

  #measureNext(round: Replica[]): void {
    while (round.at(-1)?.isLeader === false) round.pop()
    const replica = round.pop()
    if (replica === undefined) {
      this.#round = null
      return
    }
    const { applied, descriptor, storages } = replica
    this.#deps.state.estimateSplit({ ...storages[0]!, aboveBytes: this.#deps.limits.splitBytes }, (estimate) => {
      if (estimate !== null) {
        const isSplit = this.#maybeSplit(replica, descriptor.generation, estimate)
        this.#measured.set(replica, { bytes: estimate.bytes, settledAt: isSplit ? null : applied })
      }
      this.#measureNext(round)
    })
  }

  #maybeSplit(replica: Replica, generation: Generation, { bytes, split }: SplitEstimate): boolean {
    const { limits, logger } = this.#deps
    if (split === null || replica.range === META_RANGE) return false
    if (split.smallerBytes > SPLIT_FRACTION_MIN * limits.splitBytes) {
      this.#propose(replica, generation, split.key)
      return true
    }
    if (bytes < 2 * (this.#reportedBytes.get(replica) ?? 0)) return false
    this.#reportedBytes.set(replica, bytes)
    const fields = { range: replica.range, bytes }
    logger.log('warn', 'a large range is not split, as it is nearly all one key or group', fields)
    return false
  }

  #propose(replica: Replica, generation: Generation, at: Key): void {
    const { clock, ids, limits, diskSpace, markActive } = this.#deps
    if (diskSpace.isLocalDiskFull || !maySplit(replica)) return
    const expiresAt = clock.monotonicMs() + SPLIT_TIMEOUT_MS
    const use = (child: RangeId) => {
      if (!maySplit(replica)) return
      limits.hit('splitBytes')
      replica.proposals.offer({
        make: (version) => ({ kind: 'split', version, origin: null, generation, at, child }),
        settle() {},
        bytes: COMMAND_BYTES + at.length,
        seen: NO_VERSION,
        expiresAt,
        endsEntry: true,
      })
      markActive(replica)
    }
    ids.take({ expiresAt, use, reject() {} })
  }
}

/** Learners do not block a split, because a range that is too large to send to a learner needs the split most. */
function maySplit({ isLeader, range, descriptor, raft }: Replica): boolean {
  return isLeader && range !== META_RANGE && !isJoint(descriptor) && raft.configuration.outgoing.length === 0
}
