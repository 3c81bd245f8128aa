import type { Version } from '../../../common/base/ids.js'
import type { GetRequest, ReplySink, ScanRequest, WriteRequest } from '../../../common/protocol/requests.js'
import { comparePriorities, type Priority } from '../../../common/protocol/transactions.js'
import type { Footprint } from '../../kv/transactions/footprint.js'
import { FootprintIndex } from '../../kv/transactions/footprint-index.js'
import type { Lock } from '../../kv/transactions/table.js'
import type { Replica } from '../replica.js'
import { RESERVATION_MS, Reservations } from './reservations.js'
import type { Resolver } from './resolver.js'

/** A lock of this age may be stuck. Those who wait for it no longer hold back requests for other keys. */
const STUCK_MS = 1_000

/** A request that may have to wait. */
export interface Waiter {
  /** A 'write' is confined to this range, unlike a 'prepare' or 'commit'. A 'reserve' is a read before its reservation. */
  readonly kind: 'read' | 'reserve' | 'write' | 'prepare' | 'commit'
  readonly request: GetRequest | ScanRequest | WriteRequest
  readonly sink: ReplySink
  readonly footprint: Footprint
  readonly priority: Priority | null
  /** The version of a read, if it is already fixed. Only older locks block such a read. */
  readonly at: Version | null
  readonly bytes: number
  /** These two are on the monotonic clock. */
  readonly sinceMs: number
  readonly shedAtMs: number
  resume(): void
}

/** What a request waits for. */
type Blocker =
  | { readonly kind: 'lock'; readonly lock: Lock }
  /** A prepare that is proposed, but not applied yet. */
  | { readonly kind: 'proposed'; readonly request: WriteRequest }
  /** An earlier request, and the lock that it waits for in the end. */
  | { readonly kind: 'waiter'; readonly waiter: Waiter; readonly lock: Lock | null }
  | { readonly kind: 'reservation' }
  /** The proposals that were offered before the read got its reservation. */
  | { readonly kind: 'earlierWrites'; readonly offered: number }

const RESERVATION: Blocker = { kind: 'reservation' }

interface LockQueueDeps {
  readonly resolver: Pick<Resolver, 'ageMs' | 'wound'>
  shed(waiter: Waiter, lock: Lock | null): void
}

/**
 * The requests that wait for locks or reservations at one replica (decision 0068). Conflicting writes are served first
 * in, first out, so that shared locks cannot starve a writer.
 *
 * Deadlocks are prevented by wound-wait: a transaction that may hold locks elsewhere pushes any younger one that it
 * waits for, directly or behind other requests. All lasting waits then lead to older transactions, and form no cycle.
 */
export class LockQueue {
  readonly reservations = new Reservations()
  /** The prepares that are about to become locks. A conflicting write would only be rejected after its replication. */
  readonly proposed = new FootprintIndex<WriteRequest>()
  readonly #replica: Replica
  readonly #deps: LockQueueDeps
  /** In order of arrival. Remembering the blockers saves searching again while they last. */
  readonly #waiters = new Map<Waiter, Blocker>()
  readonly #index = new FootprintIndex<Waiter>()
  #bytes = 0

  constructor(replica: Replica, deps: LockQueueDeps) {
    this.#replica = replica
    this.#deps = deps
  }

  get length(): number {
    return this.#waiters.size
  }

  get bytes(): number {
    return this.#bytes
  }

  get isIdle(): boolean {
    return this.#waiters.size === 0 && this.proposed.size === 0 && this.reservations.isEmpty
  }

  /** Queues the request if it is blocked. Reservations are granted only by `advance`, which knows all candidates. */
  maybeAdd(waiter: Waiter): boolean {
    const blocker = waiter.kind === 'reserve' ? RESERVATION : this.#findBlocker(waiter, waiter.sinceMs)
    if (blocker === null) return false
    this.#waiters.set(waiter, blocker)
    this.#index.add(waiter, waiter.footprint)
    this.#bytes += waiter.bytes
    return true
  }

