import type { Span } from '../../../../common/base/descriptor.js'
import { FairPool } from '../../../../common/base/fair-pool.js'
import type { Version } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { RESERVATION_MS, RESERVATION_MS_MAX } from '../../../../common/protocol/release.js'
import {
  clientOf,
  type GetRequest,
  type ReplySink,
  type ScanRequest,
  type WriteRequest,
} from '../../../../common/protocol/requests.js'
import { comparePriorities, type Priority } from '../../../../common/protocol/transactions.js'
import { ttlOf } from '../../../../common/protocol/writes.js'
import { type Footprint, footprintOf } from '../../../kv/transactions/footprint.js'
import { FootprintIndex } from '../../../kv/transactions/footprint-index.js'
import { estimateLockBytes, type Lock } from '../../../kv/transactions/table.js'
import type { Replica } from '../../replica/replica.js'
import { Reservations } from './reservations.js'
import type { Resolver } from './resolver.js'

/** A lock of this age may be stuck. Those who wait for it no longer hold back requests for other keys. */
const STUCK_MS = 1_000

/** A write that has waited this long goes ahead of new reservations, which could otherwise overlap without end. */
const STARVING_MS = 1_000

/** A write that may renew a TTL waits for reservations for at most this part of that TTL. */
const TTL_WAIT_FRACTION = 1 / 4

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
  /** The range has no room for another prepared transaction. */
  | { readonly kind: 'fullTable' }
  /** The proposals that were offered before the read got its reservation. */
  | { readonly kind: 'earlierWrites'; readonly offered: number }

const RESERVATION: Blocker = { kind: 'reservation' }
const FULL_TABLE: Blocker = { kind: 'fullTable' }
const TURNS = { read: 0, write: 0, commit: 0, prepare: 1, reserve: 2 } as const

interface LockQueueDeps {
  readonly limits: Limits
  readonly resolver: Pick<Resolver, 'ageMs' | 'wound'>
  shed(waiter: Waiter, lock: Lock | null): void
}

/**
 * The requests that wait for locks or reservations at one replica (decision 0067). A prepare stays behind the
 * requests that it conflicts with, so that new locks cannot starve them.
 *
 * Deadlocks are prevented by wound-wait: a transaction that may hold locks elsewhere pushes any younger one that it
 * waits for, directly or behind other requests. All lasting waits then lead to older transactions, and form no cycle.
 *
 * Prepares also wait for room in the transaction table. All ranges give it to the oldest first. Otherwise, in a burst,
 * each would fill up with transactions that lack room in another.
 */
export class LockQueue {
  readonly reservations = new Reservations()
  /** The prepares that are about to become locks. A conflicting write would only be rejected after its replication. */
  readonly #proposed = new FootprintIndex<WriteRequest>()
  readonly #replica: Replica
  readonly #deps: LockQueueDeps
  /** In order of arrival. Remembering the blockers saves searching again while they last. */
  readonly #waiters = new Map<Waiter, Blocker>()
  readonly #index = new FootprintIndex<Waiter>()
  readonly #bytes: FairPool
  #proposedBytes = 0
  /** Whether a prepare has found no room since the last `advance` began. Smaller ones must not overtake it. */
  #isTableFull = false

  constructor(replica: Replica, deps: LockQueueDeps) {
    this.#replica = replica
    this.#deps = deps
    this.#bytes = new FairPool(deps.limits.lockWaitBytesMax)
  }

  get length(): number {
    return this.#waiters.size
  }

  get bytes(): number {
    return this.#bytes.used
  }

  get isIdle(): boolean {
    return this.#waiters.size === 0 && this.#proposed.size === 0 && this.reservations.isEmpty
  }

