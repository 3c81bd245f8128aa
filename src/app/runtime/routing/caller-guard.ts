import type { AppVerb } from '../../../common/access/permissions.js'
import type { Principal } from '../../../common/access/principal.js'
import { assertNever } from '../../../common/base/assert.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { messageOf, type Outcome } from '../../model/entity/calls/outcome.js'
import { type EntityCategory, INTERNAL_CALLER } from '../../model/entity/definition.js'
import type { AppLimits } from '../../model/entity/limits.js'
import type { Call } from '../../model/entity/machine.js'
import { hash } from '../../model/entity/rows.js'
import { decode, decodeArguments, encode } from '../../model/entity/values/values.js'
import { OPERATOR_COMMANDS } from '../../model/schedule/scheduler.js'
import { runCommands } from '../../model/workflow/commands/protocol.js'
import {
  failureOf,
  type HostReply,
  type HostRequest,
  isLongPoll,
  type Respond,
  userScopedCallId,
} from '../base/messages.js'
import { withTraceparent } from '../base/tracing.js'
import type { Directory } from './directory.js'
import { type ReceivedEnvelope, TEXT_LENGTH_MAX } from './frame-validation.js'

export type Serve = (request: HostRequest, minVersion: number | 'owned', respond: Respond) => void

interface AdmittedRequest {
  readonly request: HostRequest
  /** The peer has the `host` permission for the whole app. */
  readonly isTrusted: boolean
  readonly isAudited: boolean
  readonly isRepair: boolean
}

/**
 * Authorizes and audits the requests on one authenticated connection to a host.
 *
 * Each request needs permissions (verbs) on its entity type: `call`, `view`, `inspect`, `repair` or `host`. A peer with
 * the `host` permission is another host of the app, and is trusted. The requests of all other peers lose the fields
 * that only a host may set.
 */
export class CallerGuard {
  readonly #principal: Principal
  readonly #directory: Directory
  readonly #limits: AppLimits

  constructor(principal: Principal, directory: Directory, limits: AppLimits) {
    this.#principal = principal
    this.#directory = directory
    this.#limits = limits
  }

  /** Whether the peer's permissions are known at present, even if it has none. */
  canAuthorize(): boolean {
    try {
      this.#principal.identity.permissions()
      return true
    } catch (error) {
      return (error as HoldfastError).code !== 'UNAVAILABLE'
    }
  }

  /** Throws if the envelope must close the connection: the credentials are invalid, or a non-host acts as a host. */
  check(envelope: ReceivedEnvelope): void {
    const [name] = envelope
    if (!this.#principal.isValid()) throw new Error("the caller's credentials are no longer valid")
    // The last element of `hello` is the sender's host name, which is null for a mere caller.
    const isHostOnly = ['worker', 'release', 'seen'].includes(name) || (name === 'hello' && envelope[3] !== null)
    if (isHostOnly) this.#principal.requireApp('host', this.#directory.app)
  }

  /** @throws HoldfastError unless the peer may inspect all types of the app. */
  requireInspect(): void {
    this.#principal.requireApp('inspect', this.#directory.app)
  }

  onProtocolError(error: unknown): void {
    // A missing permission has already been logged by the permission check.
    if ((error as HoldfastError).code !== 'PERMISSION_DENIED') this.#principal.logRejection(messageOf(error))
  }

  authorizeAndServe(original: HostRequest, minVersion: number | 'owned', respond: Respond, serve: Serve): void {
    let admitted: AdmittedRequest
    try {
      admitted = this.#admit(original)
    } catch (error) {
      return respond(failureOf(error))
    }
    const { request, isTrusted, isAudited } = admitted
    // `minVersion` is the lowest version of the entity type's code that may serve the request. For an untrusted caller,
    // use 1, which allows any. A forged high version would stop every host from serving the shard.
    serve(request, isTrusted ? minVersion : 1, (reply) => {
      if (isAudited) this.#audit(admitted, reply)
      respond(isLongPoll(request) ? this.#recheckPermissions(request, reply) : reply)
    })
  }

  #admit(request: HostRequest): AdmittedRequest {
    const verbs = this.#requirePermissions(request)
    const isTrusted = this.#principal.identity.permissions().allowsApp('host', this.#directory.app, '*')
    const isWrite = request.op === 'calls' || request.op === 'leases' || request.op === 'report'
    const isRepair = verbs.includes('repair')
    const isAudited = isRepair || (isWrite && this.#principal.auditsCalls(this.#directory.app))
    const admitted = { request, isTrusted, isAudited, isRepair }
    if (request.op === 'query' && !isTrusted) {
      // The queries of steps skip admission, and are never refused.
      const { isFromStep: _isFromStep, ...query } = request
      return { ...admitted, request: query }
    }
    if (request.op !== 'calls') return admitted
    if (isTrusted) {
      const { user, identity } = this.#principal
      if (!isAudited || identity.kind === 'anybody') return admitted
      // A call that a host has forwarded keeps its user.
      return { ...admitted, request: { ...request, calls: request.calls.map((call) => ({ user, ...call })) } }
    }
    const isRun = this.#directory.entityTypes.get(request.type)?.category === 'workflow'
    const calls = request.calls.map((call) => this.#sanitizeCall(isRun ? withoutGraph(call) : call))
    // Drop `senderOutboxBytes`, with which a caller could evade backpressure.
    return { ...admitted, request: { op: 'calls', type: request.type, id: request.id, calls } }
  }

  #requirePermissions(request: HostRequest): readonly AppVerb[] {
    const { app, entityTypes } = this.#directory
    const category = entityTypes.get(request.type)?.category
    if (category === undefined)
      throw new HoldfastError('UNAVAILABLE', 'the host is starting, or does not host this type')
    const verbs = verbsOf(request, category)
    for (const verb of verbs) this.#principal.requireApp(verb, app, request.type)
    return verbs
  }

  /**
   * Makes a call from an untrusted user safe, by copying only the allowed fields. The user's name is added to the
   * call's id, so the user can neither read other users' outcomes nor suppress their calls as duplicates.
   * `createsEntity` is dropped, because it makes the host assume that the entity is new, without reading the store.
   */
  #sanitizeCall({ id, issuedAt, name, caller, args, traceparent, visitor, awaitedBy, expectedRun }: Call): Call {
    const latest = this.#directory.nowMs() + this.#limits.callTimeAheadMsMax
    if (issuedAt > latest)
      throw new HoldfastError('UNAVAILABLE', `the time of a call is ${issuedAt}, expected at most ${latest}`)
    const { user } = this.#principal
    const scopedId = userScopedCallId(id, user)
    if (scopedId.length > TEXT_LENGTH_MAX) throw new HoldfastError('TOO_LARGE', 'the id of a call is too long')
    const restrictions = {
      ...(visitor && { visitor }),
      ...(awaitedBy && { awaitedBy }),
      ...(expectedRun && { expectedRun }),
    }
    return withTraceparent({ id: scopedId, issuedAt, name, caller, user, args, ...restrictions }, traceparent)
  }

  /** Checks permissions again after a long poll, whose reply could reveal changes made after they were revoked. */
  #recheckPermissions(request: HostRequest, reply: HostReply): HostReply {
    try {
      this.#requirePermissions(request)
      return reply
    } catch (error) {
      return failureOf(error)
    }
  }

