import type { Duration } from '../../common/base/duration.js'
import type { HoldfastError } from '../../common/base/errors.js'
import type { Key, NodeId, Version } from '../../common/base/ids.js'
import { NO_VERSION } from '../../common/base/ids.js'
import { WheelTimer } from '../../common/base/timer-wheel.js'
import { operationOf, type RequestBodyOf } from '../../common/protocol/operations.js'
import type { Reply, ServerHello, RangeBody as WireRangeBody } from '../../common/protocol/requests.js'
import type { Route } from '../../common/protocol/routes.js'
import type { ReadVersions, TransactionRead } from '../../common/protocol/transactions.js'
import type { WeakRead } from '../../common/protocol/weak-read.js'
import type { CachedRoute } from '../routing/route-cache.js'
import type { WritePart } from '../routing/write-parts.js'

/** Options of a call of ClientCore. */
export interface CoreCallOptions {
  /** Defaults to the core's `defaultTimeoutMs`. */
  readonly timeout?: Duration | undefined
  /** Cancels the call. A write that was already sent ends with OUTCOME_UNKNOWN. */
  readonly signal?: AbortSignal | undefined
  /**
   * Selects a consistency level weaker than linearizable: a lease, follower or stale read. Undefined means
   * linearizable.
   */
  readonly weak?: WeakRead | undefined
  /**
   * Lets a read or commit overtake the open writes that were called after `ClientCore.serial` had this value (see
   * `CallOrder`). By default it follows all writes that were called before it.
   */
  readonly orderedAfter?: number | undefined
  /** Sends the call ahead of all that wait in this client, for admission or for the call order. */
  readonly isUrgent?: boolean
  /** Hides the call from `checkCall`, because the SDK can do without it, and so needs no permission for it. */
  readonly isOptional?: boolean
  /** Marks a read of a transaction. */
  readonly transaction?: TransactionRead
  /** Called for each reply to a read of a transaction, with the keys that it answers, or the start of its page. */
  readonly onStamp?: (stamp: ReadStamp, keys: readonly Key[]) => void
}

/** Where and when a reply to a transaction was read. */
export interface ReadStamp extends ReadVersions {
  /** The id and generation of the range. */
  readonly range: string
  readonly version: Version
}

export interface GetBody extends RequestBodyOf<'get'> {
  /** Each key's index in the caller's result. Null if these are all of the caller's keys, in their original order. */
  readonly resultIndexes: readonly number[] | null
}

/**
 * A leadership transfer. `found` is the range's route as one node reported it. The call keeps it because other nodes
 * may not know the range yet.
 */
export interface TransferBody extends RequestBodyOf<'transfer'> {
  readonly found: Route
}

export interface ChangesBody extends RequestBodyOf<'changes'> {
  /** Round-robin offset that selects the replica to try first. */
  readonly rotation: number
  /** Whether several watches wait for this poll. It then fails rather than wait for an old lock. */
  readonly isShared?: boolean
}

export interface RoutesBody extends RequestBodyOf<'routes'> {
  /** Round-robin offset that selects the node to ask. */
  readonly rotation: number
}

/** Queries exactly the node at `link`. */
export interface StatusBody extends RequestBodyOf<'status'> {
  readonly link: CallLink
}

export interface RecoverBody extends RequestBodyOf<'recover'> {
  readonly link: CallLink
}

interface CompactBody extends RequestBodyOf<'compact'> {
  readonly link: CallLink
}

/** Waits until any node accepts the connection. Sends nothing. */
export interface HelloBody {
  readonly kind: 'hello'
}

/**
 * A call that is routed to a range. The `origin` (deduplication id) of a write or split, and the `order` of a write,
 * are filled in when it is sent.
 */
export type RangeBody =
  | GetBody
  | ChangesBody
  | TransferBody
  | (RequestBodyOf<'discard'> & Pick<TransferBody, 'found'>)
  | Exclude<WireRangeBody, { kind: 'get' | 'changes' | 'transfer' | 'discard' }>
export type CallBody = RangeBody | RoutesBody | StatusBody | RecoverBody | CompactBody | HelloBody

