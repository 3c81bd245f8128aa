/** The protocol between callers and hosts. Each frame is a MessagePack array of {@link Envelope}s. */

import { assertNever } from '../../../common/base/assert.js'
import { type ErrorCode, HoldfastError } from '../../../common/base/errors.js'
import type { Version } from '../../../common/base/ids.js'
import type { Call } from '../../model/entity/machine.js'
import type { MessagePosition } from '../../model/entity/message.js'
import { messageOf } from '../../model/entity/outcome.js'
import type { ViewInvocation } from '../../model/entity/view.js'
import type { KeyOrigin } from '../../model/workflow/child-protocol.js'
import type { JobId } from '../../model/workflow/jobs.js'
import type { LargeValue, ValueKey } from '../../model/workflow/large-values.js'
import type { Position } from '../../model/workflow/output-rows.js'
import type { RunStatus } from '../../model/workflow/types.js'

/** In every version, `hello`, pings, request ids and failure replies keep their form, so that a refusal is understood. */
export const HOST_PROTOCOL_VERSION = 5

/** The prefix of the ids of calls that have an idempotency key. No other call or message id starts with it. */
export const IDEMPOTENT_CALL_PREFIX = '/'
/** The prefix if that key has no time. Such a call is deduplicated by an idempotency record instead of by the log. */
export const RECORDED_CALL_PREFIX = '///'

/**
 * Appends the user name to a call id, unless it is already there. Hosts that authenticate callers enforce this. Callers
 * apply it too, because while TLS is being rolled out a call may be retried on a host that does not authenticate, and
 * the id must be the same there.
 */
export function userScopedCallId(id: string, user: string): string {
  return id.endsWith(` ${user}`) ? id : `${id} ${user}`
}

export interface EntityAddress {
  readonly type: string
  readonly id: string
}

/** Runs calls in order. The reply may cover only a prefix of them, in which case the host has not run the rest. */
export interface CallsRequest extends EntityAddress {
  readonly op: 'calls'
  readonly calls: readonly Call[]
  /** Set if the calls are messages: their sender's backlog for this receiver. See `Backpressure`. */
  readonly senderOutboxBytes?: number | undefined
}

/** Resends or discards a dead letter of the addressed entity. The reply says whether the dead letter existed. */
export interface DeadLetterRequest extends EntityAddress, MessagePosition {
  readonly op: 'resend' | 'discard'
}

/**
 * Discards some of the addressed entity's waiting messages, and replies with their number. It spares those sent after
 * `revision`, so a late retry is harmless.
 */
export interface DiscardMessagesRequest extends EntityAddress {
  readonly op: 'discardMessages'
  readonly receiverType: string
  /** Null stands for all receivers of the type. */
  readonly receiverId: string | null
  readonly revision: number
}

/** See `App.rebuildEntity`. Repeating it gives the same state, as long as the reducers are deterministic. */
export interface RebuildRequest extends EntityAddress {
  readonly op: 'rebuild'
  readonly from: number | null
  readonly dryRun: boolean
}

export interface QueryRequest extends EntityAddress, ViewInvocation {
  readonly op: 'query'
  readonly isStale: boolean
}

/** A watcher's long poll for updates. Because watchers pull, the host queues nothing for one that stops reading. */
export interface PollRequest extends EntityAddress {
  readonly op: 'poll'
  /** The name of the view, or null to watch events. */
  readonly view: string | null
  readonly caller: string | null
  readonly args: Uint8Array
  /** The last revision that the watcher has seen, or null to start from the current one. */
  readonly after: number | null
  /** The feed that produced the watcher's current value. If the same feed serves this poll, it replies with patches. */
  readonly baseFeed: string | null
  /** The feed that the watcher of a view last heard from. Any other sends its value, even without a new revision. */
  readonly lastFeed?: string
  /** The first poll of a watcher is linearizable, and does not wait for a change. */
  readonly isFirst: boolean
}

/** How long a lease lasts without a renewal. */
export const LEASE_MS = 10_000

export interface LeaseInput {
  readonly value: Uint8Array
  /** The cluster time of the change, which decides between the sockets of one caller. */
  readonly changedAt: number
}

