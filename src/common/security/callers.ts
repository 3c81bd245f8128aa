import type { Identity } from '../access/principal.js'
import { Rights } from '../access/rights.js'
import { HoldfastError } from '../base/errors.js'
import type { Clock } from '../base/ports.js'
import { type Claim, loginOf, unauthenticated } from './credentials.js'
import { Leased } from './leased.js'

const KNOWN_MAX = 1_024
const NEW_MAX = 64

/** What a node says about a claim. */
export interface Identified {
  readonly user: string
  readonly rights: readonly string[]
  /** Why it is not accepted; null: it is. */
  readonly refusal: string | null
  /** For how long, from before the question, this may be relied on. */
  readonly validMs: number
}

type Verdict = Omit<Identified, 'rights'> & { readonly rights: Rights }

/** The users that call a host. It sees no hashes and can't make tokens: it asks the nodes. */
export class Callers {
  readonly #clock: Clock
  readonly #ask: (claim: Claim) => Promise<Identified>
  readonly #known = new Map<string, Leased<Verdict>>()
  #new = 0

  constructor(clock: Clock, ask: (claim: Claim) => Promise<Identified>) {
    this.#clock = clock
    this.#ask = ask
  }

  /** @throws HoldfastError UNAUTHENTICATED, UNAVAILABLE, OVERLOADED */
  async identify(claim: Claim): Promise<Identity> {
    const name = JSON.stringify(claim.user ?? loginOf(claim.authorization ?? ''))
    const leased = this.#known.get(name) ?? this.#add(name, claim)
    const { user } = await leased.fresh()
    const rights = (): Rights => {
      const verdict = leased.current()
      if (verdict.refusal !== null) throw unauthenticated(verdict.refusal)
      return verdict.rights
    }
    rights()
    return { kind: 'user', user, rights, renew: () => leased.fresh() }
  }

  #add(name: string, claim: Claim): Leased<Verdict> {
    // Anybody can make up headers, but not certificates.
    if (claim.user === null && this.#new >= NEW_MAX)
      throw new HoldfastError('OVERLOADED', 'too many callers wait to be checked')
    const leased = new Leased(this.#clock, async () => {
      const answer = await this.#ask(claim)
      return { value: { ...answer, rights: new Rights(answer.rights) }, validMs: answer.validMs }
    })
    const ended = () => this.#new--
    this.#new++
    leased.fresh().then(ended, ended)
    if (this.#known.set(name, leased).size > KNOWN_MAX) this.#known.delete(this.#known.keys().next().value!)
    return leased
  }
}