export type CallResult = Exclude<Reply, { kind: 'error' }> | { readonly kind: 'hello'; readonly hello: ServerHello }

/** Callbacks for the end of a call: either `resolve` or `reject` is called, once. */
export interface Completion {
  resolve(answer: CallResult, call: Call): void
  reject(error: HoldfastError): void
  /** A get was divided into `more` additional calls. */
  onFanOut?(more: number): void
  /**
   * Stores the rows of a get, which may be those of its first keys only. Returns an error to abort the get, or null.
   */
  addRows?(answer: CallResult, request: GetBody, route: CachedRoute): HoldfastError | null
}

/** Commits a write whose keys lie in several ranges. See `CommitCoordinator`. */
export interface Coordinator {
  /** Makes one attempt, which ends the call or has it routed again. */
  begin(parts: readonly WritePart[]): void
  /**
   * Settles an unanswered attempt from before a split separated the keys. Unless the range has executed it, the range
   * records that it never will, and answers the next retry with CONFLICT.
   */
  fence(): void
  /** Stops the running attempt. The call ends with `error`, or with OUTCOME_UNKNOWN if the commit was sent. */
  interrupt(error: HoldfastError): void
}

/** A write's position in the list of this client's writes to one key, in the order in which they were called. */
export interface WritePosition {
  call: Call
  readonly key: Key
  earlier: WritePosition | null
  later: WritePosition | null
}

/** The connection that a call is sent on. `NodeLink` implements and documents these members. */
export interface CallLink {
  readonly address: string
  readonly node: NodeId | null
  readonly state: 'idle' | 'connecting' | 'open' | 'closed'
  readonly lastError: HoldfastError | null
  readonly hasCapacity: boolean
  connectNow(): boolean
  /** Whether the request or its reply is probably still crossing a slow network. */
  isInTransit(attempt: Attempt, nowMs: number): boolean
  enqueue(call: Call): void
  cancel(attempt: Attempt): void
}

/** One attempt of a call: its request on one connection. */
export interface Attempt {
  readonly call: Call
  readonly link: CallLink
  /** Id of the request on that connection; 0 until it is sent. */
  id: number
}

/** Called when the timer of a call expires. */
export interface CallOwner {
  onCallDue(call: Call, nowMs: number): void
}

/**
 * The state of a call:
 *
 * - `waiting`: queued by admission control.
 * - `blocked`: waits for an earlier write to the same key, for its fence, or for the position of an earlier watch.
 * - `unrouted`: waits for a route lookup.
 * - `queued`: queued on a link, and not sent yet.
 * - `sent`: its latest attempt is unanswered.
 * - `coordinating`: its `coordinator` is running a two-phase commit.
 * - `backoff`: waits before the next attempt.
 */
export type CallState = 'waiting' | 'blocked' | 'unrouted' | 'queued' | 'sent' | 'coordinating' | 'backoff' | 'done'

const NO_POSITIONS: readonly WritePosition[] = []

/**
 * The state of one SDK call, from its start to its end. A call makes one or more attempts, each of which is a request
 * to one node. `CallTracker` starts and ends calls, and `Dispatcher` routes and retries them. One timer serves for the
 * deadline, the attempt timeout and the backoff.
 */
