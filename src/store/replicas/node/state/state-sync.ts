import type { LogIndex, RangeId } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Buggify } from '../../../../common/base/ports.js'
import type { Checkpoint, StateStore, Wal } from '../../../storage/types.js'
import { type TruncationBounds, truncationPoints } from '../../base/log/truncation.js'
import type { WalWriter } from '../../base/log/wal-writer.js'
import type { Replica } from '../../replica/replica.js'

/**
 * A sync writes a checkpoint for every range that has applied a command, which costs about as much as the command. So
 * `replayCommandsTarget` applies to each group of this many such ranges, up to `REPLAY_TARGETS_MAX` times.
 */
const RANGES_PER_REPLAY_TARGET = 50
const REPLAY_TARGETS_MAX = 10

interface PendingCheckpoint {
  readonly range: RangeId
  readonly replica: Replica
  /** The replica's `stateEpoch` at capture. It changes if the state is replaced or found corrupt. */
  readonly stateEpoch: number
  readonly checkpoint: Checkpoint
}

/**
 * Syncs the state store and writes checkpoints. A range's checkpoint records the index up to which its state is
 * durable, and replay after a restart begins there. The order of the steps makes this safe:
 *
 * 1. In one loop iteration, capture the metadata of every range at its applied index.
 * 2. Sync the state store, which makes everything applied so far durable.
 * 3. Write the captured checkpoints to the WAL. They share one batch, because a split's child must have a checkpoint as
 *   soon as its parent's checkpoint is past the split.
 * 4. Once that batch is synced, the entries below the checkpoints may be dropped.
 *
 * If step 3 came before step 2, a power failure could leave a checkpoint that covers data which LevelDB has lost, and
 * acknowledged writes would disappear (test: 'replays the entries that a power failure removed from the state').
 *
 * A child range without a checkpoint is recreated by replay, which rewrites its whole change log. Its first checkpoint
 * therefore clears any gaps that were recorded for that change log.
 *
 * A replica that was removed or got a new state during the sync is skipped, because its checkpoint would describe a
 * state that the WAL has already replaced (test: 'skips the checkpoint of a replica that was replaced or removed during
 * the sync').
 */
export class StateSync {
  readonly #wal: Wal
  readonly #state: StateStore
  readonly #writer: WalWriter
  readonly #replicas: ReadonlyMap<RangeId, Replica>
  readonly #wake: () => void
  readonly #limits: Limits
  readonly #buggify: Buggify
  readonly #pinned: (replica: Replica) => LogIndex | null
  readonly #hasPausedReplica: (replica: Replica) => boolean
  #running = false
  #isRequested = false
  #walBytesAtLastSync = 0
  /** Commands applied since the last sync started, and their ranges. */
  #appliedCommands = 0
  #appliedRanges = new Set<RangeId>()
  /** Callers that need a complete sync which starts after their call. One sync serves all of them. */
  #waiting: (() => void)[] = []
  /** Set by `close`: called after the last sync. */
  #onClosed: (() => void) | null = null
  #closed = false

  constructor(deps: {
    wal: Wal
    state: StateStore
    writer: WalWriter
    replicas: ReadonlyMap<RangeId, Replica>
    wake: () => void
    limits: Limits
    buggify: Buggify
    /** Receivers of snapshots need the log above this index; null if there are none. */
    pinned: (replica: Replica) => LogIndex | null
    /** Whether one of the range's replicas takes no entries because its disk is full. */
    hasPausedReplica: (replica: Replica) => boolean
  }) {
    this.#wal = deps.wal
    this.#state = deps.state
    this.#writer = deps.writer
    this.#replicas = deps.replicas
    this.#wake = deps.wake
    this.#pinned = deps.pinned
    this.#hasPausedReplica = deps.hasPausedReplica
    this.#limits = deps.limits
    this.#buggify = deps.buggify
  }

