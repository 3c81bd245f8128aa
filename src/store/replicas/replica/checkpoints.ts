import { assert } from '../../../common/base/assert.js'
import type { LogIndex, Term } from '../../../common/base/ids.js'
import { NO_INDEX, NO_TERM } from '../../../common/base/ids.js'
import type { RangeMetadata } from '../../kv/types.js'
import type { Entry } from '../../raft/types.js'
import type { Checkpoint } from '../../storage/types.js'
import { RaftLogSize } from '../base/log/truncation.js'

interface LogPosition {
  readonly index: LogIndex
  readonly term: Term
}

const START: LogPosition = { index: NO_INDEX, term: NO_TERM }

/**
 * Tracks a replica's checkpoints in the WAL, and the truncation point of its Raft log. `StateSync` writes the
 * checkpoints.
 *
 * A checkpoint is the WAL record of how far a replica's applied state is durable. Replay after a restart begins there.
 * It includes the range's metadata (`bookkeeping`) and the LevelDB key prefixes that hold its records (`storages`).
 */
export class Checkpoints {
  #truncated: LogPosition
  /** The checkpoint that a restart would recover from. */
  #durableCheckpoint: Checkpoint | null
  /** The checkpoint that is being written, or else the last one written. */
  #newest: Checkpoint | null
  /** False if there is no durable checkpoint, or if it describes a state that a snapshot has since replaced. */
  #coversCurrentState: boolean
  /** The log may be truncated up to here, even if other replicas need it. */
  #forcedTruncationIndex: LogIndex = NO_INDEX
  readonly #logSize: RaftLogSize

  constructor({ checkpoint, logBytes }: { checkpoint: Checkpoint | null; logBytes: number }) {
    this.#truncated = checkpoint?.truncated ?? START
    this.#durableCheckpoint = checkpoint
    this.#newest = checkpoint
    this.#coversCurrentState = checkpoint !== null
    this.#logSize = new RaftLogSize(this.#truncated.index, logBytes)
  }

  get truncated(): LogPosition {
    return this.#truncated
  }

  /** The range metadata as of the last durable checkpoint; null if there is none yet. */
  get durable(): RangeMetadata | null {
    return this.#coversCurrentState ? this.#durableCheckpoint!.bookkeeping : null
  }

  get coversCurrentState(): boolean {
    return this.#coversCurrentState
  }

  /** The storages that a restart would need, either now or after the checkpoint write in progress. */
  get storages(): Checkpoint['storages'] {
    return [...(this.#durableCheckpoint?.storages ?? []), ...(this.#newest?.storages ?? [])]
  }

  /** Flags the newest checkpoint as having a corrupt state, and returns it. */
  markInvalidated(flags: Pick<Checkpoint, 'isInvalidated' | 'isRepairable'>): Checkpoint | null {
    if (this.#newest !== null) {
      const { isRepairable: _, ...newest } = this.#newest
      this.#newest = { ...newest, ...flags }
    }
    return this.#newest
  }

  isNeeded({ applied, truncateTo }: { applied: LogIndex; truncateTo: LogIndex }): boolean {
    if (!this.#coversCurrentState || applied > this.#durableCheckpoint!.applied.index) return true
    return truncateTo > this.#truncated.index
  }

  onAppended(entries: readonly Entry[]): void {
    this.#logSize.append(entries)
  }

  /**
   * Allows truncation up to an entry although lagging replicas need it. Either it is corrupt, so that they could not catch
   * up past it from this log anyway, or it is being purged.
   */
  allowTruncationTo(index: LogIndex): void {
    if (index > this.#forcedTruncationIndex) this.#forcedTruncationIndex = index
  }

  /** What limits the truncation of the log. `last` is its last index. */
  truncatable({ last, allPersisted }: { last: LogIndex; allPersisted: LogIndex }): {
    allPersisted: LogIndex
    bytesAbove(index: LogIndex): number
  } {
    this.#logSize.mark(last)
    const all = Math.max(allPersisted, this.#forcedTruncationIndex) as LogIndex
    return { allPersisted: all, bytesAbove: (index) => this.#logSize.bytesAbove(index) }
  }

  /** The truncation point for a new checkpoint: `to`, or the present one if that is higher. */
  truncation(to: LogIndex, applied: LogPosition, termAt: (index: LogIndex) => Term): LogPosition {
    if (to <= this.#truncated.index) return this.#truncated
    assert(to <= applied.index, 'cannot truncate the Raft log beyond the applied index', to, applied.index)
    return to === applied.index ? applied : { index: to, term: termAt(to) }
  }

  /**
   * Records that a checkpoint is being written. Later checkpoints must not have a lower truncation point, even if this
   * one is obsolete by the time it is durable (test: 'keeps the truncation point of a checkpoint that is being
   * written').
   */
  beginWrite(checkpoint: Checkpoint): void {
    this.#truncated = checkpoint.truncated
    this.#newest = checkpoint
  }

  /** The checkpoint is durable in the WAL. */
  finishWrite(checkpoint: Checkpoint): void {
    this.#durableCheckpoint = checkpoint
    this.#coversCurrentState = true
    this.#truncated = checkpoint.truncated
    this.#logSize.truncated(checkpoint.truncated.index)
  }

  /** Records that a snapshot was installed. The new state has no durable checkpoint yet. */
  onStateInstalled(truncated: LogPosition): void {
    this.#truncated = truncated
    this.#coversCurrentState = false
  }
}
