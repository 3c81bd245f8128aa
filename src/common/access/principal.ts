import type { Span } from '../base/descriptor.js'
import { HoldfastError } from '../base/errors.js'
import type { Key } from '../base/ids.js'
import type { WriteBody } from '../protocol/write.js'
import type { Actor, Audit, AuditFields } from './audit.js'
import { type AppVerb, type KeyVerb, Rights, rightOver, type Verb } from './rights.js'

/** What credentials have proved. */
export interface Identity {
  readonly user: string
  /** 'anybody': nothing, at a listener that asks for nothing. */
  readonly kind: 'user' | 'node' | 'anybody'
  /** Wall time at which the token expires, if there is one. */
  readonly untilMs?: number | undefined
  /**
   * As of at most a second ago.
   * @throws HoldfastError UNAUTHENTICATED: the credentials no longer hold. UNAVAILABLE: that is not known.
   */
  rights(): Rights
  /** For whoever asks for `rights` less than once a second. */
  renew?(): PromiseLike<unknown>
}

export function unlimited(kind: Identity['kind'], user: string): Identity {
  return { kind, user, rights: () => Rights.UNLIMITED }
}

export const ANYBODY = unlimited('anybody', '-')

/** Who makes a call. Each `demand` throws like `Identity.rights`, or logs and throws PERMISSION_DENIED. */
export class Principal implements Actor {
  readonly identity: Identity
  readonly user: string
  readonly from: string
  /** The client says that it is the command line or the console. */
  readonly isByHand: boolean
  readonly #audit: Audit

  constructor(identity: Identity, { from, isByHand }: { from: string; isByHand: boolean }, audit: Audit) {
    this.identity = identity
    this.user = identity.user
    this.from = from
    this.isByHand = isByHand
    this.#audit = audit
  }

  /** Whether its changes of data are audited. An admin can't avoid it by using another client. */
  get isWatched(): boolean {
    return this.isByHand || (this.identity.kind === 'user' && this.identity.rights().has('admin'))
  }

  /** False once its credentials no longer hold. Asking keeps its rights at hand. */
  isValid(): boolean {
    try {
      this.identity.rights()
      return true
    } catch (error) {
      return (error as HoldfastError).code === 'UNAVAILABLE'
    }
  }

  /** One of these, over anything. None: any user will do. */
  demand(verbs: readonly Verb[]): void {
    const rights = this.identity.rights()
    if (verbs.length > 0 && !verbs.some((verb) => rights.has(verb))) this.#refuse(verbs.join(' or '))
  }

  demandKeys(verb: KeyVerb, keys: readonly Key[]): void {
    const rights = this.identity.rights()
    for (const key of keys) if (!rights.overKey(verb, key)) this.#refuse(`${verb} over a key of this call`)
  }

  demandSpan(span: Span): void {
    if (!this.identity.rights().overSpan('read', span)) this.#refuse('read over the whole span of this call')
  }

  /** Conditions and sums tell what is stored, so they need `read`. */
  demandBatch({ conditions, writes }: Pick<WriteBody, 'conditions' | 'writes'>): void {
    const keyOf = ({ key }: { key: Key }) => key
    this.demandKeys('write', writes.map(keyOf))
    this.demandKeys('read', [...conditions, ...writes.filter(({ kind }) => kind === 'add')].map(keyOf))
  }

  demandKind(verb: AppVerb, app: string, kind = '*'): void {
    if (!this.identity.rights().overKind(verb, app, kind)) this.#refuse(rightOver(verb, app, kind))
  }

  changed(action: string, outcome: string, fields?: AuditFields): void {
    this.#audit.changed(this, action, outcome, fields)
  }

  wrote(writes: number, outcome: string): void {
    if (writes > 0) this.#audit.wrote(this, writes, outcome)
  }

  refused(why: string): void {
    this.#audit.refused(this.from, why)
  }

  #refuse(right: string): never {
    const why = `the user ${this.user} lacks the right ${right}`
    this.refused(why)
    throw new HoldfastError('PERMISSION_DENIED', why)
  }
}