export interface RenewedLease {
  /** Identifies the lease among those of its server. */
  readonly id: number
  readonly caller: string
  readonly input: LeaseInput | null
}

/** Tells an entity's owner about the sockets of one server that watch the entity. Leases that it omits are unchanged. */
export interface LeasesRequest extends EntityAddress {
  readonly op: 'leases'
  readonly server: string
  /** Increases with each request of the server. The owner ignores a request that a later one has overtaken. */
  readonly sequence: number
  readonly renewed: readonly RenewedLease[]
  /** The leases of broken or silent sockets. They lose their inputs, and are left to expire. */
  readonly lapsed: readonly number[]
  /** The leases that end at once. */
  readonly released: readonly number[]
}

export const LIVE_WATCHES_MAX = 500

/** A watcher of a live view. `feed` and `sequence` identify its current value, and `feed` is null if it has none. */
export type LiveWatch = readonly [view: string, viewer: string | null, feed: string | null, sequence: number]

/** A server's long poll for the live views of one entity. It returns once any of the watchers has a newer value. */
export interface LivePollRequest extends EntityAddress {
  readonly op: 'live'
  readonly watches: readonly LiveWatch[]
}

/**
 * What brings a watcher to the newest value: patches to apply in order, or else an encoded `Outcome`. A patch is JSON
 * text, which a server passes on to its sockets without reading it.
 */
export type LiveChange = { readonly patches: readonly string[] } | { readonly outcome: Uint8Array }

/** A change for the watchers at the positions `watches` of a `LivePollRequest`. */
export type LiveUpdate = LiveChange & {
  readonly watches: number[]
  readonly feed: string
  readonly sequence: number
  /** Whether the watchers had no value of this feed. */
  readonly isReset: boolean
}

/** A reader's long poll for a run's output. The reply is the outcome of an `OutputPage`. */
export interface OutputRequest extends EntityAddress {
  readonly op: 'output'
  /** Identifies the run that `after` belongs to. Null if the reader has not seen any of it. */
  readonly startedAt: number | null
  readonly after: Position
  /** The first poll of a reader does not wait for events. */
  readonly isFirst: boolean
}

export interface OutputPage {
  readonly startedAt: number
  /** The first row may begin with events that the reader has seen. */
  readonly rows: readonly Uint8Array[]
  /** The `after` of the next poll. */
  readonly upTo: Position
  /** Set if the run has ended, and these are its last rows. */
  readonly endedAs?: RunStatus
}

export type RunRequest =
  | OutputRequest
  /** Long-polls for the end of a run. It returns after a few seconds at most, and must then be repeated. */
  | (EntityAddress & { readonly op: 'result'; readonly offset: number })
  /** Delivers a `JobReport` or `FunctionReport`, encoded in `args`. It is idempotent. */
  | (EntityAddress & { readonly op: 'report'; readonly args: Uint8Array })

/** The reply to a `result` request, if the result is large. `size` is that of the whole encoded result. */
export interface ResultChunk extends LargeValue {
  readonly size: number
  readonly chunk: Uint8Array
}

/** One attempt at a task of the run `id`. */
export interface Job extends EntityAddress {
  /** Identifies the job within the app. */
  readonly name: string
  readonly shard: number
  readonly task: string
  readonly jobId: JobId
  readonly attempt: number
  /** See `NodeState.deferrals`. */
  readonly deferrals?: number
  /** The job was lost repeatedly, and may be what crashes its hosts. See `Suspects`. */
  readonly isSuspect: boolean
  /** The job counts toward a rate, so the worker tells the run once the handler has been called. */
  readonly reportsStart?: true
  /** This suspect need not run alone. */
  readonly mayJoinSuspects?: true
  /** See `RunState.keyOrigin`. */
  readonly keyOrigin?: KeyOrigin
  /** See `ValueOwner`. */
  readonly parentScope?: ValueKey
  readonly round?: number
  /** See `RunState.traceparent`. */
  readonly traceparent?: string
  /** The encoded progress of an earlier attempt. */
  readonly progress?: Uint8Array
  /** The step that this task undoes. */
  readonly compensates?: Pick<JobId, 'node' | 'execution'>
  readonly args: Uint8Array
}

