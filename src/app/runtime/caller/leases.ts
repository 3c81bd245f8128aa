/**
 * The HTTP server's side of presence: it tells the host that owns an entity who is watching it.
 *
 * The server holds a lease for each socket that watches the entity, and renews it every few seconds. If the server dies,
 * its leases expire, and their callers are no longer present. A lease can also carry the caller's input for a live state.
 *
 * Renewals are ordinary requests, one per entity and server, so they need no routing or permission check of their own.
 * Their cost grows with the number of watched entities: 10,000 idle rooms take about a quarter of a core.
 */
import { backoffMs } from '../../../common/base/backoff.js'
import { errorCatalogue, HoldfastError } from '../../../common/base/errors.js'
import {
  type EntityAddress,
  type HostReply,
  LEASE_MS,
  type LeaseInput,
  type LeasesRequest,
  leaseBytes,
  type RenewedLease,
} from '../base/messages.js'
import type { AppPorts } from '../base/ports.js'
import { every } from '../base/timing.js'
import type { Router } from '../routing/router.js'

/** How often a server renews the presence leases of its responsive clients. */
const RENEWAL_MS = 2_000
/** Entities are renewed in this many groups, which take turns, so that no burst delays the ticks of their owners. */
const GROUPS = 10
const BACKOFF = { initialMs: 20, maxMs: 1_000 }

/** The socket that a lease stands for. */
export interface LeaseHolder {
  readonly caller: string
  /** Whether the client has recently shown that it is there. The lease is renewed only while it has. */
  isResponsive(): boolean
  /** Called if the owner refuses the lease for good, for example for lack of a permission. The lease has then ended. */
  onRefused(error: HoldfastError): void
}

/** Keeps a caller present in an entity, on behalf of one socket. */
export interface Lease {
  /** Sets the caller's encoded input, of at most `INPUT_BYTES_MAX`, or removes it. */
  setInput(value: Uint8Array | null): void
  /** Ends the lease at once, because the caller has left. */
  release(): void
  /** Stops renewing the lease and removes its input. The caller can return through another socket before it expires. */
  abandon(): void
}

interface HeldLease {
  readonly id: number
  readonly holder: LeaseHolder
  input: LeaseInput | null
  state: 'held' | 'released' | 'abandoned'
  /** The monotonic time at which the state changed from 'held'. */
  endedMs: number
}

interface LeaseDeps {
  readonly ports: Pick<AppPorts, 'clock' | 'random' | 'limits'>
  readonly router: Pick<Router, 'send'>
  /** Distinguishes this process from all other servers. */
  readonly server: string
  nowMs(): number
  /** Returns a number that is higher than all earlier ones. */
  nextNumber(): number
}

/**
 * Renews the leases of all sockets of a process. Each entity gets one request every `RENEWAL_MS`. The entities of a
 * group are renewed at the same moment, so that their requests to one host share a network message.
 */
export class LeaseRenewer {
  readonly #deps: LeaseDeps
  readonly #entities = new Map<string, EntityLeases>()
  readonly #groups = Array.from({ length: GROUPS }, () => new Map<string, EntityLeases>())
  #lastNumber = 0
  #entitiesAdded = 0
  #groupsRenewed = 0
  #stopTimer: (() => void) | null = null
  #isClosed = false

  constructor(deps: Omit<LeaseDeps, 'nextNumber'>) {
    this.#deps = { ...deps, nextNumber: () => ++this.#lastNumber }
  }

