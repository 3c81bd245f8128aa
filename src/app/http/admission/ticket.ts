import type { HoldfastError } from '../../../common/base/errors.js'
import type { Visitor } from '../../model/entity/calls/visitor.js'
import { isBelowDynamicThreshold } from '../../runtime/base/dynamic-threshold.js'
import type { Account, Feed, Holdings, LiveEntity, Resource } from './account.js'
import { networkOf } from './client-address.js'
import type { LimitName, Quota, QuotaScope } from './client-limits.js'
import { measureInput } from './input-size.js'

/** A younger request is probably about to end by itself, so it is not evicted. */
const EVICTABLE_AFTER_MS = 1_000
/** An account's tickets are ranked at most this often, so that the cost of a refusal does not grow with their number. */
const RANKING_INTERVAL_MS = 250
/**
 * A connection's buffers grow without being admitted. If it holds at least `bytesMin`, it is dropped once one of its
 * accounts exceeds its memory limit by `factor`.
 */
const OVERDRAFT = { factor: 1.5, bytesMin: 64 * 1024 }
/**
 * A socket may send this many messages for each call of its quota, because most, such as acknowledgements, are cheap.
 */
const MESSAGES_PER_CALL = 40
/** The price of a page of a list. It is read straight from the store, so the CPU quotas of hosts do not cover it. */
const LIST_PRICE = { calls: 4, rowsPerCall: 20, bytesPerCall: 4 * 1024 }

type TicketAccount = Account<Ticket>

/** What a ticket needs from the `Admission` that has issued it. */
export interface Ledger {
  readonly server: TicketAccount
  readonly quotas: Readonly<Record<QuotaScope, Quota>>
  nowMs(): number
  /** Forgets what has expired, if that is due. */
  maybeSweep(): void
  accountOfAddress(address: string | null): TicketAccount
  accountOfClient(caller: string | null, address: string | null): TicketAccount
  freeWatchesOf(account: TicketAccount): number
  /** Counts a refusal, and returns its error. */
  refuse(account: TicketAccount, limit: LimitName): HoldfastError
}

/**
 * Admits the work of one HTTP request or one socket. It is charged to three accounts: the server's, that of the
 * client's address and, once that is known, the caller's. Rates are counted in calls, the cost of one small request. If
 * an account runs out of memory or connections, the ticket that holds the most is evicted. Each method that starts with
 * `admit` throws `OVERLOADED` if an account is at a limit.
 */
export class Ticket {
  /** The client's IP address, or null if the server does not tell it. */
  readonly address: string | null
  readonly #ledger: Ledger
  readonly #onEvicted: (error: HoldfastError) => void
  readonly #issuedMs: number
  readonly #held: Holdings = { connections: 0, watches: 0, bytes: 0 }
  readonly #addressAccount: TicketAccount
  #clientAccount: TicketAccount | null = null
  /** Narrowest first, so that a client at its own limit does not evict others. Empty once the ticket is closed. */
  #accounts: readonly TicketAccount[]
  #paidCalls = 0

