import { assert } from '../../common/base/assert.js'
import { type IncarnationId, type LogIndex, NO_INDEX, type ReplicaId } from '../../common/base/ids.js'
import type { RaftConfig } from './types.js'

/** An append that is not answered within this many heartbeat intervals counts as lost. */
const QUIET_INTERVALS = 2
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
  #boot: IncarnationId | null = null
  #state: 'probe' | 'replicate' | 'snapshot' = 'probe'
  #match: LogIndex = NO_INDEX
  #next: LogIndex
  /** Probe only: an append has not been answered yet. */
  #paused = false
  /** Replicate only: appends not acknowledged yet, oldest first. */
  readonly #inFlight: { readonly lastIndex: LogIndex; readonly bytes: number }[] = []
  #bytesInFlight = 0
  #quietIntervals = 0
  #forgotten = false
  /** `match` at the time when the heartbeats of round #markRound were sent. #markRound 0: no round is watched. */
  #markRound = 0
  #markMatch: LogIndex = NO_INDEX
  /** 'running' from when the caller is asked to stream a snapshot until it reports the result. */
  #stream: 'none' | 'wanted' | 'running' = 'none'
  /** No new stream before this tick. */
  #streamFromTick = 0
  /** Highest read round that this replica has answered. */
  confirmedRound = 0
  /** The round in which it agreed to rest; 0: it is awake. */
  restRound = 0
  /** As it has last reported. */
  needsSnapshot = false
  /** The leader's tick when this replica last answered. */
  heardTick: number

  constructor(replica: ReplicaId, next: LogIndex, config: RaftConfig, tick: number) {
    this.replica = replica
    this.#next = next
    this.#config = config
    this.heardTick = tick
  }

  get boot(): IncarnationId | null {
    return this.#boot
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
  get forgotten(): boolean {
    return this.#forgotten
  }

  /** State learned from one boot of the node says nothing about the next. Returns whether the match index must be found again. */
  sawBoot(boot: IncarnationId): boolean {
    if (this.#boot === boot) return false
    const isRestart = this.#boot !== null
    this.#boot = boot
    if (isRestart) {
      this.becomeProbe()
      this.#match = NO_INDEX
      this.#markRound = 0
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
  wantsSnapshot(isWanted: boolean): void {
    this.needsSnapshot = isWanted
    if (this.#state === 'snapshot' || this.#stream === 'running') return
    this.#stream = isWanted ? 'wanted' : 'none'
  }

  /** Whether a snapshot stream is to start now. Returns true once per stream. */
  maybeStream(tick: number): boolean {
    if (this.#stream !== 'wanted' || this.#forgotten || tick < this.#streamFromTick) return false
    this.#stream = 'running'
    return true
  }

  /**
   * The stream has ended. After success the replica is probed behind the snapshot; after a failure the next stream
   * waits for an election timeout.
   */
  streamed(done: { readonly index: LogIndex } | null, tick: number): void {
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
    this.#quietIntervals = QUIET_INTERVALS
  }

  /** Whether an append may be sent now. `last` is the leader's last index. */
  canSend(last: LogIndex): boolean {
    if (this.#forgotten) return false
    if (this.#state === 'probe') return !this.#paused
    if (this.#state === 'snapshot') return false
    return this.#next <= last && !this.#isWindowFull()
  }

  #isWindowFull(): boolean {
    const { appendMessagesInFlightMax, appendBytesInFlightMax, met } = this.#config
    const areMany = this.#inFlight.length >= appendMessagesInFlightMax
    if (areMany) met('appendMessagesInFlightMax')
    const areLarge = this.#bytesInFlight >= appendBytesInFlightMax
    if (areLarge) met('appendBytesInFlightMax')
    return areMany || areLarge
  }

  /** An append of the entries next..lastIndex was sent; an empty one if lastIndex = next - 1. */
  sent(lastIndex: LogIndex, bytes: number): void {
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
  maybeAccept(matchIndex: LogIndex): boolean {
    if (this.#forgotten) return false
    this.#quietIntervals = 0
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
  isRejection(rejectedIndex: LogIndex): boolean {
    return this.#state === 'replicate' ? rejectedIndex < this.#next : rejectedIndex === this.#next - 1
  }

  /** Probes again behind `matchGuess`, which is not below the match index. */
  rejected(matchGuess: LogIndex): void {
    assert(matchGuess >= this.#match && matchGuess + 1 <= this.#next, 'a guess out of bounds', matchGuess, this.#next)
    this.becomeProbe()
    this.#next = (matchGuess + 1) as LogIndex
    this.#quietIntervals = 0
  }

  /** Called once per heartbeat interval. */
  interval(): void {
    if (this.#state === 'snapshot') return
    if (this.#paused || this.#inFlight.length > 0) this.#quietIntervals += 1
  }

  /** The heartbeats of `round` were sent: in later answers the replica's log must reach at least its current `match`. */
  heartbeatLeaves(round: number): void {
    if (this.#markRound > 0) return
    this.#markRound = round
    this.#markMatch = this.#match
  }

  /** The replica answered the heartbeat of `round`; its log ends at `lastIndex`. */
  heartbeatAnswered({ round, lastIndex }: { round: number; lastIndex: LogIndex }): void {
    if (round > this.confirmedRound) this.confirmedRound = round
    if (this.#markRound === 0 || round < this.#markRound) return
    this.#markRound = 0
    if (lastIndex < this.#markMatch) this.#becomeForgotten()
  }

  /**
   * The replica answers heartbeats, but has not answered appends for so long that one must be lost. Returns what to do:
   * 'probe' again (set here already), or 'ask' with an empty append behind everything sent.
   */
  maybeRetry(tick: number): 'probe' | 'ask' | null {
    if (this.#state === 'snapshot' && this.#stream === 'none' && tick >= this.#streamFromTick) {
      this.becomeProbe()
      return 'probe'
    }
    if (this.#forgotten || this.#quietIntervals < QUIET_INTERVALS) return null
    this.#quietIntervals = 0
    if (this.#state === 'replicate') return 'ask'
    this.#paused = false
    return 'probe'
  }

  #becomeForgotten(): void {
    this.becomeProbe()
    this.#match = NO_INDEX
    this.#forgotten = true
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
