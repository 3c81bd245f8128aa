/** What callers and hosts say to each other. A frame is an array of `Envelope`s in msgpack. */
import { assertNever } from '../../common/base/assert.js'
import { type ErrorCode, HoldfastError } from '../../common/base/errors.js'
import type { Version } from '../../common/base/ids.js'
import type { Call } from '../entity/machine.js'
import { messageOf } from '../entity/outcome.js'
import type { JobId } from '../workflow/jobs.js'

export const PROTOCOL = 2

/** Begins the id of a call that has an idempotency key, and of no other call or message. */
export const KEYED = '/'

/**
 * The id of a user's call. Hosts with rights enforce it. The caller makes it too: while TLS is being turned on, a call may
 * be repeated at a host that knows no users.
 */
export function ownedId(id: string, user: string): string {
  return id.endsWith(` ${user}`) ? id : `${id} ${user}`
}

export interface Target {
  readonly kind: string
  readonly id: string
}

/** Runs calls in order. The host may answer only the first ones; it has not run the others. */
export interface CallsRequest extends Target {
  readonly op: 'calls'
  readonly calls: readonly Call[]
}

export interface LookRequest extends Target {
  readonly op: 'look'
  readonly view: string
  readonly args: Uint8Array
  readonly isStale: boolean
}

/** A watcher asks for what came after commit `after`. So one that does not read costs nothing. */
export interface PollRequest extends Target {
  readonly op: 'poll'
  /** Null: events. */
  readonly view: string | null
  readonly args: Uint8Array
  /** Null: the present. */
  readonly after: number | null
  /** Asks for patches, if this is the feed from which the watcher has its value. */
  readonly patchesOf: string | null
  /** The first poll of a watcher is linearizable, and does not wait for a change. */
  readonly isFirst: boolean
}

export type RunRequest =
  /** Waits for the end of a run, for some seconds; then it has to be repeated. */
  | (Target & { readonly op: 'result' })
  /** `args`: an encoded `Report`. It may be repeated. */
  | (Target & { readonly op: 'report'; readonly args: Uint8Array })

/** One attempt at a task of the run `id`. */
export interface Job extends Target {
  /** Unique in the app. */
  readonly name: string
  readonly group: number
  readonly task: string
  readonly jobId: JobId
  readonly attempt: number
  readonly args: Uint8Array
}

/** From the owner of a group to a worker. */
export type Order =
  /** Gives back the room that this owner has not used. Is answered once there is some, which is then kept for it. */
  | { readonly op: 'room'; readonly task: string; readonly count: number }
  /** Is answered once the worker no longer has the job; with OVERLOADED if it has no room. */
  | { readonly op: 'run'; readonly job: Job }
  /** 'follow': like 'run', for a job that the worker has listed. */
  | { readonly op: 'follow' | 'abort'; readonly name: string }
  | { readonly op: 'list'; readonly kind: string; readonly group: number }

export type Request =
  | RunRequest
  | CallsRequest
  | LookRequest
  | PollRequest
  | (Target & { readonly op: 'state'; readonly n: number | null })
  | (Target & { readonly op: 'unpark' })

/** `bytes`: the events, the `Outcome` of a view, or a patch to the one before. */
export interface Update {
  readonly n: number
  readonly bytes: Uint8Array
  readonly isPatch?: true
}

export interface Failure {
  readonly is: 'failure'
  readonly code: ErrorCode
  readonly message: string
  /** The calls of the request may have been committed. */
  readonly mayHaveRun?: true
  /** Only hosts with at least this shape can serve the group. */
  readonly shape?: number
}

export type Success =
  | { readonly is: 'outcomes'; readonly outcomes: readonly Uint8Array[] }
  | { readonly is: 'updates'; readonly feed: string; readonly updates: readonly Update[]; readonly upTo: number }
  | { readonly is: 'room'; readonly count: number }
  | { readonly is: 'jobs'; readonly jobs: readonly Pick<Job, 'id' | 'name'>[] }

export const DONE: Success = { is: 'outcomes', outcomes: [] }

export type Reply = Success | Failure
export type Respond = (reply: Reply) => void

export type Envelope =
  /** First on a connection. `to` tells a host from a later one at the same address; `from`: the sender, if a host. */
  | readonly ['hello', protocol: number, to: string, from: string | null]
  /** `needs`: the lowest shape that can serve it; or 'owned': only if the host has the group, which it is handing on. */
  | readonly ['request', number: number, request: Request, needs: number | 'owned']
  /** Is answered once the host no longer serves the group. */
  | readonly ['release', number: number, kind: string, group: number]
  | readonly ['order', number: number, order: Order]
  | readonly ['reply', number: number, reply: Reply]
  /** From a host: the highest version that it has seen. See `Channel.sendInOrder`. */
  | readonly ['seen', version: Version]
  /** 'released': the host has handed groups on. 'leaving': it takes no more groups. */
  | readonly ['ping' | 'pong' | 'released' | 'leaving']

export function failure({ code, message }: { code: ErrorCode; message: string }): Failure {
  return { is: 'failure', code, message }
}

/** CANCELLED here means that the host's client was closed, which another host may make up for. */
export function failureOf(error: unknown): Failure {
  if (!(error instanceof HoldfastError)) return failure({ code: 'INTERNAL', message: messageOf(error) })
  return error.code === 'CANCELLED' ? unavailable(error.message) : failure(error)
}

export function unavailable(message: string): Failure {
  return failure({ code: 'UNAVAILABLE', message })
}

export function overloaded(kind: string): Failure {
  return failure({ code: 'OVERLOADED', message: `too much is waiting at the host of this ${kind}` })
}

/** The fields of an item, besides names and payloads. */
const ITEM_BYTES = 64

/** About the encoded size; a character takes up to three bytes. */
export function callBytes({ id, name, caller, args }: Call): number {
  return ITEM_BYTES + 3 * (id.length + name.length + (caller?.length ?? 0)) + args.length
}

export function requestBytes(request: Request): number {
  const bytes = 2 * ITEM_BYTES + 3 * request.id.length
  if (request.op === 'calls') return request.calls.reduce((sum, call) => sum + callBytes(call), bytes)
  if (request.op === 'report') return bytes + request.args.length
  return 'args' in request ? bytes + 3 * (request.view?.length ?? 0) + request.args.length : bytes
}

export function orderBytes(order: Order): number {
  return order.op === 'run' ? jobNameBytes(order.job) + order.job.args.length : 16 * ITEM_BYTES
}

export function jobNameBytes({ name }: Pick<Job, 'name'>): number {
  return 2 * (ITEM_BYTES + 3 * name.length)
}

export function replyBytes(reply: Reply): number {
  switch (reply.is) {
    case 'outcomes':
      return reply.outcomes.reduce((sum, { length }) => sum + length, ITEM_BYTES)
    case 'updates':
      return reply.updates.reduce((sum, { bytes }) => sum + ITEM_BYTES + bytes.length, ITEM_BYTES)
    case 'room':
      return ITEM_BYTES
    case 'jobs':
      return reply.jobs.reduce((sum, job) => sum + jobNameBytes(job), ITEM_BYTES)
    case 'failure':
      return ITEM_BYTES + 3 * reply.message.length
    default:
      return assertNever(reply)
  }
}
