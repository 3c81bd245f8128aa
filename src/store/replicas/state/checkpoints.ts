import { assert } from '../../../common/base/assert.js'
import type { LogIndex, Term } from '../../../common/base/ids.js'
import { NO_INDEX, NO_TERM } from '../../../common/base/ids.js'
import type { Bookkeeping } from '../../kv/types.js'
import type { Entry } from '../../raft/types.js'
import type { Checkpoint, VacatedSpan } from '../../storage/types.js'
import { RaftLogSize } from '../log/truncation.js'

interface LogPosition {
  readonly index: LogIndex
  readonly term: Term
}

const START: LogPosition = { index: NO_INDEX, term: NO_TERM }

/** A replica's checkpoints in our log, and where its log begins. */
export class Checkpoints {
  #truncated: LogPosition
  /** The one that a start would find now. */
  #durableCheckpoint: Checkpoint | null
  /** The one that is being written to our log, or the last one written. */
  #newest: Checkpoint | null
  /** False: they belong to an earlier state than the current one. */
  #coversCurrentState: boolean
  #vacated: VacatedSpan | null
  /** The log may be truncated up to here, even if other replicas need it. */
  #forcedTruncationIndex: LogIndex = NO_INDEX
  readonly #logSize: RaftLogSize

  constructor({ checkpoint, logBytes }: { checkpoint: Checkpoint | null; logBytes: number }) {
    this.#truncated = checkpoint?.truncated ?? START
    this.#durableCheckpoint = checkpoint
    this.#newest = checkpoint
    this.#coversCurrentState = checkpoint !== null
    this.#vacated = checkpoint?.vacated ?? null
    this.#logSize = new RaftLogSize(this.#truncated.index, logBytes)
  }

  get truncated(): LogPosition {
    return this.#truncated
  }

  /** Bookkeeping as of the last durable checkpoint; null if there is none yet. */
  get durable(): Bookkeeping | null {
    return this.#coversCurrentState ? this.#durableCheckpoint!.bookkeeping : null
  }

  get coversCurrentState(): boolean {
    return this.#coversCurrentState
  }

  /** The storages of the state that a start would find, now or after the write in progress. */
  get storages(): Checkpoint['storages'] {
    return [...(this.#durableCheckpoint?.storages ?? []), ...(this.#newest?.storages ?? [])]
  }

  /** The newest checkpoint, from now on marked as having a damaged state. */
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

  /** Entries up to here are damaged and already applied, so other replicas can't get them from this log either. */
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
    assert(to <= applied.index, 'the log goes no further than what is applied', to, applied.index)
    return to === applied.index ? applied : { index: to, term: termAt(to) }
  }

  /**
   * A checkpoint is being written to our log. Later checkpoints must not have a lower truncation point, even if this
   * one is void by the time it is durable (test: 'while a checkpoint that truncates its log is being written').
   */
  beginWrite(checkpoint: Checkpoint): void {
    this.#truncated = checkpoint.truncated
    this.#newest = checkpoint
  }

  /** The checkpoint is durable in our log. */
  finishWrite(checkpoint: Checkpoint): void {
    this.#durableCheckpoint = checkpoint
    this.#coversCurrentState = true
    this.#truncated = checkpoint.truncated
    this.#logSize.truncated(checkpoint.truncated.index)
  }

  /** The span before the first snapshot that skipped a split. All ranges split off and skipped later are within it. */
  get vacated(): VacatedSpan | null {
    return this.#vacated
  }

  /** Another state was installed, which may have `vacated` a span; it has no durable checkpoint yet. */
  onStateInstalled(truncated: LogPosition, vacated: VacatedSpan | null): void {
    this.#truncated = truncated
    this.#coversCurrentState = false
    this.#vacated ??= vacated
  }
}
