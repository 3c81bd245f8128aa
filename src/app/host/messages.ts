/** What callers and hosts say to each other. A frame is an array of `Envelope`s in msgpack. */
import { assertNever } from '../../common/base/assert.js'
import { type ErrorCode, HoldfastError } from '../../common/base/errors.js'
import type { Version } from '../../common/base/ids.js'
import type { Call } from '../entity/machine.js'
import { messageOf } from '../entity/outcome.js'
import type { JobId } from '../workflow/jobs.js'

export const HOST_PROTOCOL_VERSION = 2

/** Begins the id of a call that has an idempotency key, and of no other call or message. */
export const IDEMPOTENT_CALL_PREFIX = '/'

/**
 * The id of a user's call. Hosts with rights enforce it. The caller makes it too: while TLS is being turned on, a call may
 * be repeated at a host that knows no users.
 */
export function userScopedCallId(id: string, user: string): string {
  return id.endsWith(` ${user}`) ? id : `${id} ${user}`
}

export interface EntityAddress {
  readonly type: string
  readonly id: string
}

/** Runs calls in order. The host may answer only the first ones; it has not run the others. */
export interface CallsRequest extends EntityAddress {
  readonly op: 'calls'
  readonly calls: readonly Call[]
}

export interface QueryRequest extends EntityAddress {
  readonly op: 'query'
  readonly view: string
  readonly args: Uint8Array
  readonly isStale: boolean
}

/** A watcher asks for what came after commit `after`. So one that does not read costs nothing. */
export interface PollRequest extends EntityAddress {
  readonly op: 'poll'
  /** Null: events. */
  readonly view: string | null
  readonly args: Uint8Array
  /** Null: the present. */
  readonly after: number | null
  /** Asks for patches, if this is the feed from which the watcher has its value. */
  readonly baseFeed: string | null
  /** The first poll of a watcher is linearizable, and does not wait for a change. */
  readonly isFirst: boolean
}

export type RunRequest =
  /** Waits for the end of a run, for some seconds; then it has to be repeated. */
  | (EntityAddress & { readonly op: 'result' })
  /** `args`: an encoded `Report`. It may be repeated. */
  | (EntityAddress & { readonly op: 'report'; readonly args: Uint8Array })

/** One attempt at a task of the run `id`. */
export interface Job extends EntityAddress {
  /** Unique in the app. */
  readonly name: string
  readonly shard: number
  readonly task: string
  readonly jobId: JobId
  readonly attempt: number
  readonly args: Uint8Array
}

/** From the owner of a group to a worker. */
export type WorkerRequest =
  /** Gives back the room that this owner has not used. Is answered once there is some, which is then kept for it. */
  | { readonly op: 'slots'; readonly task: string; readonly count: number }
  /** Is answered once the worker no longer has the job; with OVERLOADED if it has no room. */
  | { readonly op: 'run'; readonly job: Job }
  /** 'follow': like 'run', for a job that the worker has listed. */
  | { readonly op: 'follow' | 'abort'; readonly name: string }
  | { readonly op: 'list'; readonly type: string; readonly shard: number }

export type HostRequest =
  | RunRequest
  | CallsRequest
  | QueryRequest
  | PollRequest
  | (EntityAddress & { readonly op: 'state'; readonly revision: number | null })
  | (EntityAddress & { readonly op: 'resume' })

/** `bytes`: the events, the `Outcome` of a view, or a patch to the one before. */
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
  /** Only hosts with at least this shape can serve the group. */
  readonly schemaVersion?: number
}

export type Success =
  | { readonly type: 'outcomes'; readonly outcomes: readonly Uint8Array[] }
  | { readonly type: 'updates'; readonly feed: string; readonly updates: readonly Update[]; readonly upTo: number }
  | { readonly type: 'slots'; readonly count: number }
  | { readonly type: 'jobs'; readonly jobs: readonly Pick<Job, 'id' | 'name'>[] }

export const DONE: Success = { type: 'outcomes', outcomes: [] }

export type HostReply = Success | Failure
export type Respond = (reply: HostReply) => void

export type Envelope =
  /** First on a connection. `to` tells a host from a later one at the same address; `from`: the sender, if a host. */
  | readonly ['hello', protocol: number, to: string, from: string | null]
  /** `needs`: the lowest shape that can serve it; or 'owned': only if the host has the group, which it is handing on. */
  | readonly ['request', number: number, request: HostRequest, needs: number | 'owned']
  /** Is answered once the host no longer serves the group. */
  | readonly ['release', number: number, type: string, shard: number]
  | readonly ['worker', number: number, order: WorkerRequest]
  | readonly ['reply', number: number, reply: HostReply]
  /** From a host: the highest version that it has seen. See `Channel.sendInOrder`. */
  | readonly ['seen', version: Version]
  /** 'released': the host has handed groups on. 'leaving': it takes no more groups. */
  | readonly ['ping' | 'pong' | 'released' | 'leaving']

export function failure({ code, message }: { code: ErrorCode; message: string }): Failure {
  return { type: 'failure', code, message }
}

/** CANCELLED here means that the host's client was closed, which another host may make up for. */
export function failureOf(error: unknown): Failure {
  if (!(error instanceof HoldfastError)) return failure({ code: 'INTERNAL', message: messageOf(error) })
  return error.code === 'CANCELLED' ? unavailable(error.message) : failure(error)
}

export function unavailable(message: string): Failure {
  return failure({ code: 'UNAVAILABLE', message })
}

export function overloaded(type: string): Failure {
  return failure({ code: 'OVERLOADED', message: `too much is waiting at the host of this ${type}` })
}

/** The fields of an item, besides names and payloads. */
const ITEM_BYTES = 64

/** About the encoded size; a character takes up to three bytes. */
export function callBytes({ id, name, caller, args }: Call): number {
  return ITEM_BYTES + 3 * (id.length + name.length + (caller?.length ?? 0)) + args.length
}

export function requestBytes(request: HostRequest): number {
  const bytes = 2 * ITEM_BYTES + 3 * request.id.length
  if (request.op === 'calls') return request.calls.reduce((sum, call) => sum + callBytes(call), bytes)
  if (request.op === 'report') return bytes + request.args.length
  return 'args' in request ? bytes + 3 * (request.view?.length ?? 0) + request.args.length : bytes
}

export function workerRequestBytes(request: WorkerRequest): number {
  return request.op === 'run' ? jobNameBytes(request.job) + request.job.args.length : 16 * ITEM_BYTES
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
    case 'slots':
      return ITEM_BYTES
    case 'jobs':
      return reply.jobs.reduce((sum, job) => sum + jobNameBytes(job), ITEM_BYTES)
    case 'failure':
      return ITEM_BYTES + 3 * reply.message.length
    default:
      return assertNever(reply)
  }
}