  /** `onEvicted` must end the request or socket. */
  constructor(ledger: Ledger, address: string | null, onEvicted: (error: HoldfastError) => void) {
    this.address = address
    this.#ledger = ledger
    this.#onEvicted = onEvicted
    this.#issuedMs = ledger.nowMs()
    this.#addressAccount = ledger.accountOfAddress(address)
    this.#accounts = [this.#addressAccount, ledger.server]
    for (const account of this.#accounts) account.members.add(this)
  }

  /** Whether the connection's buffers are so far beyond a limit that it must be dropped. */
  get isOverdrawn(): boolean {
    if (this.#held.bytes < OVERDRAFT.bytesMin) return false
    return this.#accounts.some((account) => account.utilization('bytes') > OVERDRAFT.factor)
  }

  /**
   * What the hosts of entities need to apply this client's CPU quotas. Its caller must have been admitted. The network
   * is empty if the address is unknown or has no limits.
   */
  get visitor(): Visitor {
    const { quota } = this.#addressAccount
    const network = this.address !== null && Number.isFinite(quota.memoryMb) ? networkOf(this.address) : ''
    const clientQuota = this.#clientAccount?.quota ?? quota
    return [network, clientQuota.cpuMsPerSecond, quota.cpuMsPerSecond]
  }

  /** This socket's share of the messages that are read from its address. */
  get messagesPerSecondMax(): number {
    const { quota, held } = this.#addressAccount
    return (MESSAGES_PER_CALL * quota.callsPerSecond) / Math.max(1, held.connections)
  }

  /** Charges everything so far to the caller too. Only the first call counts, because a connection has one caller. */
  admitCaller(caller: string | null): void {
    if (this.#clientAccount !== null || this.#accounts.length === 0) return
    const nowMs = this.#ledger.nowMs()
    const account = this.#ledger.accountOfClient(caller, this.address)
    if (!account.canPay(this.#paidCalls, nowMs)) {
      // Otherwise the refused requests of one caller would use up the rate of everybody who shares its address.
      this.#addressAccount.refund(this.#paidCalls)
      throw this.#ledger.refuse(account, 'callsPerSecond')
    }
    account.pay(this.#paidCalls, nowMs)
    account.members.add(this)
    account.held.bytes += this.#held.bytes
    this.#clientAccount = account
    this.#accounts = [account, ...this.#accounts]
    this.admitWork()
  }

  /** Admits one request. */
  admitCall(): void {
    this.#ledger.maybeSweep()
    this.admitWork()
    this.#pay(1)
  }

  /**
   * Admits JSON text before it is parsed, and returns the estimated memory of its value.
   *
   * @throws HoldfastError `TOO_LARGE` if it has too many values.
   */
  admitInput(text: string): number {
    const { calls, bytes } = measureInput(text)
    if (calls > 0) this.#pay(calls)
    return bytes
  }

  /** Admits the read of a page that can have this many rows. */
  admitListPage(rows: number): void {
    this.#pay(LIST_PRICE.calls + rows / LIST_PRICE.rowsPerCall)
  }

  /** Charges for a page that has been read, even if its client has left. A debt holds up later requests. */
  chargeListBytes(bytes: number): void {
    const nowMs = this.#ledger.nowMs()
    const calls = Math.floor(bytes / LIST_PRICE.bytesPerCall)
    // The address is not charged beyond the caller's own quota. Otherwise one caller's burst of large pages would lock
    // out everybody who shares its address.
    const isInDebt = this.#clientAccount?.canPay(0, nowMs) === false
    if (!isInDebt) this.#addressAccount.pay(calls, nowMs)
    this.#clientAccount?.pay(calls, nowMs)
  }

  /** Checks that the memory counted so far is within all limits, evicting heavier tickets if that is needed. */
  admitWork(): void {
    this.#makeRoom('bytes')
  }

  /** Admits a socket or event stream, until the ticket is closed. Its caller must have been admitted. */
  admitConnection(): void {
    this.#change('connections', 1)
    try {
      this.#makeRoom('connections')
    } catch (error) {
      this.#change('connections', -1)
      throw error
    }
  }

  /**
   * Admits a watch, until the returned function is called. `feed` is the view and arguments that a host must keep up to
   * date for it, or null if the client cannot cause more such work by its choice of arguments.
   */
  admitWatch(feed: Feed | null): () => void {
    for (const account of this.#accounts) {
      const limit = this.#hasRoomForWatch(account) ? feed && account.limitOn(feed) : 'watches'
      if (limit !== null) throw this.#ledger.refuse(account, limit)
    }
    this.#change('watches', 1)
    const releases = feed === null ? [] : this.#accounts.map((account) => account.watch(feed))
    return () => {
      this.#change('watches', -1)
      for (const release of releases) release(this.#ledger.nowMs())
    }
  }

  /** Admits the ticks that a watch causes, until the returned function is called. */
  admitTicks(entity: LiveEntity): () => void {
    const full = this.#accounts.find((account) => !account.hasRoomFor(entity))
    if (full !== undefined) throw this.#ledger.refuse(full, 'ticksPerSecond')
    const releases = this.#accounts.map((account) => account.keepTicking(entity))
    return () => {
      for (const release of releases) release(this.#ledger.nowMs())
    }
  }

  /** Counts memory until the ticket is closed. A negative number gives it back earlier. */
  trackMemory(bytes: number): void {
    this.#change('bytes', bytes)
  }

  close(): void {
    for (const resource of ['connections', 'watches', 'bytes'] as const) this.#change(resource, -this.#held[resource])
    for (const account of this.#accounts) account.members.delete(this)
    this.#accounts = []
  }

  #hasRoomForWatch(account: TicketAccount): boolean {
    const free = this.#ledger.freeWatchesOf(account)
    // Anonymous visitors can be told apart only by their connections, so each of those gets the quota of a caller.
    if (account.scope === 'anonymous' && this.#held.watches >= this.#ledger.quotas.caller.watches) return false
    return isBelowDynamicThreshold({ held: this.#watchesOfClientIn(account), free })
  }

  /** What this ticket's client holds, as one of those that compete for the account. */
  #watchesOfClientIn({ scope }: TicketAccount): number {
    // A caller does not compete with itself.
    if (scope === 'caller') return 0
    if (scope === 'anonymous') return this.#held.watches
    const isAddressLimited = Number.isFinite(this.#addressAccount.quota.watches)
    if (scope === 'server' && isAddressLimited) return this.#addressAccount.held.watches
    return this.#clientAccount?.scope === 'caller' ? this.#clientAccount.held.watches : this.#held.watches
  }

  #change(resource: Resource, amount: number): void {
    this.#held[resource] += amount
    for (const account of this.#accounts) account.held[resource] += amount
  }

  #pay(calls: number): void {
    const nowMs = this.#ledger.nowMs()
    const exhausted = this.#accounts.find((account) => !account.canPay(calls, nowMs))
    if (exhausted !== undefined) throw this.#ledger.refuse(exhausted, 'callsPerSecond')
    for (const account of this.#accounts) account.pay(calls, nowMs)
    this.#paidCalls += calls
  }

  /** Whoever holds the most gives way. Otherwise a few clients that came first could lock out all the others. */
  #makeRoom(resource: 'connections' | 'bytes'): void {
    for (const account of this.#accounts) {
      while (account.utilization(resource) > 1) {
        const error = this.#ledger.refuse(account, resource === 'bytes' ? 'memoryMb' : resource)
        const heaviest = this.#heaviestIn(account, resource)
        if (heaviest === this) throw error
        heaviest.close()
        heaviest.#onEvicted(error)
      }
    }
  }

  /** Returns this ticket, unless an evictable one outweighs it. */
  #heaviestIn(account: TicketAccount, resource: Resource): Ticket {
    const ranked = this.#rankingOf(account, resource)
    const holdsNothing = (ticket: Ticket) => !account.members.has(ticket) || ticket.#held[resource] <= 0
    while (ranked.length > 0 && holdsNothing(ranked.at(-1)!)) ranked.pop()
    const heaviest = ranked.at(-1)
    return heaviest !== undefined && heaviest.#compareWeight(this, resource) > 0 ? heaviest : this
  }

  /** Returns the evictable tickets of an account, with the heaviest last. Of two equal ones, the older is the heavier. */
  #rankingOf(account: TicketAccount, resource: Resource): Ticket[] {
    const atMs = this.#ledger.nowMs()
    const ranking = account.rankings[resource]
    if (ranking !== undefined && atMs - ranking.atMs < RANKING_INTERVAL_MS) return ranking.members
    const members = [...account.members].filter((ticket) => atMs - ticket.#issuedMs >= EVICTABLE_AFTER_MS)
    members.reverse().sort((one, other) => one.#compareWeight(other, resource))
    account.rankings[resource] = { atMs, members }
    return members
  }

  /** Compares the addresses, then the callers, and then the connections themselves. */
  #compareWeight(other: Ticket, resource: Resource): number {
    const byAddress = this.#addressAccount.held[resource] - other.#addressAccount.held[resource]
    const byClient = this.#clientHoldings[resource] - other.#clientHoldings[resource]
    return byAddress || byClient || this.#held[resource] - other.#held[resource]
  }

  get #clientHoldings(): Holdings {
    return this.#clientAccount?.held ?? this.#held
  }
}
