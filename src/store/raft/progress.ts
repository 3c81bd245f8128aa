import { assert } from '../../common/base/assert.js'
import { type IncarnationId, type LogIndex, NO_INDEX, type ReplicaId } from '../../common/base/ids.js'
import type { RaftConfig } from './types.js'

/** An append that is not answered within this many heartbeat intervals counts as lost. */
const APPEND_TIMEOUT_INTERVALS = 2
/** After a whole snapshot was sent, the replica has this many election timeouts to install it before another one is sent. */
const INSTALL_TIMEOUTS = 8

/**
 * A leader's view of one follower or learner, like `tracker.Progress` in etcd. Invariant: 0 <= match < next.
 *
 * - probe: the leader does not know where the logs match, so it sends one append at a time.
 * - replicate: appends are pipelined, up to the in-flight limits.
 * - snapshot: the peer is uninitialized or needs truncated entries. It gets no appends until it has a snapshot.
 */
export class Progress {
  readonly replica: ReplicaId
  readonly #config: RaftConfig
  /** Identifies the run of the peer's process that last replied. It changes when the node restarts. */
  #incarnation: IncarnationId | null = null
  #state: 'probe' | 'replicate' | 'snapshot' = 'probe'
  #match: LogIndex = NO_INDEX
  #next: LogIndex
  /** Probe only: an append has not been answered yet. */
  #paused = false
  /** Replicate only: appends not acknowledged yet, oldest first. */
  readonly #inFlight: { readonly lastIndex: LogIndex; readonly bytes: number }[] = []
  #bytesInFlight = 0
  /** For how many heartbeat intervals appends have been outstanding without a reply. */
  #unansweredIntervals = 0
  #hasLostEntries = false
  /**
   * Used to detect a peer that has lost acknowledged entries. `#checkMatch` was its match index when heartbeat round
   * `#checkRound` was sent, so its reply must report a log at least that long. A round of 0 means that no check is
   * pending.
   */
  #checkRound = 0
  #checkMatch: LogIndex = NO_INDEX
  /** The snapshot stream. It is 'running' from when a `Ready` requests it until `Raft.reportSnapshot` is called. */
  #stream: 'none' | 'wanted' | 'running' = 'none'
  /** The earliest tick at which another snapshot may start. */
  #streamFromTick = 0
  /** The highest heartbeat round (numbered broadcast) that the peer has answered. ReadIndex relies on it. */
  confirmedRound = 0
  /** The heartbeat round in which the peer agreed to quiesce, or 0 if it is not quiescent. */
  quiesceRound = 0
  /** Whether the peer's latest heartbeat reply asked for a snapshot. */
  needsSnapshot = false
  /** The leader's tick when this replica last answered. */
  lastActiveTick: number
  /** Before this tick, the peer is told of each commit at once. See `Raft.announceCommitsTo`. */
  announceUntilTick = 0
  /** Whether the peer waits for a commit index that no append has carried yet. */
  isCommitDue = false

  constructor(replica: ReplicaId, next: LogIndex, config: RaftConfig, tick: number) {
    this.replica = replica
    this.#next = next
    this.#config = config
    this.lastActiveTick = tick
  }

  get incarnation(): IncarnationId | null {
    return this.#incarnation
  }

  get match(): LogIndex {
    return this.#match
  }

  get next(): LogIndex {
    return this.#next
  }

  get state(): 'probe' | 'replicate' | 'snapshot' {
    return this.#state
  }

  /**
   * Whether the peer has lost entries that it acknowledged. It may have lost votes too, so it no longer counts towards
   * quorums. This is a second line of defence: a node whose WAL lost data is already fenced off (decision 0009).
   */
  get hasLostEntries(): boolean {
    return this.#hasLostEntries
  }