  /** Starts a lease, and tells the entity's owner at once. */
  acquire({ type, id }: EntityAddress, holder: LeaseHolder): Lease {
    const name = `${type}/${id}`
    let entity = this.#entities.get(name)
    if (entity === undefined) {
      entity = new EntityLeases(this.#deps, { type, id })
      this.#entities.set(name, entity)
      this.#groups[this.#entitiesAdded % GROUPS]!.set(name, entity)
      this.#entitiesAdded++
    }
    if (this.#isClosed) entity.close()
    else this.#stopTimer ??= every(this.#deps.ports.clock, RENEWAL_MS / GROUPS, () => this.#renewNextGroup())
    return entity.acquire(holder)
  }

  /**
   * Returns a promise that resolves once the owner knows of all changes so far, or null if it already does. A command that
   * waits for it sees its caller as present. The promise also resolves after a few seconds without an owner.
   */
  whenDelivered({ type, id }: EntityAddress): Promise<void> | null {
    return this.#entities.get(`${type}/${id}`)?.whenDelivered() ?? null
  }

  close(): void {
    this.#isClosed = true
    this.#stopTimer?.()
    for (const entity of this.#entities.values()) entity.close()
  }

  #renewNextGroup(): void {
    const group = this.#groups[this.#groupsRenewed % GROUPS]!
    this.#groupsRenewed++
    for (const [name, entity] of group) {
      entity.renewAll()
      if (!entity.isUnused) continue
      group.delete(name)
      this.#entities.delete(name)
    }
    if (this.#entities.size > 0) return
    this.#stopTimer?.()
    this.#stopTimer = null
  }
}

/** The leases of this process on one entity. One request is in flight, and the changes made meanwhile share the next. */
class EntityLeases {
  readonly #deps: LeaseDeps
  readonly #address: EntityAddress
  readonly #held = new Set<HeldLease>()
  /** The leases whose state has to be sent. */
  readonly #unsent = new Set<HeldLease>()
  /**
   * The callers of `whenDelivered`, oldest first. Each waits for the reply to a request whose number exceeds `after`.
   */
  #waiters: { readonly after: number; readonly sinceMs: number; readonly resolve: () => void }[] = []
  /** Whether a request is scheduled or in flight. */
  #isSending = false
  #requestsSent = 0
  #failures = 0
  #lastChangedAt = 0
  #cancelRetry = () => {}
  #isClosed = false

  constructor(deps: LeaseDeps, address: EntityAddress) {
    this.#deps = deps
    this.#address = address
  }

  get isUnused(): boolean {
    return this.#held.size === 0 && !this.#isSending
  }

  acquire(holder: LeaseHolder): Lease {
    const lease: HeldLease = { id: this.#deps.nextNumber(), holder, input: null, state: 'held', endedMs: 0 }
    this.#held.add(lease)
    this.#sendSoon(lease)
    return {
      setInput: (value) => this.#setInput(lease, value),
      release: () => this.#end(lease, 'released'),
      abandon: () => this.#end(lease, 'abandoned'),
    }
  }

  whenDelivered(): Promise<void> | null {
    if (!this.#isSending || this.#isClosed) return null
    // Unsent changes go with the next request. If there are none, the request in flight is enough.
    const after = this.#unsent.size > 0 ? this.#requestsSent : this.#requestsSent - 1
    const sinceMs = this.#deps.ports.clock.monotonicMs()
    return new Promise((resolve) => this.#waiters.push({ after, sinceMs, resolve }))
  }

  renewAll(): void {
    const nowMs = this.#deps.ports.clock.monotonicMs()
    // While no owner can be reached, ended leases must not pile up. They have expired by now.
    for (const lease of this.#unsent)
      if (lease.state !== 'held' && nowMs - lease.endedMs > LEASE_MS) this.#unsent.delete(lease)
    this.#resolveWaiters(({ sinceMs }) => nowMs - sinceMs >= RENEWAL_MS)
    for (const lease of this.#held) this.#sendSoon(lease)
  }

  close(): void {
    this.#isClosed = true
    this.#cancelRetry()
    this.#resolveWaiters(() => true)
  }

  #setInput(lease: HeldLease, value: Uint8Array | null): void {
    if (lease.state !== 'held') return
    // The fraction orders the changes that this process makes within one millisecond.
    this.#lastChangedAt = Math.max(this.#deps.nowMs(), this.#lastChangedAt + 2 ** -10)
    lease.input = value && { value, changedAt: this.#lastChangedAt }
    this.#sendSoon(lease)
  }

  #end(lease: HeldLease, state: 'released' | 'abandoned'): void {
    if (!this.#held.delete(lease)) return
    lease.state = state
    lease.endedMs = this.#deps.ports.clock.monotonicMs()
    this.#sendSoon(lease)
  }

  #sendSoon(lease: HeldLease): void {
    this.#unsent.add(lease)
    if (this.#isSending) return
    this.#isSending = true
    void Promise.resolve().then(() => this.#send())
  }

  #send(): void {
    if (this.#isClosed) return
    if (this.#unsent.size === 0) {
      this.#isSending = false
      return this.#resolveWaiters(() => true)
    }
    const { request, sent } = this.#takeRequest()
    const coversAll = this.#unsent.size === 0
    this.#requestsSent++
    this.#deps.router.send(request, (reply) => this.#onReply(reply, sent, coversAll))
  }

  /**
   * Builds the next request from the unsent leases. A lease is *lapsed* if it is abandoned or its client is silent.
   * That is decided only now, so a process that resumes after a pause renews no dead socket.
   */
  #takeRequest(): { request: LeasesRequest; sent: Set<HeldLease> } {
    const sent = new Set<HeldLease>()
    const renewed: RenewedLease[] = []
    const lapsed: number[] = []
    const released: number[] = []
    let bytes = 0
    for (const lease of this.#unsent) {
      if (bytes > this.#deps.ports.limits.messageBytesTarget) break
      const { id, holder, input, state } = lease
      const entry = { id, caller: holder.caller, input }
      if (state === 'released') released.push(id)
      else if (state === 'held' && holder.isResponsive()) renewed.push(entry)
      else lapsed.push(id)
      bytes += leaseBytes(entry)
      sent.add(lease)
      this.#unsent.delete(lease)
    }
    const { server, nextNumber } = this.#deps
    return {
      request: { op: 'leases', ...this.#address, server, sequence: nextNumber(), renewed, lapsed, released },
      sent,
    }
  }

  #onReply(reply: HostReply, sent: ReadonlySet<HeldLease>, coversAll: boolean): void {
    const { clock, random } = this.#deps.ports
    if (this.#isClosed) return
    if (reply.type === 'failure' && errorCatalogue[reply.code].retry === 'sdk') {
      for (const lease of sent) this.#unsent.add(lease)
      this.#cancelRetry = clock.setTimer(backoffMs(random, this.#failures, BACKOFF), () => this.#send())
      this.#failures++
      return
    }
    this.#failures = 0
    if (reply.type === 'failure') this.#refuse(sent, new HoldfastError(reply.code, reply.message))
    // The owner lacks this server's other leases, for example because the entity has just moved to it.
    if (reply.type === 'allLeasesNeeded') for (const lease of this.#held) if (!sent.has(lease)) this.#unsent.add(lease)
    if (coversAll) this.#resolveWaiters(({ after }) => after < this.#requestsSent)
    void Promise.resolve().then(() => this.#send())
  }

  #refuse(leases: Iterable<HeldLease>, error: HoldfastError): void {
    for (const lease of leases) {
      if (!this.#held.delete(lease)) continue
      lease.state = 'abandoned'
      lease.holder.onRefused(error)
    }
  }

  #resolveWaiters(isReady: (waiter: { readonly after: number; readonly sinceMs: number }) => boolean): void {
    if (this.#waiters.length === 0) return
    for (const waiter of this.#waiters) if (isReady(waiter)) waiter.resolve()
    this.#waiters = this.#waiters.filter((waiter) => !isReady(waiter))
  }
}
