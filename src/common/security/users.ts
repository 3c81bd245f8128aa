import { checkPolicy, type Policy, rightsOf, type User } from '../access/policy.js'
import type { Identity } from '../access/principal.js'
import type { Rights } from '../access/rights.js'
import { HoldfastError } from '../base/errors.js'
import { type Key, NO_VERSION, type Version } from '../base/ids.js'
import { POLICY_KEY } from '../base/keyspace.js'
import type { Clock } from '../base/ports.js'
import type { CoreCallOptions, ClientCore } from '../../client/core.js'
import type { Condition } from '../protocol/conditions.js'
import { type Claim, loginOf, unauthenticated } from './credentials.js'
import { LEASE_MS, Leased } from './leased.js'
import { randomText, Secrets } from './secrets.js'
import { readToken, signToken, TOKEN_MS } from './tokens.js'

const VERSION_ONLY = { start: POLICY_KEY, end: `${POLICY_KEY}\0` as Key, reverse: false, limit: 1, keysOnly: true }

interface Stored {
  readonly version: Version
  readonly policy: Policy
  /** Signs tokens. It is in no dump. */
  readonly key: string
  readonly byName: ReadonlyMap<string, { readonly user: User; rights?: Rights }>
}

interface Proof {
  readonly user: string
  readonly stamp: string
  readonly untilMs?: number
}

/** The users of the cluster, for one node. It reads and writes them as a client of the meta range. */
export class Users {
  readonly secrets = new Secrets()
  readonly #core: () => ClientCore
  readonly #clock: Clock
  readonly #leased: Leased<Stored>

  constructor(core: () => ClientCore, clock: Clock) {
    this.#core = core
    this.#clock = clock
    this.#leased = new Leased(clock, async () => ({
      value: await this.#read({ timeout: LEASE_MS }),
      validMs: LEASE_MS,
    }))
  }

  /** For how long the rights that are known now may be used. */
  get leftMs(): number {
    return this.#leased.leftMs
  }

  /**
   * `app`: the claim was made to a host of this app. `mayBeOld`: without the meta range, the last known rights count.
   * @throws HoldfastError UNAUTHENTICATED, UNAVAILABLE, OVERLOADED
   */
  async identify(
    claim: Claim,
    from: string,
    { app, mayBeOld }: { app?: string; mayBeOld?: boolean } = {},
  ): Promise<Identity> {
    const leased = this.#leased
    const fresh = () => leased.fresh(app === undefined ? undefined : 0.7 * LEASE_MS)
    const stored = await fresh().catch((error: unknown) => (mayBeOld ? leased.last : null) ?? Promise.reject(error))
    const proof = await this.#prove(stored, claim, from, app)
    // The check of a secret may have waited for long.
    if (!mayBeOld) await fresh()
    const rights = () => this.#rightsOf(mayBeOld ? stored : leased.current(), proof)
    rights()
    return { kind: 'user', user: proof.user, untilMs: proof.untilMs, rights, renew: fresh }
  }

  /** A token that was got for a token expires with it. */
  token(identity: Identity, app: string | null): { token: string; validMs: number } {
    const nowMs = this.#clock.wallMs()
    const { user, untilMs = nowMs + TOKEN_MS } = identity
    identity.rights()
    const { byName, key } = this.#leased.last ?? {}
    const stamp = byName?.get(user)?.user.stamp
    if (stamp === undefined) {
      throw new HoldfastError(
        'INVALID_ARGUMENT',
        'only users made by `holdfast user put` get tokens, and only over TLS',
      )
    }
    return { token: signToken({ user, stamp, untilMs, app }, key!), validMs: untilMs - nowMs }
  }

  async policy(call: CoreCallOptions): Promise<Policy> {
    return (await this.#read(call)).policy
  }

  /** Resolves once the change is in force everywhere, with whether there was anything to change. */
  async change(edit: (policy: Policy) => Policy, call: CoreCallOptions & { timeout: number }): Promise<boolean> {
    const untilMs = this.#clock.monotonicMs() + call.timeout
    const left = () => ({ ...call, timeout: Math.max(1, untilMs - this.#clock.monotonicMs()) })
    for (;;) {
      const stored = await this.#read(left())
      const { users, roles } = edit(stored.policy)
      checkPolicy({ users, roles })
      const differs = JSON.stringify({ users, roles }) !== JSON.stringify(stored.policy)
      if (differs && !(await this.#replace(stored, { users, roles }, left()))) continue
      // Also if another call has just made the same change.
      if (differs || stored.version !== NO_VERSION)
        await new Promise<void>((resolve) => this.#clock.setTimer(LEASE_MS, resolve))
      return differs
    }
  }

  /** False: another change came first. */
  async #replace(
    { version, key: tokenKey }: Pick<Stored, 'version' | 'key'>,
    policy: Policy,
    call: CoreCallOptions,
  ): Promise<boolean> {
    const key = POLICY_KEY
    const same: Condition = version === NO_VERSION ? { kind: 'absent', key } : { kind: 'version', key, version }
    const value = Buffer.from(JSON.stringify({ ...policy, key: tokenKey }))
    try {
      await this.#core().write(
        { conditions: [same], writes: [{ kind: 'put', key, codec: 'json', value }], returnCurrent: false },
        call,
      )
      return true
    } catch (error) {
      if ((error as HoldfastError).code === 'CONDITION_FAILED') return false
      throw error
    }
  }

  async #read(call: CoreCallOptions): Promise<Stored> {
    const { rows } = await this.#core().scanPage(VERSION_ONLY, call)
    const { last } = this.#leased
    if (last !== null && last.version === rows[0]?.version) return last
    const [row] = await this.#core().get([POLICY_KEY], call)
    const { key, ...policy } = parse(row?.value)
    const version = row?.version ?? NO_VERSION
    // After a restore: whoever has the backup must not be able to sign tokens.
    if (key === undefined)
      return this.#replace({ version, key: randomText() }, policy, call).then(() => this.#read(call))
    return {
      version,
      policy,
      key,
      byName: new Map(policy.users.map((user) => [user.name, { user }])),
    }
  }

  async #prove({ byName, key }: Stored, claim: Claim, from: string, app: string | undefined): Promise<Proof> {
    if (claim.user !== null) return { user: claim.user, stamp: byName.get(claim.user)?.user.stamp ?? '' }
    const login = loginOf(claim.authorization ?? '')
    if ('token' in login) {
      const content = readToken(login.token, key)
      if (content.app === null || content.app === app) return content
      throw unauthenticated(`the token is valid only at the hosts of ${content.app}`)
    }
    const { hash = null, stamp = '' } = byName.get(login.user)?.user ?? {}
    if (await this.secrets.matches(login, hash, from)) return { user: login.user, stamp }
    throw unauthenticated('the user or the secret is wrong')
  }

  #rightsOf({ byName, policy }: Stored, { user, stamp, untilMs }: Proof): Rights {
    const found = byName.get(user)
    if (found === undefined) throw unauthenticated(`the cluster has no user ${user}; see \`holdfast user put\``)
    if (found.user.stamp !== stamp) throw unauthenticated(`the secret of ${user} has changed`)
    if (untilMs !== undefined && this.#clock.wallMs() >= untilMs)
      throw unauthenticated(`the token of ${user} has expired`)
    found.rights ??= rightsOf(policy, found.user)
    return found.rights
  }
}

function parse(value: Uint8Array | undefined): Policy & { key?: string } {
  if (value === undefined) return { users: [], roles: [], key: randomText() }
  return JSON.parse(Buffer.from(value).toString()) as Policy & { key?: string }
}