/** A request from the owner of a shard to a worker. */
export type WorkerRequest =
  /** Returns this owner's unused slots and asks for up to `count`. The worker replies once it has reserved some. */
  | { readonly op: 'slots'; readonly task: string; readonly count: number }
  /** Starts a job. The worker replies once it is done with the job, or with OVERLOADED if it has no free slot. */
  | { readonly op: 'run'; readonly job: Job }
  /**
   * `follow` waits like `run`, for a job that the worker already has. `abort` and `cancel` both signal the handler.
   * After `abort` the worker forgets the job, whereas after `cancel` it reports when the handler has ended. `wake`
   * tells the job of a workflow function that its run has new work for it.
   */
  | { readonly op: 'follow' | 'abort' | 'cancel' | 'wake'; readonly name: string }
  | { readonly op: 'list'; readonly type: string; readonly shard: number }

/** A request about one entity, which is routed to the owner of the entity's shard. */
export type HostRequest =
  | RunRequest
  | CallsRequest
  | QueryRequest
  | PollRequest
  | LivePollRequest
  | LeasesRequest
  | DeadLetterRequest
  | DiscardMessagesRequest
  | RebuildRequest
  | (EntityAddress & { readonly op: 'state'; readonly revision: number | null })
  | (EntityAddress & { readonly op: 'resume' })
  /** Deletes the entity that existed at `revision`. A late retry therefore cannot delete a re-created entity. */
  | (EntityAddress & { readonly op: 'delete'; readonly revision: number })

/**
 * One update for a watcher. `bytes` encodes a commit's events, a view's `Outcome`, or a patch to the previous value.
 */
export interface Update {
  readonly revision: number
  readonly bytes: Uint8Array
  readonly isPatch?: true
}

export interface Failure {
  readonly type: 'failure'
  readonly code: ErrorCode
  readonly message: string
  /** The calls of the request may have been committed. */
  readonly mayHaveRun?: true
  /** Only the first call is refused, and not just briefly. It should fail, so that the calls behind it can run. */
  readonly failsFirstCall?: true
  /** Only hosts with at least this definition version can serve the shard. */
  readonly schemaVersion?: number
}

export type Success =
  | { readonly type: 'outcomes'; readonly outcomes: readonly Uint8Array[] }
  | { readonly type: 'updates'; readonly feed: string; readonly updates: readonly Update[]; readonly upTo: number }
  /** The owner has applied a `LeasesRequest`, but did not know its server before. */
  | { readonly type: 'allLeasesNeeded' }
  | { readonly type: 'live'; readonly updates: readonly LiveUpdate[] }
  | { readonly type: 'slots'; readonly count: number }
  | { readonly type: 'jobs'; readonly jobs: readonly Pick<Job, 'id' | 'name'>[] }

export const DONE: Success = { type: 'outcomes', outcomes: [] }

export type HostReply = Success | Failure
export type Respond = (reply: HostReply) => void

/** One protocol message. A `reply` carries the id of the request that it responds to. */
export type Envelope =
  /**
   * Opens a connection. `to` names the expected host, since addresses are reused. `from` names a sender that is a host.
   */
  | readonly ['hello', protocol: number, to: string, from: string | null]
  /**
   * `minVersion` is the lowest definition version that can serve the request. During a handover it is `'owned'`, which
   * tells the receiver to serve the request only if it still owns the shard.
   */
  | readonly ['request', requestId: number, request: HostRequest, minVersion: number | 'owned']
  /** Asks the host to give up a shard. It replies once it no longer serves the shard. */
  | readonly ['release', requestId: number, type: string, shard: number]
  | readonly ['worker', requestId: number, request: WorkerRequest]
  | readonly ['reply', requestId: number, reply: HostReply]
  /** The highest store version that the sending host has seen. See `Channel.sendCausally`. */
  | readonly ['seen', version: Version]
  /**
   * `released` announces that the host has given up shards, `draining` that it wants only those that no other host can
   * serve, and `leaving` that it will claim no more. `registryChanged` spreads the news of an expired host before the
   * next poll.
   */
  | readonly ['ping' | 'pong' | 'released' | 'draining' | 'leaving' | 'registryChanged']