export class Call extends WheelTimer {
  readonly #owner: CallOwner
  /** Replaced only when a get is divided, or continues with the rest of its keys. */
  body: CallBody
  deadlineAtMs: number
  /**
   * While the request or its reply is crossing a slow network, the deadline stays this far ahead. It is 0 for a call
   * with a timeout of its own, which is strict.
   */
  progressTimeoutMs = 0
  readonly bytes: number
  readonly completion: Completion
  state: CallState = 'waiting'
  /** The latest attempt. A reply to an older one may also end the call, but only the latest one leads to a retry. */
  current: Attempt | null = null
  /** Unanswered attempts whose connection is still open. */
  inFlight: Attempt[] = []
  /** Attempts without a definite answer: those in `inFlight`, plus those whose connection was lost. */
  unanswered = 0
  /**
   * The sequence number by which ranges deduplicate retries. It is 0 before the first attempt, and for calls that are
   * not mutations.
   */
  sequence = 0
  /**
   * The highest version (MVCC timestamp) that the client had seen when the sequence was assigned. Any execution of the
   * call has a higher version. So a range that still has all outcomes since this version can recognize every retry.
   */
  firstSent: Version = NO_VERSION
  /** Route of the latest attempt; null for calls that do not go to a range. */
  route: CachedRoute | null = null
  /** The number of retries so far, used to select replicas round-robin. */
  retries = 0
  backoffs = 0
  /** Consecutive retries without backoff. Limited, so that two nodes that redirect to each other cause no busy loop. */
  redirects = 0
  /** The node that last rejected this call or did not answer. The next attempt avoids it. */
  avoidedLink: CallLink | null = null
  lastError: HoldfastError | null = null
  /** Whether the call counts towards the client's in-flight limits (see `Admission`). */
  admitted = false
  /** Whether the call was given extra time for its reply, because the process was blocked at its deadline. */
  hasGracePeriod = false
  /** Removes the listener from the caller's AbortSignal. */
  unlisten: (() => void) | null = null
  /**
   * Numbers the calls in the order in which they were made. It is 0 if the client keeps no order. The fields from here
   * to `awaitedFence` belong to `CallOrder`.
   */
  serial = 0
  /** A write's place in the list of writes to each of its keys. */
  positions: readonly WritePosition[] = NO_POSITIONS
  /** Whether the requests of this write list the writes before its `positions`. */
  listsEarlierWrites = false
  /** The later writes that wait for this write to be sent. */
  blockedWrites: Call[] | null = null
  /** The reads that wait for this write to end. */
  blockedReads: Set<Call> | null = null
  /** Orders writes by when they were last sent. It is 0 before the first attempt. */
  sendOrder = 0
  /** The number of opening watches, and for a read also of writes, that the call still waits for. */
  blockerCount = 0
  /** Whether this read or commit has yet to make sure that no earlier write to its keys is in doubt. */
  mustAwaitFences = false
  /** The fence that this call waits for (see `WriteFences`). */
  awaitedFence: { readonly waiters: Set<Call> } | null = null
  /** All calls that one get was divided into, including this one; null: it was not divided. */
  parts: Call[] | null = null
  /** Set once the keys of a write are known to lie in several ranges. */
  coordinator: Coordinator | null = null
  /** For a step of a two-phase commit, the write that it belongs to. */
  stepOf: Call | null = null

  constructor(
    owner: CallOwner,
    body: CallBody,
    limits: { deadlineAtMs: number; bytes: number },
    completion: Completion,
  ) {
    super()
    this.#owner = owner
    this.body = body
    this.deadlineAtMs = limits.deadlineAtMs
    this.bytes = limits.bytes
    this.completion = completion
    if (body.kind === 'changes') this.retries = body.rotation
  }

  get isDone(): boolean {
    return this.state === 'done'
  }

  get mutation(): boolean {
    return this.body.kind !== 'hello' && operationOf(this.body).type === 'mutation'
  }

  /** Whether a node may hold the request until something happens. Long polls do not count towards in-flight limits. */
  get isLongPoll(): boolean {
    return this.body.kind === 'changes'
  }

  /** Whether any replica may answer this read. */
  get isForAnyReplica(): boolean {
    const { body } = this
    if (body.kind === 'changes') return true
    return 'weak' in body && body.weak !== undefined && body.weak.kind !== 'leaderLease'
  }

  /**
   * Cancels earlier attempts of a read, because the call continues with different keys: their replies would not fit.
   * The request of a mutation never changes, so a reply to any of its attempts is valid.
   */
  cancelReadAttempts(): void {
    if (this.mutation) return
    for (const attempt of this.inFlight) attempt.link.cancel(attempt)
    if (this.inFlight.length > 0) this.inFlight = []
  }

  override onDue(nowMs: number): void {
    this.#owner.onCallDue(this, nowMs)
  }
}
