import type { LogIndex, RangeId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Buggify } from '../../../common/base/ports.js'
import type { Checkpoint, Wal, StateStore } from '../../storage/types.js'
import { truncationPoints } from '../log/truncation.js'
import type { WalWriter } from '../log/wal-writer.js'
import type { Replica } from '../replica.js'

interface PendingCheckpoint {
  readonly range: RangeId
  readonly replica: Replica
  readonly stateEpoch: number
  readonly checkpoint: Checkpoint
}

/**
 * Writes checkpoints. A range's last checkpoint contains D, the index up to which its state is durable in the state
 * store and after which replay starts.
 *
 * The order is what makes this safe. (1) In one turn, record the bookkeeping of every range at its applied index. (2)
 * Sync the state store: everything written to it before that turn becomes durable. (3) Only then write the recorded
 * checkpoints to our log, all in one batch. (4) Only when that is synced may the entries below D be dropped. If (3)
 * came before (2), a power cut could leave a D above a gap in LevelDB, and acknowledged writes would be lost (test:
 * 'replays the entries that a power cut removed from the state'). All ranges are in one batch, as the child of a split
 * must have a checkpoint when its parent's D passes the split.
 *
 * A start recreates a child without a checkpoint by replay, which writes all of its journal again. So damage found at
 * that start hides none of it any more once there is a checkpoint.
 *
 * A replica that was removed or got a new state during the sync is left out, as its checkpoint would refer to a state
 * that our log has already replaced (test: 'a checkpoint taken before a snapshot was installed is not written after
 * it').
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
  #running = false
  #isRequested = false
  #walBytesAtLastSync = 0
  /** Commands applied since the last sync started. */
  #appliedCommands = 0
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
  }) {
    this.#wal = deps.wal
    this.#state = deps.state
    this.#writer = deps.writer
    this.#replicas = deps.replicas
    this.#wake = deps.wake
    this.#pinned = deps.pinned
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

  /** Counts applied commands, those of a replay included: every start replays them until a checkpoint covers them. */
  countApplied(commands: number): void {
    this.#appliedCommands += commands
  }

  /** Whether replay would delay a start. Check this at intervals: under load it is soon true again, and each sync costs an fsync. */
  get isReplayLong(): boolean {
    return this.#limits.exceeds('replayCommandsTarget', this.#appliedCommands)
  }

  /** Makes the next turn start a sync, however little was logged. */
  request(): void {
    this.#isRequested = true
  }

  /**
   * A split was applied. The child has no checkpoint before the next sync. Until then its votes and log on this node
   * are usable only as long as the parent's state exists, from which a start would recreate it.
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
    const ranges = replicas.map((replica) => ({ ...replica.truncatable, pinned: this.#pinned(replica) }))
    const truncateEarly = this.#buggify('log cut early')
    const { logRetainedForFollowersBytes, logRetainedForSnapshotsBytes: forSnapshots } = this.#limits
    const points = truncationPoints(ranges, { forSlow: truncateEarly ? 0 : logRetainedForFollowersBytes, forSnapshots })
    const truncatesPastSlowReplica = ranges.some(({ allPersisted }, at) => points[at]! > allPersisted)
    if (truncatesPastSlowReplica && !truncateEarly) this.#limits.hit('logRetainedForFollowersBytes')
    if (ranges.some(({ pinned }, at) => pinned !== null && points[at]! > pinned))
      this.#limits.hit('logRetainedForSnapshotsBytes')
    return replicas.flatMap((replica, at) => {
      if (!replica.needsCheckpoint(points[at]!)) return []
      const { range, stateEpoch } = replica
      return [{ range, replica, stateEpoch, checkpoint: replica.checkpoint(points[at]!) }]
    })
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

/** Its log is empty, and its checkpoint says so: true of most ranges at rest. */
function isFullyCheckpointed(replica: Replica): boolean {
  return !replica.needsCheckpoint(replica.truncated) && replica.truncated === replica.raft.lastIndex
}
