import type { NodeInfo } from '../base/descriptor.js'
import type { ErrorCode } from '../base/errors.js'
import type { ClientId } from '../base/fair-pool.js'
import type { ClusterId, Generation, NodeId, RangeId, Version } from '../base/ids.js'
import type { ChangesBody } from './changes.js'
import type { CompactBody } from './compact.js'
import type { FailedCondition } from './conditions.js'
import type { ConfigureBody } from './configure.js'
import type { DiscardBody } from './discard.js'
import type { GetBody } from './get.js'
import type { ReplyBody, RequestBody } from './operations.js'
import type { PlacementBody } from './placement.js'
import type { PushBody } from './push.js'
import type { RecoverBody } from './recover.js'
import type { ReleaseBody } from './release.js'
import type { Route, RoutesBody } from './routes.js'
import type { ScanBody } from './scan.js'
import type { SplitBody } from './split.js'
import type { StatusBody } from './status.js'
import type { TransferBody } from './transfer.js'
import type { WriteBody } from './write.js'

/**
 * The requests that a client sends to a node, and their replies. The SDK, the wire codec and the store share these
 * types.
 */

/** Fields of every request. */
export interface RequestHeader {
  /** Matches the reply to the request. It is unique among the in-flight requests of a connection. */
  readonly id: number
  /** The time that remained until the caller's deadline when the request was sent. */
  readonly timeoutMs: number
}

/** Fields of every request to a range. */
export interface RangeRequestHeader extends RequestHeader {
  readonly range: RangeId
  /**
   * The range's generation in the client's cached route. Every split increments it, so the node can detect a stale
   * route.
   */
  readonly generation: Generation
  /**
   * The highest version (MVCC timestamp) in any reply that the client has received. It is a causality token: the
   * client's writes get higher versions, and its follower reads include everything up to it.
   */
  readonly seen: Version
}

export interface GetRequest extends RangeRequestHeader, GetBody {}
export interface ScanRequest extends RangeRequestHeader, ScanBody {}
export interface ChangesRequest extends RangeRequestHeader, ChangesBody {}
export interface WriteRequest extends RangeRequestHeader, WriteBody {}
export interface PushRequest extends RangeRequestHeader, PushBody {}
export interface ReleaseRequest extends RangeRequestHeader, ReleaseBody {}
export interface DiscardRequest extends RangeRequestHeader, DiscardBody {}
export interface SplitRequest extends RangeRequestHeader, SplitBody {}
export interface TransferRequest extends RangeRequestHeader, TransferBody {}
export interface PlacementRequest extends RangeRequestHeader, PlacementBody {}
export interface ConfigureRequest extends RangeRequestHeader, ConfigureBody {}
export interface RoutesRequest extends RequestHeader, RoutesBody {}
export interface StatusRequest extends RequestHeader, StatusBody {}
export interface CompactRequest extends RequestHeader, CompactBody {}
export interface RecoverRequest extends RequestHeader, RecoverBody {}

/** The bodies of requests that are addressed to a range, as opposed to a node. */
export type RangeBody = Exclude<RequestBody, RoutesBody | StatusBody | RecoverBody | CompactBody>
/** Adds the header to each member of a union of bodies. The condition only makes the type distribute. */
type ToRange<Body> = Body extends unknown ? RangeRequestHeader & Body : never
export type RangeRequest = ToRange<RangeBody>
export type Request = RangeRequest | RoutesRequest | StatusRequest | RecoverRequest | CompactRequest

/**
 * Builds a request to a range. The two hot kinds are spelled out: an object literal is several times cheaper than two
 * spreads.
 */
export function rangeRequest(header: RangeRequestHeader, body: RangeBody): RangeRequest {
  const { id, range, generation, timeoutMs, seen } = header
  if (body.kind === 'get') {
    const { keys, weak, at, transaction } = body
    return { kind: 'get', id, range, generation, timeoutMs, seen, keys, weak, at, transaction }
  }
  if (body.kind === 'write') {
    const { origin, order, conditions, writes, returnCurrent, transaction } = body
    return {
      kind: 'write',
      id,
      range,
      generation,
      timeoutMs,
      seen,
      origin,
      order,
      conditions,
      writes,
      returnCurrent,
      transaction,
    }
  }
  return { ...body, id, range, generation, timeoutMs, seen }
}

export interface ReplyError {
  readonly code: ErrorCode
  readonly message: string
  readonly retryAfterMs: number | null
  /** With NOT_LEADER and RANGE_MOVED: the ranges concerned, as far as this node knows them. */
  readonly routes: readonly Route[]
  /** With CONDITION_FAILED: the conditions that did not hold. */
  readonly failed: readonly FailedCondition[]
}

export interface ErrorBody {
  readonly kind: 'error'
  readonly error: ReplyError
}

/** Fields of every reply. */
export interface ReplyHeader {
  readonly id: number
  /** The highest version that this read saw, or the version of this write (0: none). */
  readonly version: Version
}

type WithHead<Body> = Body extends unknown ? ReplyHeader & Body : never
export type Reply = WithHead<ReplyBody | ErrorBody>

/** Receives the replies for one client connection. The store calls `replies` at most once per loop iteration. */
export interface ReplySink {
  replies(replies: readonly Reply[]): void
  /** Returns false if the client has cancelled the request, in which case a read can be dropped. */
  isAwaited(id: number): boolean
  /** Whom the requests are charged to. The node's own requests have no client. */
  readonly client?: ClientId
  /** How many more bytes of results the connection can take now. Reads wait while it is 0 or less. Default: any. */
  readonly replyCapacity?: number
}

const THIS_NODE: ClientId = { user: '', connection: '' }

export function clientOf(sink: ReplySink): ClientId {
  return sink.client ?? THIS_NODE
}

/** First message of a node on a client connection. */
export interface ServerHello {
  readonly cluster: ClusterId
  readonly node: NodeId
  readonly nodes: readonly NodeInfo[]
  /**
   * The node's clock. It is not an upper bound: writes acknowledged earlier by other nodes may have higher versions.
   */
  readonly version: Version
}