  /** Entity ids are user data, so the audit log gets only their hash. The entity's own log has the details. */
  #audit({ request, isRepair }: AdmittedRequest, reply: HostReply): void {
    const target = { app: this.#directory.app, type: request.type, idHash: hash(request.id), isRepair }
    const outcome = reply.type !== 'failure' ? 'OK' : reply.mayHaveRun ? 'OUTCOME_UNKNOWN' : reply.code
    if (request.op === 'index') return this.#principal.logCall(`${request.action}Index`, outcome, target)
    if (request.op !== 'calls') return this.#principal.logCall(request.op, outcome, target)
    const answered = reply.type === 'outcomes' ? request.calls.slice(0, reply.outcomes.length) : request.calls
    for (const [at, { name }] of answered.entries()) {
      const callOutcome = reply.type === 'outcomes' ? codeOf(decode(reply.outcomes[at]!) as Outcome) : outcome
      this.#principal.logCall('call', callOutcome, { ...target, command: name })
    }
  }
}

function verbsOf(request: HostRequest, category: EntityCategory): readonly AppVerb[] {
  switch (request.op) {
    case 'calls':
      return request.calls.length === 0 ? ['call'] : request.calls.map((call) => verbOf(call, category))
    case 'leases':
    case 'answer':
      return ['call']
    case 'query':
    case 'watch':
    case 'result':
    case 'endWait':
    case 'published':
    case 'output':
      return ['view']
    case 'index':
      return request.action === 'rebuild' || request.action === 'drop' ? ['repair'] : ['view']
    case 'events':
    case 'state':
    case 'stepsAtWorkers':
      return ['inspect']
    case 'resume':
    case 'rebuild':
    case 'restore':
    case 'copyRows':
    case 'delete':
    case 'deleteRun':
    case 'eraseHistory':
    case 'resend':
    case 'discard':
    case 'discardMessages':
      return ['repair']
    case 'report':
    case 'awaited':
      return ['host']
    default:
      return assertNever(request)
  }
}

/**
 * Returns the permission that one call needs. What only the runtime sends needs `host`: messages between entities, and
 * the internal commands of limiters and the scheduler. An entity's commands, and starting, signalling or updating a
 * run, need `call`. All other commands are operators' tools, and need `repair`.
 */
function verbOf({ name, caller }: Call, category: EntityCategory): AppVerb {
  // A caller with a slash is an entity, `type/id`. The exception is `INTERNAL_CALLER`, under which the SDK itself calls
  // built-in types. Toward a user's entity, even that name counts as a message.
  const isMessage = caller?.includes('/') && (category === 'entity' || caller !== INTERNAL_CALLER)
  if (isMessage || category === 'limiter' || (category === 'scheduler' && !OPERATOR_COMMANDS.includes(name)))
    return 'host'
  return category === 'entity' || (category === 'workflow' && ['start', 'signal', 'update'].includes(name))
    ? 'call'
    : 'repair'
}

/**
 * Removes the graph from a start call, so that the host builds it from its own code. With a graph of their own, a user
 * could run any task with any arguments.
 */
function withoutGraph(call: Call): Call {
  if (call.name !== 'start') return call
  const { graph: _graph, ...others } = runCommands.start.parse(decodeArguments(call.args))
  return { ...call, args: encode(runCommands.start(others).args) }
}

function codeOf(outcome: Outcome): string {
  return 'rejected' in outcome ? 'REJECTED' : 'failed' in outcome ? outcome.failed : 'OK'
}
