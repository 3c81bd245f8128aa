import { isJoint } from '../../../common/base/descriptor.js'
import { type Generation, type Key, type LogIndex, META_RANGE, NO_VERSION, type RangeId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Clock, Logger } from '../../../common/base/ports.js'
import type { SplitEstimate, StateStore } from '../../storage/types.js'
import type { Replica } from '../replica.js'
import type { IdPool } from '../writes/id-pool.js'
import type { DiskRoom } from './disk-room.js'
import { stretchFor } from './jobs.js'

const COMMAND_BYTES = 64
const PATIENCE_MS = 5_000
/** No smaller part of `splitBytes` is cut off, or a large group would shed a range for each key written beside it. */
const SMALLEST_PART = 1 / 8
/** About so many ranges are measured in a round though they have applied nothing: flushes and compactions change sizes too. */
const IDLE_PER_ROUND = 64

export interface SplitterParts {
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly state: Pick<StateStore, 'estimateSplit'>
  readonly ids: Pick<IdPool, 'take'>
  readonly room: Pick<DiskRoom, 'isFullHere'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly logger: Logger
  touch(replica: Replica): void
}

/**
 * Splits the ranges led here that are larger than `splitBytes` (decision 0032), and on order those that are too busy
 * (decision 0036). It proposes what a split by hand does, for the generation that it has measured, so apply refuses
 * whatever is outdated. What fails is found again.
 */
export class Splitter {
  readonly #parts: SplitterParts
  /** `settledAt`: the entry at which it was found to need no split. */
  readonly #measured = new WeakMap<Replica, { readonly bytes: number; readonly settledAt: LogIndex | null }>()
  readonly #reportedBytes = new WeakMap<Replica, number>()
  /** Measured one at a time, beside the rounds. */
  readonly #changed = new Set<Replica>()
  #rounds = 0
  /** The rest of this round, measured one at a time. */
  #round: Replica[] | null = null

  constructor(parts: SplitterParts) {
    this.#parts = parts
  }

  /** The size on disk when it was last measured, which only a leader does. Null: it never was. */
  bytesOf(replica: Replica): number | null {
    return this.#measured.get(replica)?.bytes ?? null
  }

  /** Among thousands of replicas it waits for the next round, as their elections go first. */
  led(replica: Replica): void {
    if (stretchFor(this.#parts.replicas) === 1) this.measureSoon(replica)
  }

  /** Its leader or its span has changed. Placement waits for its size; a split can wait for the next round. */
  measureSoon(replica: Replica): void {
    const isIdle = this.#changed.size === 0
    this.#changed.add(replica)
    if (isIdle) this.#measureChanged()
  }

  #measureChanged(): void {
    for (const replica of this.#changed) {
      if (!replica.leads) {
        this.#changed.delete(replica)
        continue
      }
      return this.#parts.state.estimateSplit({ ...replica.storages[0]!, aboveBytes: Number.POSITIVE_INFINITY }, (halving) => {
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
    this.#parts.logger.log('warn', 'a busy range is not split, as no key would halve its load', fields)
  }

  look(): void {
    if (this.#round !== null) return
    const led = [...this.#parts.replicas.values()].filter(({ leads }) => leads)
    const every = Math.ceil(led.length / IDLE_PER_ROUND)
    const turn = this.#rounds++ % every
    this.#round = led.filter((each, at) => at % every === turn || each.applied !== this.#measured.get(each)?.settledAt)
    this.#measureNext(this.#round)
  }

  #measureNext(round: Replica[]): void {
    while (round.at(-1)?.leads === false) round.pop()
    const replica = round.pop()
    if (replica === undefined) {
      this.#round = null
      return
    }
    const { applied, descriptor, storages } = replica
    this.#parts.state.estimateSplit({ ...storages[0]!, aboveBytes: this.#parts.limits.splitBytes }, (halving) => {
      if (halving !== null) {
        const isSplit = this.#maybeSplit(replica, descriptor.generation, halving)
        this.#measured.set(replica, { bytes: halving.bytes, settledAt: isSplit ? null : applied })
      }
      this.#measureNext(round)
    })
  }

  #maybeSplit(replica: Replica, generation: Generation, { bytes, split }: SplitEstimate): boolean {
    const { limits, logger } = this.#parts
    if (split === null || replica.range === META_RANGE) return false
    if (split.smallerBytes > SMALLEST_PART * limits.splitBytes) {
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
    const { clock, ids, limits, room, touch } = this.#parts
    if (room.isFullHere || !maySplit(replica)) return
    const expiresAt = clock.monotonicMs() + PATIENCE_MS
    const use = (child: RangeId) => {
      if (!maySplit(replica)) return
      limits.met('splitBytes')
      replica.proposals.offer({
        make: (version) => ({ kind: 'split', version, origin: null, generation, at, child }),
        settle() {},
        bytes: COMMAND_BYTES + at.length,
        seen: NO_VERSION,
        expiresAt,
        endsEntry: true,
      })
      touch(replica)
    }
    ids.take({ expiresAt, use, refuse() {} })
  }
}

/** Learners do not prevent it: a range that is too large to be sent to one needs it most. */
function maySplit({ leads, range, descriptor, raft }: Replica): boolean {
  return leads && range !== META_RANGE && !isJoint(descriptor) && raft.configuration.outgoing.length === 0
}
