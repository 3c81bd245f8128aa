import type { ReducerCost } from '../isolation/draft.js'
import type { AppLimits } from '../limits.js'
import type { LogPolicy } from './log-policy.js'

/** A snapshot is due once the deltas take this many operations to apply. That bounds a load, which the watchdog limits. */
export const REPLAY_OPERATIONS_MAX = 500_000

/**
 * Decides which commits of an entity get a snapshot. Snapshots are spaced so that they at most double the bytes written.
 * Near the row size limit they become more frequent, so that the transition that makes the state too large is the one
 * that fails.
 *
 * Reducers add their cost to this object. So do the deltas that a load applies.
 */
export class SnapshotSchedule implements ReducerCost {
  /** An upper bound of what the reducers have added to the state since the last snapshot. */
  addedBytes = 0
  /** The operations that it takes to apply the deltas since the last snapshot. */
  operations = 0
  #snapshotBytes = 0
  /** The size of the commits since the last snapshot. It is Infinity while the log lacks its first snapshot. */
  #commitBytes = Number.POSITIVE_INFINITY

  /** Continues a log that ends with a snapshot and commits of these sizes. */
  resume({ snapshotBytes, commitBytes }: { readonly snapshotBytes: number; readonly commitBytes: number }): void {
    this.#snapshotBytes = snapshotBytes
    this.#commitBytes = commitBytes
  }

  /** The encoded size of the last snapshot, or 0. */
  get snapshotBytes(): number {
    return this.#snapshotBytes
  }

  /** An upper bound of the size that a snapshot would have now. */
  get stateBytesMax(): number {
    return this.#snapshotBytes + this.#commitBytes + this.addedBytes
  }

  /** Whether the last commit is known to have a snapshot. */
  get isUpToDate(): boolean {
    return this.#commitBytes === 0
  }

  estimateStateBytes(policy: LogPolicy): number {
    const commitBytes = Number.isFinite(this.#commitBytes) ? this.#commitBytes : 0
    return policy.estimateStateBytes({ snapshotBytes: this.#snapshotBytes, commitBytes })
  }

  /** Returns how many bytes of commits cost as much as a snapshot. */
  intervalBytes(limits: AppLimits): number {
    return Math.max(this.#snapshotBytes, limits.snapshotAfterBytes)
  }

  /** Returns whether a whole interval has passed without a snapshot. */
  isOverdue(limits: AppLimits): boolean {
    return this.#commitBytes >= this.intervalBytes(limits)
  }

  /** Makes a snapshot due, however few bytes were committed since the last one. */
  markDue(limits: AppLimits): void {
    this.#commitBytes = Math.max(this.#commitBytes, limits.rowBytesMax)
  }

  onCommit(bytes: number): void {
    this.#commitBytes += bytes
  }

  /**
   * Returns the result of `encodeSnapshot` if a snapshot is due, and otherwise null. The caller must write it.
   *
   * @param encodeSnapshot - Throws if the state cannot be stored. The schedule is then unchanged.
   */
  maybeTake(limits: AppLimits, encodeSnapshot: () => Uint8Array): Uint8Array | null {
    const dueBytes = Math.min(this.intervalBytes(limits), limits.rowBytesMax - this.#snapshotBytes)
    if (this.#commitBytes >= dueBytes || this.operations > REPLAY_OPERATIONS_MAX) {
      const snapshot = encodeSnapshot()
      this.resume({ snapshotBytes: snapshot.length, commitBytes: 0 })
      this.addedBytes = 0
      this.operations = 0
      return snapshot
    }
    // A small event can add a lot to the state. If that may exceed the limit, the snapshot is encoded just to measure it.
    const loggedBytes = this.#snapshotBytes + this.#commitBytes
    if (loggedBytes + this.addedBytes > limits.rowBytesMax)
      this.addedBytes = Math.max(0, encodeSnapshot().length - loggedBytes)
    return null
  }
}
