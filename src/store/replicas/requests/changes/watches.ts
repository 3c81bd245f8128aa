import { AdmissionQueue } from '../../../../common/base/admission-queue.js'
import { NO_VERSION, type ReplicaId, type Version } from '../../../../common/base/ids.js'
import { LAST_VERSION, maxVersion, minVersion, nextVersion, versionMs } from '../../../../common/base/version.js'
import { type HistoryDigest, OLD_LOCK, type StoredChange } from '../../../../common/protocol/changes.js'
import { type ChangesRequest, clientOf, type ReplyError, type ReplySink } from '../../../../common/protocol/requests.js'
import { mergeStateOf } from '../../../kv/merge.js'
import type { AppliedEntry } from '../../../kv/state-machine.js'
import { isSoleVoter } from '../../base/configuration.js'
import type { StoreOutbox } from '../../base/outbox.js'
import type { QueueUsage } from '../../base/queue-usage.js'
import { errorReply, failure } from '../../base/replies.js'
import type { Routes } from '../../node/index/routes.js'
import { noStateError } from '../../node/state/lost-state.js'
import { matchesDescriptor } from '../../replica/matches-descriptor.js'
import type { Replica } from '../../replica/replica.js'
import { type ChangeLogPageDeps, type ChangeLogPageResult, readChangeLogPage } from './change-log-page.js'
import { hasChangeLogAbove } from './change-log-reader.js'
import { type ChangePage, fitIntoMessage, pageOf } from './page.js'
import { ReadAhead } from './read-ahead.js'
import { RecentChanges } from './recent.js'
import { RecentDigests } from './recent-digests.js'
import { SectionCache } from './section-cache.js'

/** A range counts as watched for this many times `changesWaitMs` after the last request. */
const WATCHED_WAITS = 5
/** A poll is rejected if a lock of this age holds it back, so that its watcher does not take the span for idle. */
const LOCK_AGE_MS_MAX = 10_000
/** Reads from the cache end at once. A backlog of them starts in portions, so that it does not stall the loop. */
const READS_STARTED_AT_ONCE_MAX = 256
const RETRY_AFTER_MS = 250
const EMPTY = new Uint8Array(0)
const START_AGAIN = 'start again with a snapshot'

export interface WatchesDeps extends ChangeLogPageDeps {
  readonly outbox: StoreOutbox
  readonly routes: Routes
  /** Makes the range's log reach `to`: proposes an empty entry, or asks the leader to do so. */
  advance(replica: Replica, to: Version): void
  monotonicMs(): number
  /** Schedules another loop iteration. */
  wake(): void
}

interface Poll {
  readonly replica: Replica
  readonly request: ChangesRequest
  readonly sink: ReplySink
  /** When the long poll times out, on the monotonic clock. */
  readonly untilMs: number
  /**
   * Where the search for changes resumes. It starts at `request.after`, and rises past versions that did not change the
   * watched keys.
   */
  after: Version
  /** Whether a lock kept `after` below the replica's clock when the poll began to wait. */
  isHeldBack: boolean
  /** The history that the watcher has seen, until it is confirmed to be this replica's too. */
  unverified: HistoryDigest | null
}

interface WatchedRange {
  /**
   * `recent` and `waiting` are valid only while the replica has these values. The state epoch changes when its state is
   * replaced or found corrupt, and the generation when the range splits.
   */
  readonly stateEpoch: number
  readonly generation: number
  readonly recent: RecentChanges
  readonly digests: RecentDigests
  readonly readAhead: ReadAhead
  /** False if `recent` may lack changes that were lost to corruption. Only the change log lists those. */
  isComplete: boolean
  /** The polls that are waiting for a change. */
  waiting: Poll[]
  /** The replica's clock at the last `afterApply`. */
  clock: Version
  advancedAtMs: number
  requestedMs: number
  /** The leader that was last asked to announce its commits, and when. */
  subscription: { readonly leader: ReplicaId | null; readonly atMs: number }
}

/**
 * Serves watch requests as long polls, on any replica, from its applied state (decision 0029). Recent changes come from
 * memory. Older ones come from the change log, the range's on-disk list of the keys that each entry wrote. The node
 * keeps no state for a watcher between its requests.
 *
 * A replica that receives no entries cannot tell whether its range is idle or it is cut off from the leader. So when a
 * watched replica's `clock` (the version of its last applied entry) stands still, it asks the leader for an empty
 * entry. If none arrives, it rejects its watchers, which can then try another replica.
 *
 * The empty entries also advance the cursors of idle watchers, which would otherwise fall below the GC threshold.
 *
 * A page ends at the span's resolved version, which is below the clock while a transaction has locked one of its keys.
 * That transaction may still write at any higher version.
 */
