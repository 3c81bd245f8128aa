import { createHash } from 'node:crypto'
import type { Principal } from '../../common/access/principal.js'
import { assertNever } from '../../common/base/assert.js'
import type { Span } from '../../common/base/descriptor.js'
import { type ErrorCode, errorCatalogue, HoldfastError } from '../../common/base/errors.js'
import type { SessionId } from '../../common/base/ids.js'
import { requiredVerbs } from '../../common/grpc/declared-permissions.js'
import { operationOf } from '../../common/protocol/operations.js'
import type { Reply, Request } from '../../common/protocol/requests.js'
import { VisibleBoundaries } from './visible-boundaries.js'

/** Authorizes the requests of one SDK stream against its user's permissions, and writes them to the audit log. */
export class StreamGuard {
  readonly principal: Principal
  /** Open requests whose outcome is audited, by id. */
  readonly #audited = new Map<number, (outcome: string) => void>()
  /** The reads that `recheck` must authorize again, by request id. */
  readonly #pendingReads = new Map<number, Request>()
  /** As of the last admitted request. Null if the caller is no user, and so sees everything. */
  #boundaries: VisibleBoundaries | null = null
  /** Caches the last result of `#scopeToUser`, to avoid computing a hash for every write. */
  #session = { clientId: '', scopedId: '' as SessionId }

  constructor(principal: Principal) {
    this.principal = principal
  }

  /** Returns the request to execute, with its session id scoped to the user, or the error to reject it with. */
  admit(request: Request): Request | HoldfastError {
    try {
      this.#check(request)
      const audit = this.#auditOf(request)
      if (audit !== null) this.#audited.set(request.id, audit)
      if (this.principal.identity.kind !== 'user') return request
      this.#boundaries = VisibleBoundaries.of(this.principal.identity.permissions())
      const restricted = this.#restrict(request, this.#boundaries)
      if (operationOf(request).type === 'read') this.#pendingReads.set(request.id, request)
      return restricted
    } catch (error) {
      return asRejection(error)
    }
  }

  /** Scopes the request's ids to the user, and limits its lookups and reservations to what the user's permissions justify. */
  #restrict(request: Request, boundaries: VisibleBoundaries): Request {
    if (request.kind === 'routes') return { ...request, from: boundaries.routingKeyOf(request.from) }
    if (request.kind === 'release') return { ...request, key: boundaries.routingKeyOf(request.key) }
    if (request.kind === 'push') return { ...request, transactionId: this.#scopeToUser(request.transactionId) }
    if (request.kind === 'get' || request.kind === 'scan') {
      const { transaction } = request
      if (!transaction?.reserve) return request
      const permissions = this.principal.identity.permissions()
      const reserve = permissions.has('write') ? transaction.reserve : null
      const mayWrite = (span: Span) => permissions.allowsSpan('write', span)
      return { ...request, transaction: { ...transaction, reserve, mayWrite } }
    }
    if (!('origin' in request) || request.origin === null) return request
    const origin = this.#scopeToUser(request.origin)
    if (request.kind !== 'write' || !request.transaction?.prepare) return { ...request, origin }
    const { id, anchor } = request.transaction.prepare
    return {
      ...request,
      origin,
      transaction: { ...request.transaction, prepare: { id: this.#scopeToUser(id), anchor } },
    }
  }

  /**
   * Checks the permission again before replying to a read. It may have waited for a change, a version or a lock, and
   * could return data written after the permission was revoked.
   */
  recheck({ id }: Reply): HoldfastError | null {
    const request = this.#pendingReads.get(id)
    if (request === undefined) return null
    this.#pendingReads.delete(id)
    try {
      this.#check(request)
      return null
    } catch (error) {
      return asRejection(error)
    }
  }

  /** Removes the range boundaries that the user may not see. */
  redact(reply: Reply): Reply {
    return this.#boundaries?.cut(reply) ?? reply
  }

  #check(request: Request): void {
    const { principal } = this
    if (principal.identity.kind !== 'user') return
    principal.requireAny(requiredVerbs(request.kind))
    switch (request.kind) {
      case 'get':
        return principal.requireKeys('read', request.keys)
      case 'scan':
      case 'changes':
        return principal.requireSpan(request)
      case 'write':
        if (request.transaction?.prepare) principal.requireAnchor(request.transaction.prepare.anchor)
        else if (request.transaction?.participants.length) principal.requireAny(['write'])
        return principal.requireBatch(request)
      case 'push':
        return principal.requireAnchor(request.anchor)
      case 'configure':
        return principal.requireAny(request.finalizeUpgrade ? ['admin'] : [])
      case 'release':
      case 'discard':
      case 'split':
      case 'transfer':
      case 'placement':
      case 'routes':
      case 'status':
      case 'compact':
      case 'recover':
        return
      default:
        assertNever(request)
    }
  }

  onReply(id: number, outcome: ErrorCode | 'OK'): void {
    const audit = this.#audited.get(id)
    if (audit === undefined) return
    this.#audited.delete(id)
    // Errors that the SDK retries, such as NOT_LEADER, are not final. The retry is audited instead.
    if (outcome === 'OK' || errorCatalogue[outcome].retry !== 'sdk') audit(outcome)
  }

  /** Audits all unanswered requests, so that disconnecting early cannot hide a change from the audit log. */
  closed(): void {
    for (const id of this.#audited.keys()) this.onReply(id, 'OUTCOME_UNKNOWN')
  }

  /**
   * Replaces the session id in a write's origin (its deduplication id) by a hash of that id and the user name. Clients
   * choose their own session ids. Without this, one user could send another's id, and so read the outcomes of their
   * writes, make their writes look like duplicates, or abort their transactions.
   */
  #scopeToUser<Id extends { readonly session: SessionId }>(id: Id): Id {
    const clientId = id.session
    if (clientId !== this.#session.clientId) {
      const digest = createHash('sha256').update(`${this.principal.user} ${clientId}`).digest()
      this.#session = { clientId, scopedId: digest.toString('base64url', 0, 16) as SessionId }
    }
    return { ...id, session: this.#session.scopedId }
  }

  /** Returns a function that logs the request's outcome, or null if the request is not audited. */
  #auditOf(request: Request): ((outcome: string) => void) | null {
    const { principal } = this
    if (request.kind === 'write') {
      if (!principal.auditsWrites(request.writes)) return null
      // A prepared transaction may still be aborted.
      const success = request.transaction?.prepare ? 'PREPARED' : 'OK'
      return (outcome) => principal.logWrites(request.writes, outcome === 'OK' ? success : outcome)
    }
    const fields = auditFieldsOf(request)
    return fields && ((outcome) => principal.logChange(request.kind, outcome, fields))
  }
}

function auditFieldsOf(request: Request): Record<string, unknown> | null {
  if (request.kind === 'split' || request.kind === 'discard') return { range: request.range }
  if (request.kind === 'transfer') return { range: request.range, to: request.to }
  if (request.kind === 'recover') return request.command.kind === 'inventory' ? null : { command: request.command.kind }
  if (request.kind === 'compact') return request.start ? {} : null
  if (request.kind !== 'configure') return null
  const { replicas, deadAfterMs, paused, snapshotBytesPerSecond, mergeRanges, finalizeUpgrade, node } = request
  const all = {
    replicas,
    deadAfterMs,
    paused,
    snapshotBytesPerSecond,
    mergeRanges,
    finalizeUpgrade,
    leaderPreference: request.leaderPreference?.entries,
    target: node?.id,
    membership: node?.membership,
  }
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value != null))
}

function asRejection(error: unknown): HoldfastError {
  if (error instanceof HoldfastError) return error
  throw error
}
