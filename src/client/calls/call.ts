import type { Duration } from '../../common/base/duration.js'
import type { HoldfastError } from '../../common/base/errors.js'
import type { Version } from '../../common/base/ids.js'
import { NO_VERSION } from '../../common/base/ids.js'
import { type RequestBodyOf, operationOf } from '../../common/protocol/operations.js'
import type { RangeBody as AskedOfRange, Reply, ServerHello } from '../../common/protocol/requests.js'
import type { Route } from '../../common/protocol/routes.js'
import type { WeakRead } from '../../common/protocol/weak-read.js'
import type { NodeLink } from '../routing/link.js'
import type { CachedRoute } from '../routing/route-cache.js'
import type { Place } from './call-order.js'
import { WheelTimer } from '../../common/base/timer-wheel.js'

/** Options of a call of ClientCore. */
export interface CoreCallOptions {
  /** Milliseconds; default: the core's defaultTimeoutMs. */
  readonly timeout?: Duration | undefined
  /** Cancels the call. A write that was already sent ends with OUTCOME_UNKNOWN. */
  readonly signal?: AbortSignal | undefined
  /** For reads. Undefined: linearizable. */
  readonly weak?: WeakRead | undefined
}

export interface GetBody extends RequestBodyOf<'get'> {
  /** Index in the caller's result for each key; null: the keys are those of the caller, in their order. */
  readonly places: readonly number[] | null
}

/** `found`: the route of the range, as some node returned it. Other nodes may not know the range yet. */
export interface TransferBody extends RequestBodyOf<'transfer'> {
  readonly found: Route
}

export interface ChangesBody extends RequestBodyOf<'changes'> {
  /** Each `turn` begins with another replica. */
  readonly turn: number
}

export interface RoutesBody extends RequestBodyOf<'routes'> {
  /** Each `turn` asks another node. */
  readonly turn: number
}

/** Queries exactly the node at `link`. */
export interface StatusBody extends RequestBodyOf<'status'> {
  readonly link: NodeLink
}

export interface RecoverBody extends RequestBodyOf<'recover'> {
  readonly link: NodeLink
}

/** Waits until any node accepts the connection. Sends nothing. */
export interface HelloBody {
  readonly kind: 'hello'
}

/** The `origin` and `order` of writes and splits are set when they are sent. */
export type RangeBody =
  | GetBody
  | ChangesBody
  | TransferBody
  | Exclude<AskedOfRange, { kind: 'get' | 'changes' | 'transfer' }>
export type Body = RangeBody | RoutesBody | StatusBody | RecoverBody | HelloBody

export type Answer = Exclude<Reply, { kind: 'error' }> | { readonly kind: 'hello'; readonly hello: ServerHello }

/** Callbacks for the end of a call: either `resolve` or `reject` is called, once. */
export interface Ending {
  resolve(answer: Answer, call: Call): void
  reject(error: HoldfastError): void
  /** A get was divided into `more` additional calls. */
  parted?(more: number): void
  /**
   * Stores the rows of a get, which may be those of its first keys only. Returns an error to abort the get, or null.
   */
  keep?(answer: Answer, asked: GetBody): HoldfastError | null
}

/** One attempt of a call: its request on one connection. */
export interface Send {
  readonly call: Call
  readonly link: NodeLink
  /** Id of the request on that connection; 0 until it is sent. */
  id: number
}

/** Called when the timer of a call expires. */
export interface CallOwner {
  onCallDue(call: Call, nowMs: number): void
}

/**
 * waiting: for admission. held: for an earlier call. unrouted: until its range is known. queued: on a link, not sent
 * yet. sent: its latest attempt is unanswered. pausing: until the next attempt.
 */
export type CallState = 'waiting' | 'held' | 'unrouted' | 'queued' | 'sent' | 'pausing' | 'done'

const NO_PLACES: readonly Place[] = []

/** A call from start to end, over all attempts. */
export class Call extends WheelTimer {
  readonly #owner: CallOwner
  /** Replaced only when a get is divided, or continues with the rest of its keys. */
  body: Body
  readonly deadlineAtMs: number
  readonly bytes: number
  readonly ending: Ending
  state: CallState = 'waiting'
  /** The latest attempt. A reply to an older one may also end the call, but only the latest one leads to a retry. */
  current: Send | null = null
  /** Unanswered attempts whose connection is still open. */
  open: Send[] = []
  /** Number of attempts without a definite answer: `open`, and those whose connection was lost. */
  unanswered = 0
  /** Sequence in the session; 0 before the first attempt, and for calls that are not mutations. */
  sequence = 0
  firstSent: Version = NO_VERSION
  /** Route of the latest attempt; null for calls that do not go to a range. */
  route: CachedRoute | null = null
  /** Number of attempts so far: selects the replicas in turn. */
  tries = 0
  pauses = 0
  /**
   * Retries without a pause, after new routes. Limited, so that two nodes that refer to each other cause no endless
   * loop.
   */
  redirects = 0
  /** The node that last refused this call or did not answer: it is avoided in the next attempt. */
  refusedBy: NodeLink | null = null
  lastError: HoldfastError | null = null
  /** Whether admission counts this call. */
  admitted = false
  /** Removes the listener from the caller's AbortSignal. */
  unlisten: (() => void) | null = null
  /**
   * For `CallOrder`. Of a write: its positions, the writes and reads that wait for it, and when it was last sent. Of a
   * read: how many writes it waits for.
   */
  places: readonly Place[] = NO_PLACES
  followers: Call[] | null = null
  readers: Set<Call> | null = null
  leftAt = 0
  awaited = 0
  /** All calls that one get was divided into, including this one; null: it was not divided. */
  parts: Call[] | null = null

  constructor(owner: CallOwner, body: Body, limits: { deadlineAtMs: number; bytes: number }, ending: Ending) {
    super()
    this.#owner = owner
    this.body = body
    this.deadlineAtMs = limits.deadlineAtMs
    this.bytes = limits.bytes
    this.ending = ending
    if (body.kind === 'changes') this.tries = body.turn
  }

  get isDone(): boolean {
    return this.state === 'done'
  }

  get mutation(): boolean {
    return this.body.kind !== 'hello' && operationOf(this.body).type === 'mutation'
  }

  /** Whether a node may hold the request until something happens. Such calls take no room from the others. */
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
  disown(): void {
    if (this.mutation) return
    for (const send of this.open) send.link.cancel(send)
    if (this.open.length > 0) this.open = []
  }

  override onDue(nowMs: number): void {
    this.#owner.onCallDue(this, nowMs)
  }
}