export class Watches {
  readonly #deps: WatchesDeps
  readonly #watched = new Map<Replica, WatchedRange>()
  /**
   * Polls that are waiting for a disk read. They have their own queue, so that lagging watchers do not delay gets and
   * scans.
   */
  readonly #queued: AdmissionQueue<Poll>
  readonly #sections: SectionCache
  #reading = 0
  /** How many more reads `#startReads` may start. Null while it is not running. */
  #startsLeft: number | null = null
  /** Sum of `waiting` over all ranges. */
  #waiting = 0
  #dueTick = 0

  constructor(deps: WatchesDeps) {
    this.#deps = deps
    this.#sections = new SectionCache(deps)
    this.#queued = new AdmissionQueue({
      monotonicMs: deps.monotonicMs,
      clientOf: ({ sink }) => clientOf(sink),
      shedAtMs: (poll) => (isAwaited(poll) ? Number.POSITIVE_INFINITY : 0),
      shed: () => {},
      mayStart: ({ sink: { replyCapacity = 1 } }) =>
        replyCapacity > 0 &&
        this.#startsLeft !== 0 &&
        !deps.limits.exceeds('changesReadsInFlightMax', this.#reading + 1),
      start: (poll) => {
        if (this.#startsLeft !== null) this.#startsLeft--
        if (this.#mayServe(poll)) this.#read(poll)
      },
    })
  }

  get queues(): readonly QueueUsage[] {
    const { changesWaitingMax, changesReadsInFlightMax, recentChangesBytesMax } = this.#deps.limits
    const bytes = [...this.#watched.values()].reduce((sum, { recent }) => sum + recent.bytes, 0)
    return [
      { name: 'waiting watch requests', length: this.#waiting + this.#queued.length, bound: changesWaitingMax },
      { name: 'change log reads in progress', length: this.#reading, bound: changesReadsInFlightMax },
      { name: 'bytes of recent changes', length: bytes, bound: recentChangesBytesMax },
      { name: 'bytes of cached change logs', length: this.#sections.bytes, bound: recentChangesBytesMax },
    ]
  }

  enqueue(replica: Replica, request: ChangesRequest, sink: ReplySink): void {
    const { after, waitMs, timeoutMs } = request
    const untilMs = this.#deps.monotonicMs() + Math.min(waitMs, timeoutMs / 2)
    // Like a scan, a lagging watcher pins the history that it has yet to read.
    const { gcThreshold } = replica.machine.bookkeeping
    if (hasChangeLogAbove(replica, after)) replica.retention.readers.record(maxVersion(after, gcThreshold))
    const poll = { replica, request, sink, untilMs, after, isHeldBack: false, unverified: request.history }
    if (!this.#mayServe(poll)) return
    const needed = maxVersion(after, request.history?.version ?? after)
    if (replica.clock >= needed) return this.#verify(poll)
    // Either this replica lags, or the range has lost its latest history. A new entry lets the retry tell which.
    this.#deps.advance(replica, nextVersion(replica.clock))
    this.#unavailable(poll, `has not reached version ${needed}`)
  }

  onApplied(replica: Replica, { records, outcomes }: AppliedEntry): void {
    const watched = this.#watched.size > 0 ? this.#watched.get(replica) : undefined
    if (watched === undefined) return
    watched.recent.add(records)
    if (outcomes.some(({ kind }) => kind === 'lost')) watched.isComplete = false
  }

  /** Answers the polls whose keys changed in this loop iteration. */
  afterApply(replica: Replica): void {
    const watched = this.#watched.size > 0 ? this.#revalidate(replica) : undefined
    if (watched === undefined || watched.clock === replica.clock) return
    const hasChanged = watched.recent.takeAdded()
    watched.clock = replica.clock
    watched.advancedAtMs = this.#deps.monotonicMs()
    const { machine } = replica
    const woken = this.#take(watched, ({ request, after, isHeldBack }) =>
      isHeldBack ? machine.resolvedVersion(request) > after : hasChanged(request),
    )
    const resolved = machine.resolvedVersion()
    for (const poll of watched.waiting) poll.after = maxVersion(poll.after, resolved)
    for (const poll of woken) this.#serve(poll)
    this.#trim(watched)
  }

  isDue(tick: number): boolean {
    return (this.#watched.size > 0 || !this.#queued.isEmpty || !this.#sections.isEmpty) && tick >= this.#dueTick
  }

  tick(tick: number): void {
    const { heartbeatTicks, changesIdleMs, changesWaitMs } = this.#deps.limits
    const nowMs = this.#deps.monotonicMs()
    this.#dueTick = tick + heartbeatTicks
    this.#startReads()
    this.#sections.dropUnused()
    for (const [replica, watched] of [...this.#watched]) {
      for (const poll of this.#take(watched, (each) => each.untilMs <= nowMs || !isAwaited(each))) this.#serve(poll)
      if (this.#revalidate(replica) !== watched) continue
      watched.recent.dropBelow(replica.machine.bookkeeping.gcThreshold)
      if (nowMs - watched.requestedMs > WATCHED_WAITS * changesWaitMs) this.#watched.delete(replica)
      else if (nowMs - watched.advancedAtMs >= changesIdleMs) this.#deps.advance(replica, nextVersion(replica.clock))
      else this.#subscribeToCommits(replica, watched)
    }
  }

  /** Any `AdvanceMessage` subscribes a follower. One for a version that it has applied causes no entry. */
  #subscribeToCommits(replica: Replica, watched: WatchedRange): void {
    const { leader } = replica.raft
    const nowMs = this.#deps.monotonicMs()
    const isRecent = nowMs - watched.subscription.atMs < this.#deps.limits.changesWaitMs
    if (replica.isLeader || (isRecent && watched.subscription.leader === leader)) return
    watched.subscription = { leader, atMs: nowMs }
    this.#deps.advance(replica, replica.clock)
  }

  /** Removes and returns the requests that wait at a replica. */
  takeAll(replica: Replica): readonly Pick<Poll, 'request' | 'sink'>[] {
    const queued = this.#queued.take((poll) => poll.replica === replica)
    return [...queued, ...this.#unwatch(replica)]
  }

  /** Serves the poll if the range had the watcher's digest at the watcher's version (decision 0029). */
  #verify(poll: Poll): void {
    const { replica, unverified } = poll
    if (unverified === null) return this.#serve(poll)
    const { mergedAt, digests } = mergeStateOf(replica.machine.bookkeeping)
    if (unverified.version < mergedAt) {
      // The history may be that of an absorbed range. Unless the cursor is too old, it has that range's final digest.
      poll.unverified = null
      return digests.includes(unverified.digest) ? this.#serve(poll) : this.#rejectCompacted(poll)
    }
    const { lastLogged, digest } = replica.machine.bookkeeping
    const known = lastLogged <= unverified.version ? digest : this.#revalidate(replica)?.digests.at(unverified.version)
    if (known === undefined) this.#queueDiskRead(poll)
    else this.#serveIfSameDigest(poll, known)
  }

  #serveIfSameDigest(poll: Poll, digest: number): void {
    const seen = poll.unverified!
    poll.unverified = null
    if (seen.digest === digest) return this.#serve(poll)
    const problem = `range ${poll.replica.range} has lost writes that it had at version ${seen.version}`
    this.#reject(poll, failure('DATA_LOSS', `${problem}, as after a rollback of the data directories: ${START_AGAIN}`))
  }

  #serve(poll: Poll): void {
    if (!this.#mayServe(poll)) return
    const { replica, after } = poll
    if (poll.request.bytesMax === 0) return this.#reply(poll, { changes: [], upTo: after })
    const { limits, monotonicMs } = this.#deps
    const nowMs = monotonicMs()
    const watched = this.#revalidate(replica) ?? this.#watch(replica)
    watched.requestedMs = nowMs
    const resolved = replica.machine.resolvedVersion(poll.request)
    const end = maxVersion(after, resolved)
    if (after < watched.recent.after && after < end) return this.#queueDiskRead(poll)
    const page = this.#recentPage(watched, poll, end)
    if (page.changes.length > 0 || page.upTo < end) return this.#reply(poll, page)
    if (versionMs(replica.clock) - versionMs(resolved) > LOCK_AGE_MS_MAX && poll.request.after === end)
      return this.#unavailable(poll, `${OLD_LOCK}: see \`holdfast status\``)
    if (nowMs - watched.advancedAtMs > limits.changesIdleMs + limits.changesWaitMs) {
      return this.#unavailable(poll, 'is not receiving entries from a leader')
    }
    if (nowMs < poll.untilMs) return this.#wait(watched, poll, end)
    if (replica.clock < after) return this.#unavailable(poll, `has not reached version ${after}`)
    this.#reply(poll, page)
  }

  /** Returns false if the request was cancelled, or after rejecting it because the replica cannot serve it. */
  #mayServe(poll: Poll): boolean {
    const { replica, request } = poll
    const { routes } = this.#deps
    if (!isAwaited(poll)) return false
    if (replica.hasState && matchesDescriptor(replica, request)) return true
    const error = replica.hasState
      ? failure('RANGE_MOVED', 'the range was split or merged', { routes: routes.forKeys([request.start]) })
      : noStateError(replica, routes)
    this.#reject(poll, error)
    return false
  }

  // ---- from memory ----

  /**
   * Builds a page from memory. The search is bounded, because many lagging watchers of rarely written keys may poll in
   * one iteration.
   */
  #recentPage({ recent }: WatchedRange, { request, after }: Poll, end: Version): ChangePage {
    const { limits } = this.#deps
    const upTo = minVersion(end, recent.searchEnd(after) ?? end)
    const page = pageOf(recent.between({ after, upTo }, request), { upTo, bytesMax: request.bytesMax })
    if (page.upTo < end) limits.hit(page.upTo < upTo ? 'changesBytesMax' : 'recentChangesSearchedMax')
    return page
  }

  #watch(replica: Replica): WatchedRange {
    const { stateEpoch, clock, descriptor } = replica
    const nowMs = this.#deps.monotonicMs()
    const watched = {
      stateEpoch,
      generation: descriptor.generation,
      recent: new RecentChanges(clock, { blockSize: this.#deps.limits.recentChangesSearchedMax }),
      digests: new RecentDigests(),
      readAhead: new ReadAhead(this.#sections),
      isComplete: true,
      waiting: [],
      clock,
      advancedAtMs: nowMs,
      requestedMs: nowMs,
      subscription: { leader: null, atMs: nowMs },
    }
    this.#watched.set(replica, watched)
    this.#subscribeToCommits(replica, watched)
    for (const each of this.#watched.values()) this.#trim(each)
    return watched
  }

  /**
   * Returns the replica's watch state. The state is reset after a split, and after a snapshot, which moves the clock
   * past changes that were never applied here.
   */
  #revalidate(replica: Replica): WatchedRange | undefined {
    const watched = this.#watched.get(replica)
    if (watched === undefined) return undefined
    const isSame = watched.stateEpoch === replica.stateEpoch && watched.generation === replica.descriptor.generation
    if (isSame && watched.isComplete && !replica.isRetired) return watched
    for (const poll of this.#unwatch(replica)) this.#serve(poll)
    return this.#watched.get(replica)
  }

  #unwatch(replica: Replica): readonly Poll[] {
    const watched = this.#watched.get(replica)
    this.#watched.delete(replica)
    return watched === undefined ? [] : this.#take(watched, () => true)
  }

  #trim({ recent }: WatchedRange): void {
    const { limits } = this.#deps
    if (recent.maybeTrim(limits.recentChangesBytesMax / this.#watched.size)) limits.hit('recentChangesBytesMax')
  }

  #wait(watched: WatchedRange, poll: Poll, searchedUpTo: Version): void {
    if (this.#isFull()) return this.#rejectOverloaded(poll)
    poll.after = searchedUpTo
    poll.isHeldBack = searchedUpTo < poll.replica.clock
    watched.waiting.push(poll)
    this.#waiting++
  }

  #take(watched: WatchedRange, isTaken: (poll: Poll) => boolean): readonly Poll[] {
    const taken: Poll[] = []
    const remaining: Poll[] = []
    for (const poll of watched.waiting) (isTaken(poll) ? taken : remaining).push(poll)
    watched.waiting = remaining
    this.#waiting -= taken.length
    return taken
  }

  #isFull(): boolean {
    return this.#deps.limits.exceeds('changesWaitingMax', this.#waiting + this.#queued.length + 1)
  }

  #rejectOverloaded(poll: Poll): void {
    const message = `${this.#deps.limits.changesWaitingMax} watch requests are waiting at this node, which is the maximum`
    this.#reject(poll, failure('OVERLOADED', message, { retryAfterMs: RETRY_AFTER_MS }))
  }

  // ---- from disk ----

  /**
   * Queues a poll for a read of the change log. Such polls share one limit with the idle polls that wait for a change.
   * At the limit, an idle poll is rejected to make room, because idle watchers could otherwise occupy all slots
   * forever.
   */
  #queueDiskRead(poll: Poll): void {
    if (this.#isFull()) {
      const idle = [...this.#watched.values()].find(({ waiting }) => waiting.length > 0)?.waiting.pop()
      this.#rejectOverloaded(idle ?? poll)
      if (idle === undefined) return
      this.#waiting--
    }
    this.#queued.enter(poll)
  }

  #startReads(): void {
    // Avoid recursion: a read of cached or corrupt data ends synchronously, and thousands may be queued.
    if (this.#startsLeft !== null) return
    this.#startsLeft = READS_STARTED_AT_ONCE_MAX
    this.#queued.drain()
    if (this.#startsLeft === 0) this.#dueTick = 0
    this.#startsLeft = null
  }

  #read(poll: Poll): void {
    const { replica, unverified } = poll
    const after = unverified?.version ?? poll.after
    if (!hasChangeLogAbove(replica, after)) return this.#rejectCompacted(poll)
    this.#reading++
    const done = (result: ChangeLogPageResult | { readonly digest: number }): void => {
      this.#reading--
      if (typeof result === 'object' && 'digest' in result) this.#serveIfSameDigest(poll, result.digest)
      else this.#finish(poll, result)
      this.#startReads()
      this.#deps.wake()
    }
    const readAhead = this.#watched.get(replica)?.readAhead ?? new ReadAhead(this.#sections)
    if (unverified === null) return readChangeLogPage({ state: this.#deps.state, readAhead }, poll, done)
    this.#sections.walk({ replica, after }, (section) => {
      done(typeof section === 'string' ? section : { digest: section.digestAt(after) })
      return null
    })
  }

  #finish(poll: Poll, page: ChangeLogPageResult): void {
    if (page === 'compacted') return this.#rejectCompacted(poll)
    if (page === 'outdated') return this.#unavailable(poll, 'has changed its state during the read')
    if (page !== 'corrupt') return this.#reply(poll, page)
    if (!isSoleVoter(poll.replica)) return this.#unavailable(poll, 'is corrupt')
    const message = `changes of range ${poll.replica.range} are corrupt, and no other node has them: ${START_AGAIN}`
    this.#reject(poll, failure('DATA_LOSS', message))
  }

  // ---- replies ----

  #reply({ replica, request, sink }: Poll, page: ChangePage): void {
    const changes = request.keysOnly ? page.changes.map(withoutValue) : page.changes
    const splitVersion =
      request.start === replica.descriptor.span.start ? (replica.lineage?.to ?? NO_VERSION) : LAST_VERSION
    const history = { version: replica.clock, digest: replica.machine.bookkeeping.digest }
    const { mergedAt } = mergeStateOf(replica.machine.bookkeeping)
    this.#watched.get(replica)?.digests.add(history)
    this.#deps.outbox.reply(sink, {
      kind: 'changed',
      id: request.id,
      version: page.upTo,
      ...fitIntoMessage(changes, this.#deps.limits),
      splitVersion,
      history,
      merged: mergedAt === NO_VERSION ? undefined : { version: mergedAt, rangeStart: replica.descriptor.span.start },
    })
  }

  #rejectCompacted(poll: Poll): void {
    const { replica, after } = poll
    const kept = `range ${replica.range} keeps only those after ${replica.machine.bookkeeping.gcThreshold}`
    this.#reject(poll, failure('COMPACTED', `changes after version ${after} are needed, but ${kept}: ${START_AGAIN}`))
  }

  #unavailable(poll: Poll, reason: string): void {
    this.#reject(poll, failure('UNAVAILABLE', `the replica of range ${poll.replica.range} on this node ${reason}`))
  }

  #reject({ request, sink }: Poll, error: ReplyError): void {
    this.#deps.outbox.reply(sink, errorReply(request.id, error))
  }
}

function isAwaited({ request, sink }: Poll): boolean {
  return sink.isAwaited(request.id)
}

function withoutValue(change: StoredChange): StoredChange {
  return change.value === null ? change : { ...change, value: EMPTY }
}
