import type { AppPorts, Assignment } from '../../app/runtime/base/ports.js'
import { coalesced, every } from '../../app/runtime/base/timing.js'
import type { Holdfast } from '../../client/types.js'
import { deployKeys } from '../../common/base/app-keys.js'
import type { Clock } from '../../common/base/ports.js'
import { type AppSpec, isActive, type Plan, type PlannedHost } from './rows.js'

const POLL_MS = 1_000
/** A host takes new work only for this long after it last began to read its plan successfully. */
export const ASSIGNMENT_LEASE_MS = 5_000

/** A `removed` host is not in the plan at all, so it has been replaced already, and no proxy sends it connections. */
export type Dismissal = 'stopped' | 'removed'

/** A host with `tasks` is planned in the present generation too, although its release is not the active one. */
export function deployOfHost(host: Pick<PlannedHost, 'release' | 'generation' | 'tasks'>): AppPorts['deploy'] {
  return { release: host.release, generation: host.tasks === null ? host.generation : 0 }
}

/**
 * Follows the plan from inside a host, so that the host drains by itself even if its runner is paused or cut off from
 * the store (decision 0086).
 */
export class PlanFollower implements Assignment {
  readonly id: number
  readonly #dismissed = Promise.withResolvers<Dismissal>()
  /** Resolves when the host should drain. */
  readonly dismissed: Promise<Dismissal> = this.#dismissed.promise
  readonly #db: Holdfast
  readonly #clock: Clock
  readonly #app: string
  #isDismissed = false
  #hasSeenRows = false
  #confirmedMs = Number.NEGATIVE_INFINITY

  /** It polls for the rest of the process's life. */
  constructor({ db, clock }: { db: Holdfast; clock: Clock }, host: { readonly app: string; readonly id: number }) {
    this.#db = db
    this.#clock = clock
    this.#app = host.app
    this.id = host.id
    // After a failed read the lease runs out, unless a later one succeeds.
    const poll = () => void this.#read().catch(() => {})
    poll()
    every(clock, POLL_MS, poll)
  }

  hasLease(): boolean {
    return this.#clock.monotonicMs() - this.#confirmedMs < ASSIGNMENT_LEASE_MS
  }

  async isPlanned(): Promise<boolean> {
    await this.#read()
    return !this.#isDismissed
  }

  readonly #read = coalesced(async () => {
    const startedMs = this.#clock.monotonicMs()
    const [spec, plan] = await Promise.all([
      this.#db.get<AppSpec>(deployKeys.spec(this.#app)),
      this.#db.get<Plan>(deployKeys.plan(this.#app)),
    ])
    const hasRows = spec !== undefined && plan !== undefined
    this.#hasSeenRows ||= hasRows
    const planned = hasRows ? plan.hosts.find((host) => host.id === this.id) : undefined
    // The spec counts too, because no runner may be left to change the plan of a stopped app.
    const isWanted = planned !== undefined && isActive(planned) && !spec?.isStopped
    if (this.#hasSeenRows && !isWanted) {
      this.#isDismissed = true
      this.#dismissed.resolve(planned === undefined ? 'removed' : 'stopped')
    }
    // A dismissed host serves while it drains, but not after a lapse: the command that stopped it may have returned since.
    if (!this.#isDismissed || this.hasLease()) this.#confirmedMs = startedMs
  })
}