  /** Resets the progress if the peer's node has restarted, and returns whether it has. */
  observeIncarnation(incarnation: IncarnationId): boolean {
    if (this.#incarnation === incarnation) return false
    const isRestart = this.#incarnation !== null
    this.#incarnation = incarnation
    if (isRestart) {
      this.becomeProbe()
      this.#match = NO_INDEX
      this.#checkRound = 0
    }
    return isRestart
  }

  /** Keeps `next`: if an append before it was lost, the rejection of the probe says where to continue. */
  becomeProbe(): void {
    this.#state = 'probe'
    this.#paused = false
    this.#clearWindow()
  }

  /** Moves the probe forward to `next`, past entries that can no longer be sent. */
  probeFrom(next: LogIndex): void {
    assert(this.#state === 'probe' && next > this.#next, 'probe index must increase', next, this.#next)
    this.#next = next
  }

  becomeSnapshot(): void {
    this.#state = 'snapshot'
    this.#clearWindow()
    if (this.#stream === 'none') this.#stream = 'wanted'
  }

  /** Records whether the peer has lost its state machine data. Appends continue, because its log may be intact. */
  setNeedsSnapshot(isWanted: boolean): void {
    this.needsSnapshot = isWanted
    if (this.#state === 'snapshot' || this.#stream === 'running') return
    this.#stream = isWanted ? 'wanted' : 'none'
  }

  /** Whether a snapshot stream is to start now. Returns true once per stream. */
  maybeStartSnapshot(tick: number): boolean {
    if (this.#stream !== 'wanted' || this.#hasLostEntries || tick < this.#streamFromTick) return false
    this.#stream = 'running'
    return true
  }

  /**
   * Handles the end of a snapshot stream; `done` is null if it failed. After a success, probing resumes at the
   * snapshot's index. After a failure, the next attempt waits for an election timeout.
   */
  onSnapshotFinished(done: { readonly index: LogIndex } | null, tick: number): void {
    if (this.#stream !== 'running') return
    this.#stream = 'none'
    this.#streamFromTick = tick + this.#config.electionTicksMin * (done === null ? 1 : INSTALL_TIMEOUTS)
    if (done === null || this.#state !== 'snapshot') return
    this.becomeProbe()
    if (this.#next <= done.index) this.#next = (done.index + 1) as LogIndex
  }

  /** Goes back to probing, but only once the replica answers a heartbeat again. */
  becomeUnreachable(): void {
    if (this.#state === 'snapshot') return
    this.becomeProbe()
    this.#paused = true
    // Treat the probe as timed out already, so that the next heartbeat reply resumes it (see `maybeRetry`).
    this.#unansweredIntervals = APPEND_TIMEOUT_INTERVALS
  }

  /** Whether an append may be sent now. `last` is the leader's last index. */
  canSend(last: LogIndex): boolean {
    if (this.#hasLostEntries) return false
    if (this.#state === 'probe') return !this.#paused
    if (this.#state === 'snapshot') return false
    return this.#next <= last && !this.#isWindowFull()
  }

  #isWindowFull(): boolean {
    const { appendMessagesInFlightMax, appendBytesInFlightMax, onLimitHit } = this.#config
    const isAtMessageLimit = this.#inFlight.length >= appendMessagesInFlightMax
    if (isAtMessageLimit) onLimitHit('appendMessagesInFlightMax')
    const isAtByteLimit = this.#bytesInFlight >= appendBytesInFlightMax
    if (isAtByteLimit) onLimitHit('appendBytesInFlightMax')
    return isAtMessageLimit || isAtByteLimit
  }

  /** Records an append of the entries from `next` to `lastIndex`. It was empty if `lastIndex` is `next - 1`. */
  onAppendSent(lastIndex: LogIndex, bytes: number): void {
    assert(lastIndex >= this.#next - 1, 'append ends before the next index', lastIndex, this.#next)
    if (this.#state === 'probe') {
      this.#paused = true
      return
    }
    this.#next = (lastIndex + 1) as LogIndex
    this.#inFlight.push({ lastIndex, bytes })
    this.#bytesInFlight += bytes
  }

  /** Handles an acknowledgement, and returns whether it advanced the match index. */
  maybeUpdate(matchIndex: LogIndex): boolean {
    if (this.#hasLostEntries) return false
    this.#unansweredIntervals = 0
    const isNew = matchIndex > this.#match
    if (isNew) this.#match = matchIndex
    if (this.#state === 'snapshot') {
      if (isNew) this.#becomeReplicate()
      return isNew
    }
    if (this.#state === 'probe') {
      // A stale acknowledgement does not end the probe. Only a rejection lowers `next`.
      if (this.#match >= this.#next - 1) this.#becomeReplicate()
      return isNew
    }
    if (this.#next <= this.#match) this.#next = (this.#match + 1) as LogIndex
    while (this.#inFlight.length > 0 && this.#inFlight[0]!.lastIndex <= this.#match) {
      this.#bytesInFlight -= this.#inFlight.shift()!.bytes
    }
    assert(this.#bytesInFlight >= 0 && this.#match < this.#next, 'inconsistent progress', this.#match, this.#next)
    return isNew
  }

  /** Whether a rejection of an index above `match` refers to an outstanding append, as opposed to being stale. */
  isCurrentRejection(rejectedIndex: LogIndex): boolean {
    return this.#state === 'replicate' ? rejectedIndex < this.#next : rejectedIndex === this.#next - 1
  }

  /** Restarts probing just after `matchGuess`, which must not be below the match index. */
  onAppendRejected(matchGuess: LogIndex): void {
    assert(
      matchGuess >= this.#match && matchGuess + 1 <= this.#next,
      'match guess is out of bounds',
      matchGuess,
      this.#next,
    )
    this.becomeProbe()
    this.#next = (matchGuess + 1) as LogIndex
    this.#unansweredIntervals = 0
  }

  onHeartbeatInterval(): void {
    if (this.#state === 'snapshot') return
    if (this.#paused || this.#inFlight.length > 0) this.#unansweredIntervals += 1
  }

  /** Starts a check for lost entries: replies to this round or later must report a last index of at least `match`. */
  onHeartbeatSent(round: number): void {
    if (this.#checkRound > 0) return
    this.#checkRound = round
    this.#checkMatch = this.#match
  }

  /** Records a heartbeat reply, and completes the check started by `onHeartbeatSent`. */
  onHeartbeatReply({ round, lastIndex }: { round: number; lastIndex: LogIndex }): void {
    if (round > this.confirmedRound) this.confirmedRound = round
    if (this.#checkRound === 0 || round < this.#checkRound) return
    this.#checkRound = 0
    if (lastIndex < this.#checkMatch) this.#markEntriesLost()
  }

  /**
   * Decides how to recover when the peer answers heartbeats but an append or snapshot seems lost. Returns 'probe' if
   * probing has been resumed, 'emptyAppend' if the caller should send one to find out what arrived, or null.
   */
  maybeRetry(tick: number): 'probe' | 'emptyAppend' | null {
    if (this.#state === 'snapshot' && this.#stream === 'none' && tick >= this.#streamFromTick) {
      this.becomeProbe()
      return 'probe'
    }
    if (this.#hasLostEntries || this.#unansweredIntervals < APPEND_TIMEOUT_INTERVALS) return null
    this.#unansweredIntervals = 0
    if (this.#state === 'replicate') return 'emptyAppend'
    this.#paused = false
    return 'probe'
  }

  #markEntriesLost(): void {
    this.becomeProbe()
    this.#match = NO_INDEX
    this.#hasLostEntries = true
  }

  #becomeReplicate(): void {
    this.#state = 'replicate'
    this.#next = (this.#match + 1) as LogIndex
    this.#paused = false
    this.#clearWindow()
  }

  #clearWindow(): void {
    this.#inFlight.length = 0
    this.#bytesInFlight = 0
  }
}
