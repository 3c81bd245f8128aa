import type { LogIndex, RangeId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Buggify } from '../../../common/base/ports.js'
import type { Checkpoint, Wal, StateStore } from '../../storage/types.js'
import { truncationPoints } from '../log/log-kept.js'
import type { LogWriter } from '../log/log-writer.js'
import type { Replica } from '../replica.js'

interface Picture {
  readonly range: RangeId
  readonly replica: Replica
  readonly incarnation: number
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
  readonly #log: Wal
  readonly #state: StateStore
  readonly #writer: LogWriter
  readonly #replicas: ReadonlyMap<RangeId, Replica>
  readonly #wake: () => void
  readonly #limits: Limits
  readonly #buggify: Buggify
  readonly #pinned: (replica: Replica) => LogIndex | null
  #running = false
  #isWanted = false
  #loggedAtLast = 0
  /** Commands applied since the last sync started. */
  #applied = 0
  /** Callers that need a complete sync which starts after their call. One sync serves all of them. */
  #waiting: (() => void)[] = []
  /** Set by `close`: called after the last sync. */
  #last: (() => void) | null = null
  #closed = false

  constructor(parts: {
    log: Wal
    state: StateStore
    writer: LogWriter
    replicas: ReadonlyMap<RangeId, Replica>
    wake: () => void
    limits: Limits
    buggify: Buggify
    /** Receivers of snapshots need the log above this index; null if there are none. */
    pinned: (replica: Replica) => LogIndex | null
  }) {
    this.#log = parts.log
    this.#state = parts.state
    this.#writer = parts.writer
    this.#replicas = parts.replicas
    this.#wake = parts.wake
    this.#pinned = parts.pinned
    this.#limits = parts.limits
    this.#buggify = parts.buggify
  }

  maybeStart(): boolean {
    if (this.#running) return false
    const loggedBytes = this.#log.appendedBytes - this.#loggedAtLast
    const isDue = this.#isWanted || this.#limits.exceeds('stateSyncEveryBytes', loggedBytes)
    if (!isDue && !this.#buggify('early sync')) return false
    this.start(() => {})
    return true
  }

  /** Counts applied commands, those of a replay included: every start replays them until a checkpoint covers them. */
  applied(commands: number): void {
    this.#applied += commands
  }

  /** Whether replay would delay a start. Check this at intervals: under load it is soon true again, and each sync costs an fsync. */
  get isReplayLong(): boolean {
    return this.#limits.exceeds('replayCommandsTarget', this.#applied)
  }

  /** Makes the next turn start a sync, however little was logged. */
  want(): void {
    this.#isWanted = true
  }

  /**
   * A split was applied. The child has no checkpoint before the next sync. Until then its votes and log on this node
   * are usable only as long as the parent's state exists, from which a start would recreate it.
   */
  wantForChild(): void {
    this.#isWanted ||= !this.#buggify('late checkpoint')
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
    if (this.#running) this.#last = done
    else this.#begin(done)
  }

  #begin(done: () => void): void {
    this.#running = true
    this.#isWanted = false
    this.#applied = 0
    this.#loggedAtLast = this.#log.appendedBytes
    const pictures = this.#pictures()
    this.#state.sync(() => {
      const current = pictures.filter(({ replica, incarnation }) => this.#isCurrent(replica, incarnation))
      for (const { replica, checkpoint } of current) replica.checkpointLeaves(checkpoint)
      this.#writer.node({ stateMarker: this.#state.marker })
      this.#writer.checkpoints(current, () => {
        for (const { replica, checkpoint, incarnation } of current) {
          if (!this.#isCurrent(replica, incarnation)) continue
          if (!replica.isCheckpointed && replica.hasState) this.#state.markChangeLogRepaired(replica.range)
          replica.checkpointWritten(checkpoint)
        }
        this.#finish(done)
      })
      this.#wake()
    })
  }

  #pictures(): readonly Picture[] {
    const replicas = [...this.#replicas.values()].filter((each) => !isSettled(each) && each.isCheckpointable)
    const ranges = replicas.map((replica) => ({ ...replica.truncatable, pinned: this.#pinned(replica) }))
    const isLetGo = this.#buggify('log cut early')
    const { logKeptForSlowBytes, logKeptForSnapshotsBytes: forSnapshots } = this.#limits
    const points = truncationPoints(ranges, { forSlow: isLetGo ? 0 : logKeptForSlowBytes, forSnapshots })
    const isSlowLeft = ranges.some(({ allPersisted }, at) => points[at]! > allPersisted)
    if (isSlowLeft && !isLetGo) this.#limits.met('logKeptForSlowBytes')
    if (ranges.some(({ pinned }, at) => pinned !== null && points[at]! > pinned))
      this.#limits.met('logKeptForSnapshotsBytes')
    return replicas.flatMap((replica, at) => {
      if (!replica.needsCheckpoint(points[at]!)) return []
      const { range, incarnation } = replica
      return [{ range, replica, incarnation, checkpoint: replica.checkpoint(points[at]!) }]
    })
  }

  #isCurrent(replica: Replica, incarnation: number): boolean {
    return this.#replicas.get(replica.range) === replica && replica.incarnation === incarnation
  }

  #finish(done: () => void): void {
    this.#running = false
    const waiting = this.#waiting.splice(0)
    const last = this.#last
    if (waiting.length > 0) {
      this.#begin(() => {
        for (const each of waiting) each()
      })
    } else if (last !== null) {
      this.#last = null
      this.#begin(last)
    }
    done()
  }
}

/** Its log is empty, and its checkpoint says so: true of most ranges at rest. */
function isSettled(replica: Replica): boolean {
  return !replica.needsCheckpoint(replica.truncated) && replica.truncated === replica.raft.lastIndex
}