export function failure({ code, message }: { code: ErrorCode; message: string }): Failure {
  return { type: 'failure', code, message }
}

/**
 * Converts an error to a reply. CANCELLED means that this host's store client was closed, so it becomes UNAVAILABLE,
 * which the caller retries.
 */
export function failureOf(error: unknown): Failure {
  if (!(error instanceof HoldfastError)) return failure({ code: 'INTERNAL', message: messageOf(error) })
  return error.code === 'CANCELLED' ? unavailable(error.message) : failure(error)
}

export function unavailable(message: string): Failure {
  return failure({ code: 'UNAVAILABLE', message })
}

export function overloaded(type: string): Failure {
  return failure({
    code: 'OVERLOADED',
    message: `the host of this ${type} has too many waiting requests; retry later, or add hosts`,
  })
}

/** The estimated size of an item's fixed fields, excluding names and payloads. */
const ITEM_BYTES = 64

/** Estimates the encoded size of a call, allowing three bytes per character. */
export function callBytes({ id, name, caller, args, traceparent = '' }: Call): number {
  return ITEM_BYTES + 3 * (id.length + name.length + (caller?.length ?? 0) + traceparent.length) + args.length
}

export function leaseBytes({ caller, input }: RenewedLease): number {
  return ITEM_BYTES + 3 * caller.length + (input?.value.length ?? 0)
}

export function liveUpdateBytes(update: LiveUpdate): number {
  if ('outcome' in update) return 2 * ITEM_BYTES + update.outcome.length
  return update.patches.reduce((sum, { length }) => sum + 3 * length, 2 * ITEM_BYTES)
}

export function isLongPoll({ op }: HostRequest): boolean {
  return op === 'poll' || op === 'live' || op === 'result' || op === 'output'
}

export function requestBytes(request: HostRequest): number {
  const bytes = 2 * ITEM_BYTES + 3 * request.id.length
  if (request.op === 'calls') return request.calls.reduce((sum, call) => sum + callBytes(call), bytes)
  if (request.op === 'leases') {
    const endedBytes = ITEM_BYTES * (request.lapsed.length + request.released.length)
    return request.renewed.reduce((sum, lease) => sum + leaseBytes(lease), bytes + endedBytes)
  }
  if (request.op === 'live')
    return request.watches.reduce(
      (sum, [view, viewer]) => sum + ITEM_BYTES + 3 * (view.length + (viewer?.length ?? 0)),
      bytes,
    )
  if (request.op === 'report') return bytes + request.args.length
  return 'args' in request ? bytes + 3 * (request.view?.length ?? 0) + request.args.length : bytes
}

export function workerRequestBytes(request: WorkerRequest): number {
  return request.op === 'run'
    ? jobNameBytes(request.job) + request.job.args.length + (request.job.progress?.length ?? 0)
    : 16 * ITEM_BYTES
}

export function jobNameBytes({ name }: Pick<Job, 'name'>): number {
  return 2 * (ITEM_BYTES + 3 * name.length)
}

export function replyBytes(reply: HostReply): number {
  switch (reply.type) {
    case 'outcomes':
      return reply.outcomes.reduce((sum, { length }) => sum + length, ITEM_BYTES)
    case 'updates':
      return reply.updates.reduce((sum, { bytes }) => sum + ITEM_BYTES + bytes.length, ITEM_BYTES)
    case 'live':
      return reply.updates.reduce((sum, update) => sum + liveUpdateBytes(update), ITEM_BYTES)
    case 'slots':
    case 'allLeasesNeeded':
      return ITEM_BYTES
    case 'jobs':
      return reply.jobs.reduce((sum, job) => sum + jobNameBytes(job), ITEM_BYTES)
    case 'failure':
      return ITEM_BYTES + 3 * reply.message.length
    default:
      return assertNever(reply)
  }
}
