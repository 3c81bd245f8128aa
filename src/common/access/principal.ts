import { appOfSpecKey } from '../base/app-keys.js'
import type { Span } from '../base/descriptor.js'
import { HoldfastError } from '../base/errors.js'
import type { ClientId } from '../base/fair-pool.js'
import type { Key } from '../base/ids.js'
import type { WriteBody } from '../protocol/write.js'
import type { Actor, AuditedCall, AuditFields, AuditLog } from './audit.js'
import { keyDenial, suggestPermission } from './grants.js'
import { type AppVerb, formatAppPermission, type KeyVerb, Permissions, type Verb } from './permissions.js'

/** The result of authentication: who the caller is, and how to look up their current permissions. */
export interface Identity {
  readonly user: string
  /** 'anybody' is an unauthenticated caller on a listener that requires no credentials. */
  readonly kind: 'user' | 'node' | 'anybody'
  /** Wall time at which the token expires, if there is one. */
  readonly expiresAtMs?: number | undefined
  /**
   * Returns the permissions as of at most one second ago.
   *
   * @throws HoldfastError `UNAUTHENTICATED` if the credentials are no longer valid, `UNAVAILABLE` if that cannot be
   * checked.
   */
  permissions(): Permissions
  /** Refreshes the cached permissions. Needed by code that calls `permissions` less than once a second. */
  renew?(): PromiseLike<unknown>
}

export function unrestrictedIdentity(kind: Identity['kind'], user: string): Identity {
  return { kind, user, permissions: () => Permissions.UNLIMITED }
}

export const ANYBODY = unrestrictedIdentity('anybody', '-')

/**
 * An authenticated caller, with methods for authorization and auditing. Each `require…` method logs and throws
 * `PERMISSION_DENIED` if a permission is missing, and can also throw the errors of {@link Identity.permissions}.
 */
export class Principal implements Actor {
  readonly identity: Identity
  readonly user: string
  readonly from: string
  readonly #audit: AuditLog

  constructor(identity: Identity, { from }: { from: string }, audit: AuditLog) {
    this.identity = identity
    this.user = identity.user
    this.from = from
    this.#audit = audit
  }

  /** Whom this caller's load is charged to. Without a user, every connection counts as a user of its own. */
  get client(): ClientId {
    return { user: this.identity.kind === 'user' ? this.user : this.from, connection: this.from }
  }

  /** Whether this caller's commands are audited. Those of every user are, except the app's own (decision 0041). */
  auditsCalls(app: string): boolean {
    if (this.identity.kind === 'anybody') return false
    const permissions = this.identity.permissions()
    return permissions.has('admin') || !permissions.allowsApp('host', app, '*')
  }

  /** Returns false once the credentials are known to be invalid. Calling it also keeps the cached permissions fresh. */
  isValid(): boolean {
    try {
      this.identity.permissions()
      return true
    } catch (error) {
      // UNAVAILABLE means that the credentials could not be checked, not that they are invalid.
      return (error as HoldfastError).code === 'UNAVAILABLE'
    }
  }

  /** Requires at least one of the verbs, with any scope. An empty list admits every authenticated user. */
  requireAny(verbs: readonly Verb[]): void {
    const permissions = this.identity.permissions()
    if (verbs.length > 0 && !verbs.some((verb) => permissions.has(verb))) this.#reject(verbs.join(' or '))
  }

  requireKeys(verb: KeyVerb, keys: readonly Key[]): void {
    const permissions = this.identity.permissions()
    for (const key of keys) if (!permissions.allowsKey(verb, key)) this.#rejectKey(verb, key)
  }

  requireSpan(span: Span): void {
    if (!this.identity.permissions().allowsSpan('read', span)) this.#rejectSpan(span)
  }

  /** Authorizes a batch. Conditions and increments reveal stored values, so they need `read` too. */
  requireBatch({ conditions, writes }: Pick<WriteBody, 'conditions' | 'writes'>): void {
    const writtenKeyOf = ({ key }: { key: Key }) => key
    this.requireKeys('write', writes.map(writtenKeyOf))
    this.requireKeys('read', writes.filter(({ kind }) => kind === 'increment').map(writtenKeyOf))
    for (const condition of conditions) {
      if (condition.kind === 'span') this.requireSpan({ start: condition.key, end: condition.end })
      else this.requireKeys('read', [condition.key])
    }
    // Checking several keys takes locks once a split separates them, and a split must not change what is allowed.
    if (writes.length === 0 && conditions.some(({ kind, key }) => kind === 'span' || key !== conditions[0]!.key))
      this.requireAny(['write'])
  }

  /** Authorizes a transaction across ranges. Its locks delay other writers, so a read-only user may not take any. */
  requireAnchor(anchor: Key): void {
    this.requireAny(['write'])
    if (!this.identity.permissions().allowsKey('write', anchor)) this.requireKeys('read', [anchor])
  }

  requireApp(verb: AppVerb, app: string, type = '*'): void {
    if (!this.identity.permissions().allowsApp(verb, app, type)) this.#reject(formatAppPermission(verb, app, type))
  }

  logChange(action: string, outcome: string, fields?: AuditFields): void {
    this.#audit.logChange(this, action, outcome, fields)
  }

  logCall(action: string, outcome: string, call: AuditedCall): void {
    this.#audit.logCall(this, action, outcome, call)
  }

  /** Whether a batch is audited. Those of every user are, except what hosts and runners write to do their job. */
  auditsWrites(writes: WriteBody['writes']): boolean {
    if (this.identity.kind === 'anybody') return false
    const permissions = this.identity.permissions()
    return writes.some(({ key }) => !permissions.isRoutineWrite(key))
  }

  logWrites(writes: WriteBody['writes'], outcome: string): void {
    if (writes.length > 0) this.#audit.logWrites(this, writes.length, outcome)
    for (const { key } of writes) {
      const app = appOfSpecKey(key)
      if (app !== null) this.logChange('deploy', outcome, { app })
    }
  }

  logRejection(reason: string): void {
    this.#audit.logRejection(this.from, reason)
  }

  /** Only the caller is told the key, because a node's log contains no keys. */
  #rejectKey(verb: KeyVerb, key: Key): never {
    const { user } = this
    this.logRejection(`the user ${user} lacks the permission ${verb} on a key of this call`)
    // Conditions, increments and transactions read what they write.
    const needsRead = verb === 'write' && !this.identity.permissions().allowsKey('read', key)
    const verbs: KeyVerb[] = needsRead ? ['read', 'write'] : [verb]
    const missing = verbs.flatMap((each) => suggestPermission(each, key) ?? [])
    throw keyDenial({ user, verb, subject: 'the key', key, missing })
  }

  #rejectSpan(span: Span): never {
    const { user } = this
    this.logRejection(`the user ${user} lacks the permission read on the whole span of this call`)
    const suggested = suggestPermission('read', span.start)
    const missing = suggested !== null && new Permissions([suggested]).allowsSpan('read', span) ? [suggested] : []
    throw keyDenial({ user, verb: 'read', subject: 'the whole span from', key: span.start, missing })
  }

  #reject(permission: string): never {
    const reason = `the user ${this.user} lacks the permission ${permission}`
    this.logRejection(reason)
    throw new HoldfastError('PERMISSION_DENIED', reason)
  }
}