  maybeStart(): boolean {
    if (this.#running) return false
    const loggedBytes = this.#wal.appendedBytes - this.#walBytesAtLastSync
    const isDue = this.#isRequested || this.#limits.exceeds('stateSyncEveryBytes', loggedBytes)
    if (!isDue && !this.#buggify('early sync')) return false
    this.start(() => {})
    return true
  }

  /**
   * Counts applied commands. Replayed ones count too, because every restart replays them until a checkpoint covers
   * them.
   */
  countApplied(range: RangeId, commands: number): void {
    this.#appliedCommands += commands
    if (commands > 0) this.#appliedRanges.add(range)
  }

  /**
   * Whether a restart would have too many commands to replay. Poll this at intervals: under load it soon becomes true
   * again, and each sync costs an fsync.
   */
  get isReplayLong(): boolean {
    const targets = Math.min(Math.ceil(this.#appliedRanges.size / RANGES_PER_REPLAY_TARGET), REPLAY_TARGETS_MAX)
    return targets > 0 && this.#limits.exceeds('replayCommandsTarget', this.#appliedCommands / targets)
  }

  /** Makes the next loop iteration start a sync, however little was logged. */
  request(): void {
    this.#isRequested = true
  }

  /**
   * Requests a sync to give a split's child its first checkpoint. Until it has one, a restart can recreate the child
   * only by replaying the split, so losing the parent's state would lose the child too.
   */
  requestForChild(): void {
    this.#isRequested ||= !this.#buggify('late checkpoint')
  }

  /** Calls `done` after a complete sync that starts after this call. */
  start(done: () => void): void {
    if (this.#closed) return
    if (this.#running) this.#waiting.push(done)
    else this.#begin(done)
  }

  /** Runs the last sync, after all that were requested before, and then calls `done`. */
  close(done: () => void): void {
    this.#closed = true
    if (this.#running) this.#onClosed = done
    else this.#begin(done)
  }

  #begin(done: () => void): void {
    this.#running = true
    this.#isRequested = false
    this.#appliedCommands = 0
    this.#appliedRanges = new Set()
    this.#walBytesAtLastSync = this.#wal.appendedBytes
    const captured = this.#captureCheckpoints()
    this.#state.sync(() => {
      const current = captured.filter(({ replica, stateEpoch }) => this.#isCurrent(replica, stateEpoch))
      for (const { replica, checkpoint } of current) replica.beginCheckpointWrite(checkpoint)
      this.#writer.updateNodeRecord({ stateMarker: this.#state.marker })
      this.#writer.writeCheckpoints(current, () => {
        for (const { replica, checkpoint, stateEpoch } of current) {
          if (!this.#isCurrent(replica, stateEpoch)) continue
          if (!replica.isCheckpointed && replica.hasState) this.#state.markChangeLogRepaired(replica.range)
          replica.finishCheckpointWrite(checkpoint)
        }
        this.#finish(done)
      })
      this.#wake()
    })
  }

  #captureCheckpoints(): readonly PendingCheckpoint[] {
    const replicas = [...this.#replicas.values()].filter((each) => !isFullyCheckpointed(each) && each.isCheckpointable)
    const ranges = replicas.map((replica) => this.#truncationBounds(replica))
    const truncateEarly = this.#buggify('log cut early')
    const { logRetainedForFollowersBytes, logRetainedForSnapshotsBytes: snapshotBytesMax } = this.#limits
    const points = truncationPoints(ranges, {
      followerBytesMax: truncateEarly ? 0 : logRetainedForFollowersBytes,
      snapshotBytesMax,
    })
    const truncatesPastSlowReplica = ranges.some(({ allPersisted }, index) => points[index]! > allPersisted)
    if (truncatesPastSlowReplica && !truncateEarly) this.#limits.hit('logRetainedForFollowersBytes')
    if (ranges.some(({ pinned }, index) => pinned !== null && points[index]! > pinned))
      this.#limits.hit('logRetainedForSnapshotsBytes')
    return replicas.flatMap((replica, index) => {
      if (!replica.needsCheckpoint(points[index]!)) return []
      const { range, stateEpoch } = replica
      return [{ range, replica, stateEpoch, checkpoint: replica.checkpoint(points[index]!) }]
    })
  }

  /** No log is retained for a paused replica. It has no space for the puts, so later deletes must reach it by snapshot. */
  #truncationBounds(replica: Replica): TruncationBounds {
    const bounds = { ...replica.truncationBounds, pinned: this.#pinned(replica) }
    return bounds.pinned === null && this.#hasPausedReplica(replica)
      ? { ...bounds, allPersisted: bounds.applied }
      : bounds
  }

  #isCurrent(replica: Replica, stateEpoch: number): boolean {
    return this.#replicas.get(replica.range) === replica && replica.stateEpoch === stateEpoch
  }

  #finish(done: () => void): void {
    this.#running = false
    const waiting = this.#waiting.splice(0)
    const last = this.#onClosed
    if (waiting.length > 0) {
      this.#begin(() => {
        for (const each of waiting) each()
      })
    } else if (last !== null) {
      this.#onClosed = null
      this.#begin(last)
    }
    done()
  }
}

/** Whether the Raft log is empty and the checkpoint is up to date, as it is for most quiescent ranges. */
function isFullyCheckpointed(replica: Replica): boolean {
  return !replica.needsCheckpoint(replica.truncated) && replica.truncated === replica.raft.lastIndex
}
