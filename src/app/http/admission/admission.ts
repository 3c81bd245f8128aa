/**
 * Keeps an `Account` of the resources that each caller, each address and the whole server use. Each request or socket
 * gets a `Ticket`, through which its work is charged to those accounts.
 */
import { HoldfastError } from '../../../common/base/errors.js'
import type { Clock } from '../../../common/base/ports.js'
import { limitMessage } from '../../model/entity/calls/visitor.js'
import type { HostMetrics } from '../../runtime/base/metrics.js'
import { HttpError } from '../errors.js'
import { type GatewayLimits, WATCH_BYTES } from '../limits.js'
import { Account } from './account.js'
import { networkOf } from './client-address.js'
import {
  type ClientLimits,
  type LimitName,
  MiB,
  type Quota,
  type QuotaScope,
  quotasOf,
  UNLIMITED,
} from './client-limits.js'
import { type Ledger, Ticket } from './ticket.js'

const SWEEP_INTERVAL_MS = 5_000
const MEASURE_INTERVAL_MS = 250

interface AdmissionDeps {
  readonly clock: Clock
  readonly limits: GatewayLimits
  readonly metrics?: Pick<HostMetrics, 'onClientLimit'> | undefined
  readonly freeBytes?: () => number
}

/** The admission control of one HTTP service, which its requests, event streams and sockets share (decision 0130). */
export class Admission implements Ledger {
  readonly quotas: Readonly<Record<QuotaScope, Quota>>
  readonly server: Account<Ticket>
  readonly #deps: AdmissionDeps
  readonly #accounts = new Map<string, Account<Ticket>>()
  /** Refusals share their errors, because capturing a stack would be much of their cost. */
  readonly #refusals = new Map<string, HoldfastError>()
  /** How many watches the process had the memory for, in all, when that was last measured. */
  #measured = { atMs: Number.NEGATIVE_INFINITY, watchesMax: 0 }
  #sweptMs = Number.NEGATIVE_INFINITY

  /** @throws HoldfastError `INVALID_ARGUMENT` if an option is wrong. */
  constructor(deps: AdmissionDeps, clientLimits: ClientLimits = {}) {
    const { streamsMax, watchesMax, heldBytesMax } = deps.limits
    this.#deps = deps
    this.quotas = quotasOf(clientLimits, { connections: streamsMax, watches: watchesMax, memoryMb: heldBytesMax / MiB })
    this.server = new Account('server', this.quotas.server)
  }

  /** Starts the accounting for a request or socket. The ticket must be closed. */
  issue(address: string | null, onEvicted: (error: HoldfastError) => void): Ticket {
    this.maybeSweep()
    const ticket = new Ticket(this, address, onEvicted)
    ticket.trackMemory(this.#deps.limits.requestBytes)
    return ticket
  }

  nowMs(): number {
    return this.#deps.clock.monotonicMs()
  }

  /** Forgets expired usage and unused accounts, at most once in `SWEEP_INTERVAL_MS`. */
  maybeSweep(): void {
    const nowMs = this.nowMs()
    if (nowMs - this.#sweptMs < SWEEP_INTERVAL_MS) return
    this.#sweptMs = nowMs
    this.server.sweep(nowMs)
    for (const [key, account] of this.#accounts) {
      account.sweep(nowMs)
      if (account.isUnused(nowMs)) this.#accounts.delete(key)
    }
  }

  accountOfAddress(address: string | null): Account<Ticket> {
    return this.#accountOf('address', address && networkOf(address))
  }

  /** The anonymous visitors of one address share one account, which takes the place of a caller's account. */
  accountOfClient(caller: string | null, address: string | null): Account<Ticket> {
    if (caller !== null) return this.#accountOf('caller', caller)
    return this.#accountOf('anonymous', address && networkOf(address))
  }

  refuse({ scope, quota }: Account<Ticket>, limit: LimitName): HoldfastError {
    this.#deps.metrics?.onClientLimit(scope, limit)
    return this.#refusals.getOrInsertComputed(`${scope} ${limit}`, () => refusalOf(scope, limit, quota))
  }

  freeWatchesOf(account: Account<Ticket>): number {
    const limit = account === this.server ? this.#watchesThatFit() : account.quota.watches
    return limit - account.held.watches
  }

  /** Beyond their own share of the memory, watches get only what the rest of the process leaves free. */
  #watchesThatFit(): number {
    const { freeBytes, limits } = this.#deps
    if (freeBytes === undefined) return limits.watchesMax
    const atMs = this.nowMs()
    if (atMs - this.#measured.atMs >= MEASURE_INTERVAL_MS)
      this.#measured = { atMs, watchesMax: this.server.held.watches + Math.floor(freeBytes() / WATCH_BYTES) }
    return Math.min(limits.watchesMax, Math.max(limits.reservedWatches, this.#measured.watchesMax))
  }

  /**
   * `name` is null for an unknown address. Behind a framework that tells no addresses, all clients share that account,
   * so it has no limits, and only the server's limits apply.
   */
  #accountOf(scope: QuotaScope, name: string | null): Account<Ticket> {
    const key = `${scope} ${name}`
    const account = this.#accounts.get(key) ?? new Account(scope, name === null ? UNLIMITED : this.quotas[scope])
    this.#accounts.set(key, account)
    return account
  }
}

function refusalOf(scope: QuotaScope, limit: LimitName, quota: Quota): HoldfastError {
  if (scope !== 'server') return new HttpError(429, 'OVERLOADED', limitMessage(scope, limit, quota[limit]))
  if (limit !== 'watches') return new HoldfastError('OVERLOADED', 'too many requests are open; try again')
  return new HoldfastError('OVERLOADED', 'the server has no room for more watches of this client; try again later')
}