  onProposed(prepare: WriteRequest): void {
    if (!this.#proposed.has(prepare)) this.#proposedBytes += estimateLockBytes(prepare)
    this.#proposed.add(prepare, footprintOf(prepare))
  }

  onSettled(request: WriteRequest): void {
    if (this.#proposed.has(request)) this.#proposedBytes -= estimateLockBytes(request)
    this.#proposed.delete(request)
  }

  /** Queues the request if it is blocked. Reservations are granted only by `advance`, which knows all candidates. */
  maybeAdd(waiter: Waiter): boolean {
    const blocker = waiter.kind === 'reserve' ? RESERVATION : this.#findBlocker(waiter, waiter.sinceMs)
    if (blocker === null) return false
    this.#waiters.set(waiter, blocker)
    this.#index.add(waiter, waiter.footprint)
    this.#bytes.add(clientOf(waiter.sink), waiter.bytes)
    while (this.#deps.limits.exceeds('lockWaitBytesMax', this.bytes)) this.#shed(this.#chooseVictim() ?? waiter)
    return true
  }

  /** Resumes the requests that are no longer blocked, and sheds those that have waited too long. */
  advance(nowMs: number): void {
    this.reservations.expire(nowMs)
    this.#isTableFull = false
    for (const waiter of [...this.#waiters.keys()].sort(compareTurns)) {
      // A resumed read may have queued again, and displaced this one.
      if (!this.#waiters.has(waiter)) continue
      const blocker = this.#isAnswerKnown(waiter) ? null : this.#currentBlocker(waiter, nowMs)
      if (blocker === null) {
        this.#remove(waiter)
        waiter.resume()
      } else if (nowMs >= waiter.shedAtMs || !waiter.sink.isAwaited(waiter.request.id)) this.#shed(waiter)
      else {
        this.#waiters.set(waiter, blocker)
        const lock = lockOf(blocker)
        if (lock !== null && mayWound(waiter, lock)) this.#deps.resolver.wound(lock)
      }
    }
  }

  /**
   * Picks the request that a full queue rejects, from the clients that exceed their equal share. It is their youngest
   * prepare, because other ranges serve the older ones first, or else their latest request.
   */
  #chooseVictim(): Waiter | undefined {
    let victim: Waiter | undefined
    for (const each of this.#waiters.keys()) {
      const isPreferred = victim?.kind !== 'prepare' || (each.kind === 'prepare' && compareTurns(victim, each) < 0)
      if (isPreferred && !this.#bytes.mayStart(clientOf(each.sink))) victim = each
    }
    return victim
  }

  #shed(waiter: Waiter): void {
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
    this.#bytes.remove(clientOf(waiter.sink), waiter.bytes)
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
    if (last === FULL_TABLE && this.#isTableFull) return last
    if (last.kind === 'lock' && this.#replica.machine.transactions.has(last.lock.version)) return last
    if (last.kind === 'proposed' && this.#proposed.has(last.request)) return last
    return (last.kind === 'waiter' ? this.#behind(last.waiter) : null) ?? this.#findBlocker(waiter, nowMs)
  }

  #tryReserve(waiter: Waiter, last: Blocker, nowMs: number): Blocker | null {
    const { footprint, priority, request } = waiter
    const { offered, count } = this.#replica.proposals
    if (last.kind === 'earlierWrites') return offered - count < last.offered ? last : null
    if (this.#isReserved(footprint.reads, waiter, nowMs)) return RESERVATION
    if (!this.reservations.has(priority!) && this.#hasStarvingWrite(footprint, nowMs)) return RESERVATION
    const mayWrite = request.kind === 'write' ? undefined : request.transaction?.mayWrite
    this.reservations.add(priority!, footprint.reads, { nowMs, mayWrite })
    return count === 0 ? null : { kind: 'earlierWrites', offered }
  }

  /** Only plain writes count. A transaction that keeps losing eventually is the oldest, which no reservation blocks. */
  #hasStarvingWrite(footprint: Footprint, nowMs: number): boolean {
    const matches = (other: Waiter) =>
      other.priority === null && this.#waiters.get(other) === RESERVATION && nowMs - other.sinceMs >= STARVING_MS
    return this.#index.findConflict(footprint, { matches }) !== undefined
  }

  /**
   * Losing a reservation only costs its transaction an attempt. So it yields to a renewal before the key expires, and it
   * delays others only briefly on keys that its user may not write.
   */
  #isReserved(spans: readonly Span[], waiter: Waiter, nowMs: number): boolean {
    const hasWaited = (ms: number) => nowMs >= Math.min(waiter.sinceMs + ms, waiter.shedAtMs)
    if (!this.reservations.blocks(spans, waiter.priority, { onlyWritable: hasWaited(RESERVATION_MS) })) return false
    const patienceMs = shortestRenewalMs(waiter) * TTL_WAIT_FRACTION
    return patienceMs > RESERVATION_MS_MAX || !hasWaited(patienceMs)
  }

  #findBlocker(waiter: Waiter, nowMs: number): Blocker | null {
    const { footprint, at } = waiter
    const lock = this.#replica.machine.transactions.findConflict(footprint)
    if (lock !== undefined && (at === null || lock.version < at)) return { kind: 'lock', lock }
    if (waiter.kind === 'read') return null
    const request = this.#proposed.findConflict(footprint)
    if (request !== undefined) return { kind: 'proposed', request }
    const reservation = this.#isReserved(footprint.writes, waiter, nowMs) ? RESERVATION : null
    // Otherwise all writers of a reserved key would be compared with each other in every iteration.
    if (this.#waiters.get(waiter) === reservation) return reservation
    const matches = (other: Waiter) => mustFollow(waiter, other) && this.#behind(other) !== null
    const earlier = this.#index.findConflict(footprint, { before: waiter, matches })
    return earlier === undefined ? (reservation ?? this.#checkRoom(waiter)) : this.#behind(earlier)
  }

  #checkRoom({ kind, request }: Waiter): Blocker | null {
    if (kind !== 'prepare' || request.kind !== 'write') return null
    const added = { count: this.#proposed.size + 1, bytes: this.#proposedBytes + estimateLockBytes(request) }
    this.#isTableFull ||= !this.#replica.machine.transactions.hasRoom('prepared', added, this.#deps.limits)
    return this.#isTableFull ? FULL_TABLE : null
  }

  /** Returns null if the waiter holds nobody back. One that waits for a reservation must let its owner pass. */
  #behind(waiter: Waiter): Blocker | null {
    const blocker = this.#waiters.get(waiter)
    if (blocker === undefined || blocker.kind === 'reservation' || blocker.kind === 'earlierWrites') return null
    const lock = lockOf(blocker)
    return lock !== null && this.#deps.resolver.ageMs(lock) > STUCK_MS ? null : { kind: 'waiter', waiter, lock }
  }
}

/**
 * Requests that take no locks go first, in order of arrival. Prepares and then reservations follow by age, because an
 * older transaction would abort or override a younger one that went before it.
 */
function compareTurns(a: Waiter, b: Waiter): number {
  const turn = TURNS[a.kind]
  return turn - TURNS[b.kind] || (turn === 0 ? 0 : comparePriorities(a.priority!, b.priority!))
}

/** Whether a request must stay behind an earlier one that it conflicts with. */
function mustFollow(waiter: Waiter, earlier: Waiter): boolean {
  // Only a new lock can delay others further. But a client's pipelined writes would be rejected out of order.
  if (waiter.kind !== 'prepare') return waiter.kind === 'write' && earlier.kind === 'write'
  return earlier.at === null && compareTurns(earlier, waiter) <= 0
}

/** The shortest TTL that a plain write renews, or infinity. A Date counts as 0, and an increment keeps the deadline of an existing key. */
function shortestRenewalMs({ request, priority }: Waiter): number {
  let shortestMs = Number.POSITIVE_INFINITY
  if (request.kind !== 'write' || priority !== null) return shortestMs
  for (const write of request.writes)
    if (write.kind === 'put' || write.kind === 'expire') shortestMs = Math.min(shortestMs, ttlOf(write) ?? shortestMs)
  return shortestMs
}

function lockOf(blocker: Blocker): Lock | null {
  return 'lock' in blocker ? blocker.lock : null
}

/** A write within one range holds no locks, so it can wait for anyone. An attempt may also wound its predecessor. */
function mayWound({ kind, priority }: Waiter, lock: Lock): boolean {
  if (kind === 'write' || priority === null) return false
  return (comparePriorities(priority, lock.priority) || lock.priority.attempt - priority.attempt) < 0
}
