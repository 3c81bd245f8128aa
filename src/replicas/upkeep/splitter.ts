import { isJoint } from '../../base/descriptor.js'
import { type Generation, type Key, type LogIndex, META_RANGE, NO_VERSION, type RangeId } from '../../base/ids.js'
import type { Limits } from '../../base/limits.js'
import type { Clock, Logger } from '../../base/ports.js'
import type { Halving, StateStore } from '../../storage/types.js'
import type { Replica } from '../replica.js'
import type { IdPool } from '../writes/id-pool.js'
import type { DiskRoom } from './disk-room.js'

const COMMAND_BYTES = 64
const PATIENCE_MS = 5_000
/** No smaller part of `splitBytes` is cut off, or a large group would shed a range for each key written beside it. */
const SMALLEST_PART = 1 / 8

export interface SplitterParts {
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly state: Pick<StateStore, 'halve'>
  readonly ids: Pick<IdPool, 'take'>
  readonly room: Pick<DiskRoom, 'isFullHere'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly logger: Logger
  touch(replica: Replica): void
}

/**
 * Splits the ranges led here that are larger than `splitBytes` (decision 0032). It proposes what a split by hand does, for
 * the generation that it has measured, so apply refuses whatever is outdated. What fails is found again in the next round.
 */
export class Splitter {
  readonly #parts: SplitterParts
  /** The entry at which each was last found to need no split. */
  readonly #settled = new WeakMap<Replica, LogIndex>()
  readonly #reported = new WeakSet<Replica>()
  /** The rest of this round, measured one at a time. */
  #round: Replica[] | null = null

  constructor(parts: SplitterParts) {
    this.#parts = parts
  }

  look(): void {
    if (this.#round !== null || this.#parts.room.isFullHere) return
    this.#round = [...this.#parts.replicas.values()].filter((each) => each.applied !== this.#settled.get(each))
    this.#measureNext(this.#round)
  }

  #measureNext(round: Replica[]): void {
    while (round.length > 0 && !maySplit(round.at(-1)!)) round.pop()
    const replica = round.pop()
    if (replica === undefined) {
      this.#round = null
      return
    }
    const { applied, descriptor, storages } = replica
    this.#parts.state.halve({ ...storages[0]!, aboveBytes: this.#parts.limits.splitBytes }, (halving) => {
      if (halving !== null && !this.#maybeSplit(replica, descriptor.generation, halving))
        this.#settled.set(replica, applied)
      this.#measureNext(round)
    })
  }

  #maybeSplit(replica: Replica, generation: Generation, { bytes, cut }: Halving): boolean {
    const { limits, logger } = this.#parts
    if (cut === null) return false
    if (cut.smallerBytes > SMALLEST_PART * limits.splitBytes) {
      this.#propose(replica, generation, cut.at)
      return true
    }
    if (this.#reported.has(replica)) return false
    this.#reported.add(replica)
    const fields = { range: replica.range, bytes }
    logger.log('warn', 'a large range is not split, as it is nearly all one key or group', fields)
    return false
  }

  #propose(replica: Replica, generation: Generation, at: Key): void {
    const { clock, ids, limits, touch } = this.#parts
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
