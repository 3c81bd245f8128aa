import { isJoint } from '../../../common/base/descriptor.js'
import { type Generation, type Key, type LogIndex, META_RANGE, NO_VERSION, type RangeId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Clock, Logger } from '../../../common/base/ports.js'
import type { SplitEstimate, StateStore } from '../../storage/types.js'
import type { Replica } from '../replica.js'
import type { RangeIdPool } from '../writes/range-id-pool.js'
import type { DiskSpace } from './disk-space.js'
import { scanIntervalFactor } from './jobs.js'

const COMMAND_BYTES = 64
const SPLIT_TIMEOUT_MS = 5_000
/** No smaller part of `splitBytes` is cut off, or a large group would shed a range for each key written beside it. */
const SPLIT_FRACTION_MIN = 1 / 8
/** About so many ranges are measured in a round though they have applied nothing: flushes and compactions change sizes too. */
const IDLE_PER_ROUND = 64

export interface SplitterDeps {
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly state: Pick<StateStore, 'estimateSplit'>
  readonly ids: Pick<RangeIdPool, 'take'>
  readonly diskSpace: Pick<DiskSpace, 'isLocalDiskFull'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly logger: Logger
  markActive(replica: Replica): void
}

/**
 * Splits the ranges led here that are larger than `splitBytes` (decision 0032), and on order those that are too busy
 * (decision 0036). It proposes what a split by hand does, for the generation that it has measured, so apply refuses
 * whatever is outdated. What fails is found again.
 */
export class Splitter {
  readonly #deps: SplitterDeps
  /** `settledAt`: the entry at which it was found to need no split. */
  readonly #measured = new WeakMap<Replica, { readonly bytes: number; readonly settledAt: LogIndex | null }>()
  readonly #reportedBytes = new WeakMap<Replica, number>()
  /** Measured one at a time, beside the rounds. */
  readonly #changed = new Set<Replica>()
  #rounds = 0
  /** The rest of this round, measured one at a time. */
  #round: Replica[] | null = null

  constructor(deps: SplitterDeps) {
    this.#deps = deps
  }

  /** The size on disk when it was last measured, which only a leader does. Null: it never was. */
  bytesOf(replica: Replica): number | null {
    return this.#measured.get(replica)?.bytes ?? null
  }

  /** Among thousands of replicas it waits for the next round, as their elections go first. */
  onBecameLeader(replica: Replica): void {
    if (scanIntervalFactor(this.#deps.replicas) === 1) this.measureSoon(replica)
  }

  /** Its leader or its span has changed. Placement waits for its size; a split can wait for the next round. */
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
      return this.#deps.state.estimateSplit({ ...replica.storages[0]!, aboveBytes: Number.POSITIVE_INFINITY }, (halving) => {
        if (halving !== null) this.#measured.set(replica, { bytes: halving.bytes, settledAt: null })
        this.#changed.delete(replica)
        this.#measureChanged()
      })
    }
  }

  /** Call this again and again while the split is wanted: the search for a key takes `loadSampleMs` and more. */
  splitByLoad(replica: Replica): void {
    const found = maySplit(replica) ? replica.load.findCut() : null
    if (found === null) return
    if (found.at !== null) return this.#propose(replica, replica.descriptor.generation, found.at)
    const fields = { range: replica.range, hottestPercent: Math.round(100 * found.hottest) }
    this.#deps.logger.log('warn', 'a busy range is not split, as no key would halve its load', fields)
  }

  poll(): void {
    if (this.#round !== null) return
    const leaders = [...this.#deps.replicas.values()].filter(({ isLeader }) => isLeader)
    const every = Math.ceil(leaders.length / IDLE_PER_ROUND)
    const offset = this.#rounds++ % every
    this.#round = leaders.filter((each, at) => at % every === offset || each.applied !== this.#measured.get(each)?.settledAt)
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
    this.#deps.state.estimateSplit({ ...storages[0]!, aboveBytes: this.#deps.limits.splitBytes }, (halving) => {
      if (halving !== null) {
        const isSplit = this.#maybeSplit(replica, descriptor.generation, halving)
        this.#measured.set(replica, { bytes: halving.bytes, settledAt: isSplit ? null : applied })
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

/** Learners do not prevent it: a range that is too large to be sent to one needs it most. */
function maySplit({ isLeader, range, descriptor, raft }: Replica): boolean {
  return isLeader && range !== META_RANGE && !isJoint(descriptor) && raft.configuration.outgoing.length === 0
}
