import { assert } from '../../common/base/assert.js'
import { type IncarnationId, type LogIndex, NO_INDEX, type ReplicaId } from '../../common/base/ids.js'
import type { RaftConfig } from './types.js'

/** An append that is not answered within this many heartbeat intervals counts as lost. */
const APPEND_TIMEOUT_INTERVALS = 2
/** After a whole snapshot was sent, the replica has this many election timeouts to install it before another one is sent. */
const INSTALL_TIMEOUTS = 8

/**
 * What a leader knows of one other replica in its term. Invariant: 0 <= match < next.
 *
 * - probe: it is unknown up to where the logs match; one append at a time, then it waits for the answer.
 * - replicate: appends are pipelined, within the window.
 * - snapshot: the replica needs entries that were truncated, or has no state; no appends until it has installed a
 *   snapshot.
 */
export class Progress {
  readonly replica: ReplicaId
  readonly #config: RaftConfig
  #incarnation: IncarnationId | null = null
  #state: 'probe' | 'replicate' | 'snapshot' = 'probe'
  #match: LogIndex = NO_INDEX
  #next: LogIndex
  /** Probe only: an append has not been answered yet. */
  #paused = false
  /** Replicate only: appends not acknowledged yet, oldest first. */
  readonly #inFlight: { readonly lastIndex: LogIndex; readonly bytes: number }[] = []
  #bytesInFlight = 0
  #unansweredIntervals = 0
  #hasLostEntries = false
  /** `match` at the time when the heartbeats of round #markRound were sent. #markRound 0: no round is watched. */
  #checkRound = 0
  #checkMatch: LogIndex = NO_INDEX
  /** 'running' from when the caller is asked to stream a snapshot until it reports the result. */
  #stream: 'none' | 'wanted' | 'running' = 'none'
  /** No new stream before this tick. */
  #streamFromTick = 0
  /** Highest read round that this replica has answered. */
  confirmedRound = 0
  /** The round in which it agreed to rest; 0: it is awake. */
  quiesceRound = 0
  /** As it has last reported. */
  needsSnapshot = false
  /** The leader's tick when this replica last answered. */
  lastActiveTick: number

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
   * The replica's log ends before what it has acknowledged. It may have forgotten votes too, so it no longer counts
   * towards majorities. This is a second line of defence: a node whose log lost something is kept out anyway (decision
   * 0009).
   */
  get hasLostEntries(): boolean {
    return this.#hasLostEntries
  }

  /** State learned from one boot of the node says nothing about the next. Returns whether the match index must be found again. */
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

  /** Probes at `next`, although an earlier entry would be the next one to send. */
  probeFrom(next: LogIndex): void {
    assert(this.#state === 'probe' && next > this.#next, 'probes backwards', next, this.#next)
    this.#next = next
  }

  becomeSnapshot(): void {
    this.#state = 'snapshot'
    this.#clearWindow()
    if (this.#stream === 'none') this.#stream = 'wanted'
  }

  /** The replica reports whether its state is missing. Appends continue, as its log may be intact. */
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
   * The stream has ended. After success the replica is probed behind the snapshot; after a failure the next stream
   * waits for an election timeout.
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

  /** An append of the entries next..lastIndex was sent; an empty one if lastIndex = next - 1. */
  onAppendSent(lastIndex: LogIndex, bytes: number): void {
    assert(lastIndex >= this.#next - 1, 'sent backwards', lastIndex, this.#next)
    if (this.#state === 'probe') {
      this.#paused = true
      return
    }
    this.#next = (lastIndex + 1) as LogIndex
    this.#inFlight.push({ lastIndex, bytes })
    this.#bytesInFlight += bytes
  }

  /** Returns whether the match index rose. */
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
      // An acknowledgement older than the awaited one changes nothing: only a rejection lowers `next`.
      if (this.#match >= this.#next - 1) this.#becomeReplicate()
      return isNew
    }
    if (this.#next <= this.#match) this.#next = (this.#match + 1) as LogIndex
    while (this.#inFlight.length > 0 && this.#inFlight[0]!.lastIndex <= this.#match) {
      this.#bytesInFlight -= this.#inFlight.shift()!.bytes
    }
    assert(this.#bytesInFlight >= 0 && this.#match < this.#next, 'progress contradicts itself', this.#match, this.#next)
    return isNew
  }

  /** Whether this rejection, of an index above `match`, answers the outstanding append and is not an old one. */
  isCurrentRejection(rejectedIndex: LogIndex): boolean {
    return this.#state === 'replicate' ? rejectedIndex < this.#next : rejectedIndex === this.#next - 1
  }

  /** Probes again behind `matchGuess`, which is not below the match index. */
  onAppendRejected(matchGuess: LogIndex): void {
    assert(matchGuess >= this.#match && matchGuess + 1 <= this.#next, 'a guess out of bounds', matchGuess, this.#next)
    this.becomeProbe()
    this.#next = (matchGuess + 1) as LogIndex
    this.#unansweredIntervals = 0
  }

  /** Called once per heartbeat interval. */
  onHeartbeatInterval(): void {
    if (this.#state === 'snapshot') return
    if (this.#paused || this.#inFlight.length > 0) this.#unansweredIntervals += 1
  }

  /** The heartbeats of `round` were sent: in later answers the replica's log must reach at least its current `match`. */
  onHeartbeatSent(round: number): void {
    if (this.#checkRound > 0) return
    this.#checkRound = round
    this.#checkMatch = this.#match
  }

  /** The replica answered the heartbeat of `round`; its log ends at `lastIndex`. */
  onHeartbeatReply({ round, lastIndex }: { round: number; lastIndex: LogIndex }): void {
    if (round > this.confirmedRound) this.confirmedRound = round
    if (this.#checkRound === 0 || round < this.#checkRound) return
    this.#checkRound = 0
    if (lastIndex < this.#checkMatch) this.#markEntriesLost()
  }

  /**
   * The replica answers heartbeats, but has not answered appends for so long that one must be lost. Returns what to do:
   * 'probe' again (set here already), or 'emptyAppend' with an empty append behind everything sent.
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