  /** Resumes the requests that are no longer blocked, and sheds those that have waited too long. */
  advance(nowMs: number): void {
    this.reservations.expire(nowMs)
    // Writes go before the next reservation. Reservations go by age, since an older one would override a younger one.
    const all = [...this.#waiters.keys()]
    const reserving = all
      .filter(({ kind }) => kind === 'reserve')
      .sort((a, b) => comparePriorities(a.priority!, b.priority!))
    for (const waiter of [...all.filter(({ kind }) => kind !== 'reserve'), ...reserving]) {
      const blocker = this.#isAnswerKnown(waiter) ? null : this.#currentBlocker(waiter, nowMs)
      if (blocker === null) {
        this.#remove(waiter)
        waiter.resume()
      } else if (nowMs >= waiter.shedAtMs || !waiter.sink.isAwaited(waiter.request.id)) this.shed(waiter)
      else {
        this.#waiters.set(waiter, blocker)
        const lock = lockOf(blocker)
        if (lock !== null && mayWound(waiter, lock)) this.#deps.resolver.wound(lock)
      }
    }
  }

  shed(waiter: Waiter): void {
    this.#deps.shed(waiter, lockOf(this.#waiters.get(waiter)!))
    this.#remove(waiter)
  }

  takeAll(): readonly Waiter[] {
    const all = [...this.#waiters.keys()]
    for (const waiter of all) this.#remove(waiter)
    return all
  }

  #remove(waiter: Waiter): void {
    this.#waiters.delete(waiter)
    this.#index.delete(waiter)
    this.#bytes -= waiter.bytes
  }

  /** Whether the request will be redirected, or is a retry. The retry of a prepare would wait for its own locks. */
  #isAnswerKnown({ kind, request }: Waiter): boolean {
    const { hasState, isLeader, descriptor, machine } = this.#replica
    if (!hasState || descriptor.generation !== request.generation || (kind !== 'read' && !isLeader)) return true
    return request.kind === 'write' && request.origin !== null && machine.sessions.lookup(request.origin) !== null
  }

  #currentBlocker(waiter: Waiter, nowMs: number): Blocker | null {
    const last = this.#waiters.get(waiter)!
    if (waiter.kind === 'reserve') return this.#tryReserve(waiter, last, nowMs)
    if (last.kind === 'lock' && this.#replica.machine.transactions.has(last.lock.version)) return last
    if (last.kind === 'proposed' && this.proposed.has(last.request)) return last
    return (last.kind === 'waiter' ? this.#behind(last.waiter) : null) ?? this.#findBlocker(waiter, nowMs)
  }

  #tryReserve({ footprint, priority }: Waiter, last: Blocker, nowMs: number): Blocker | null {
    const { offered, count } = this.#replica.proposals
    if (last.kind === 'earlierWrites') return offered - count < last.offered ? last : null
    if (this.reservations.blocks(footprint.reads, priority)) return RESERVATION
    this.reservations.add(priority!, footprint.reads, nowMs)
    return count === 0 ? null : { kind: 'earlierWrites', offered }
  }

  #findBlocker(waiter: Waiter, nowMs: number): Blocker | null {
    const { footprint, at } = waiter
    const lock = this.#replica.machine.transactions.findConflict(footprint)
    if (lock !== undefined && (at === null || lock.version < at)) return { kind: 'lock', lock }
    if (waiter.kind === 'read') return null
    const request = this.proposed.findConflict(footprint)
    if (request !== undefined) return { kind: 'proposed', request }
    const isPatient = nowMs < Math.min(waiter.sinceMs + RESERVATION_MS, waiter.shedAtMs)
    const reservation = isPatient && this.reservations.blocks(footprint.writes, waiter.priority) ? RESERVATION : null
    // Otherwise all writers of a reserved key would be compared with each other in every iteration.
    if (this.#waiters.get(waiter) === reservation) return reservation
    const matches = (other: Waiter) => mayDelay(waiter, other) && this.#behind(other) !== null
    const earlier = this.#index.findConflict(footprint, { before: waiter, matches })
    return earlier === undefined ? reservation : this.#behind(earlier)
  }

  /** Returns null if the waiter holds nobody back. One that waits for a reservation must let its owner pass. */
  #behind(waiter: Waiter): Blocker | null {
    const blocker = this.#waiters.get(waiter)
    if (blocker === undefined || blocker.kind === 'reservation' || blocker.kind === 'earlierWrites') return null
    const lock = lockOf(blocker)
    return lock !== null && this.#deps.resolver.ageMs(lock) > STUCK_MS ? null : { kind: 'waiter', waiter, lock }
  }
}

/** Only a new lock can delay a read further, and only if the read has no version yet. */
function mayDelay({ kind }: Waiter, earlier: Waiter): boolean {
  return earlier.kind !== 'read' || (kind === 'prepare' && earlier.at === null)
}

function lockOf(blocker: Blocker): Lock | null {
  return 'lock' in blocker ? blocker.lock : null
}

/** A write within one range holds no locks, so it can wait for anyone. An attempt may also wound its predecessor. */
function mayWound({ kind, priority }: Waiter, lock: Lock): boolean {
  if (kind === 'write' || priority === null) return false
  return (comparePriorities(priority, lock.priority) || lock.priority.attempt - priority.attempt) < 0
}
