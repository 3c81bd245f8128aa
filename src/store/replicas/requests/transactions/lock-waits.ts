import { shedTime } from '../../../../common/base/admission-queue.js'
import { formatKey } from '../../../../common/base/format-key.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Metrics } from '../../../../common/base/ports.js'
import { keySpan, mergeSpans } from '../../../../common/base/span.js'
import type { WriteRequest } from '../../../../common/protocol/requests.js'
import type { Priority } from '../../../../common/protocol/transactions.js'
import { isForAnyReplica } from '../../../../common/protocol/weak-read.js'
import { isCommit } from '../../../../common/protocol/write.js'
import { anyOverlap, type Footprint, footprintOf } from '../../../kv/transactions/footprint.js'
import type { Lock } from '../../../kv/transactions/table.js'
import type { StoreOutbox } from '../../base/outbox.js'
import type { QueueUsage } from '../../base/queue-usage.js'
import { errorReply, overloaded } from '../../base/replies.js'
import type { PendingRead } from '../../replica/read-index-queue.js'
import type { Replica } from '../../replica/replica.js'
import { type PendingWrite, scanCostBytes } from '../admission/write-admission.js'
import { LockQueue, type Waiter } from './lock-queue.js'
import type { Resolver } from './resolver.js'

/** What a request counts for besides its size. It bounds the length of a queue, which every iteration goes through. */
const WAITER_OVERHEAD_BYTES = 4 * 1024

interface LockWaitsDeps {
  readonly limits: Limits
  readonly outbox: Pick<StoreOutbox, 'reply'>
  readonly metrics: Pick<Metrics, 'count'>
  readonly resolver: Pick<Resolver, 'ageMs' | 'wound' | 'homeOf'>
  monotonicMs(): number
  markActive(replica: Replica): void
}

/**
 * Makes a node's requests wait for transactions, with a `LockQueue` for each range that needs one. A request that waits
 * is later either resumed, or rejected from here.
 *
 * For reads this is what keeps transactions atomic. For writes it is only scheduling, since apply checks locks again.
 */
export class LockWaits {
  readonly #deps: LockWaitsDeps
  readonly #queues = new Map<Replica, LockQueue>()

  constructor(deps: LockWaitsDeps) {
    this.#deps = deps
  }

  get isWaiting(): boolean {
    return this.#queues.size > 0
  }

  get waiting(): number {
    return [...this.#queues.values()].reduce((sum, { length }) => sum + length, 0)
  }

  get usage(): QueueUsage {
    const length = [...this.#queues.values()].reduce((max, { bytes }) => Math.max(max, bytes), 0)
    return { name: 'bytes waiting for the locks of a range', length, bound: this.#deps.limits.lockWaitBytesMax }
  }

  /**
   * Returns true if the read must wait for a write lock, whose transaction may already have committed.
   *
   * A follower or stale read keeps the version that it has now, so that later locks cannot delay it. A linearizable read
   * cannot, because an acknowledged commit may have a higher version.
   */
  maybeDelayRead(replica: Replica, read: PendingRead, resume: (read: PendingRead) => void): boolean {
    if (replica.machine.transactions.locks.size === 0) return false
    const { request } = read
    const at = request.at ?? read.at ?? (isForAnyReplica(request.weak) ? replica.clock : null)
    const priority = reservationOf(read)
    return this.#maybeWait(replica, read, { kind: 'read', priority, at, resume: () => resume({ ...read, at }) })
  }

  /** Returns true if the read asks for a reservation. It is resumed once it has one, and earlier writes are applied. */
  maybeReserve(replica: Replica, read: PendingRead, resume: () => void): boolean {
    const priority = reservationOf(read)
    return priority !== null && this.#maybeWait(replica, read, { kind: 'reserve', priority, at: null, resume })
  }

  /** Returns true if the write must wait before it is proposed. */
  maybeDelayWrite(write: PendingWrite, resume: (write: PendingWrite) => void): boolean {
    const { replica, request } = write
    if (replica.machine.transactions.locks.size === 0 && !this.#queues.has(replica)) return false
    const { transaction } = request
    const kind = transaction?.prepare ? 'prepare' : isCommit(request) ? 'commit' : 'write'
    const priority = transaction?.priority ?? null
    return this.#maybeWait(replica, write, { kind, priority, at: null, resume: () => resume(write) })
  }

  onProposed(replica: Replica, request: WriteRequest): void {
    const { transaction } = request
    if (transaction === undefined) return
    this.release(replica, transaction.priority)
    if (transaction.prepare !== null) this.#queueOf(replica).onProposed(request)
  }

  onSettled(replica: Replica, request: WriteRequest): void {
    if (request.transaction !== undefined) this.#queues.get(replica)?.onSettled(request)
  }

  release(replica: Replica, priority: Priority): void {
    this.#queues.get(replica)?.reservations.release(priority)
  }

  renew(replica: Replica, priority: Priority, forMs: number): void {
    this.#queues.get(replica)?.reservations.renew(priority, { nowMs: this.#deps.monotonicMs(), forMs })
  }

  afterApply(replica: Replica): void {
    const queue = this.#queues.size > 0 ? this.#queues.get(replica) : undefined
    queue?.advance(this.#deps.monotonicMs())
    if (queue?.isIdle) this.#queues.delete(replica)
  }

  tick(): void {
    for (const replica of this.#queues.keys()) this.afterApply(replica)
  }

  /** Removes and returns the requests that wait at a replica. */
  takeAll(replica: Replica): readonly Pick<Waiter, 'request' | 'sink'>[] {
    return this.#queues.get(replica)?.takeAll() ?? []
  }

  #maybeWait(
    replica: Replica,
    { request, sink, bytes, expiresAt }: PendingRead | PendingWrite,
    { kind, priority, at, resume }: Pick<Waiter, 'kind' | 'priority' | 'at' | 'resume'>,
  ): boolean {
    const { metrics, monotonicMs, markActive } = this.#deps
    const queue = this.#queueOf(replica)
    const waiter = {
      kind,
      priority,
      at,
      resume,
      request,
      sink,
      footprint: footprintOfRequest(request),
      // A write is not admitted again after waiting, so its scans must be bounded here.
      bytes: bytes + WAITER_OVERHEAD_BYTES + (request.kind === 'write' ? scanCostBytes(request) : 0),
      sinceMs: monotonicMs(),
      shedAtMs: shedTime({ expiresAt, timeoutMs: request.timeoutMs }),
    }
    if (!queue.maybeAdd(waiter)) return false
    if (kind !== 'reserve') metrics.count('lock_waits_total', 1)
    markActive(replica)
    return true
  }

  #queueOf(replica: Replica): LockQueue {
    const { limits, resolver } = this.#deps
    const create = () => new LockQueue(replica, { limits, resolver, shed: (waiter, lock) => this.#shed(waiter, lock) })
    return this.#queues.getOrInsertComputed(replica, create)
  }

  /** The error names only a key of the request, because the caller may have no right to see the transaction's. */
  #shed({ request, sink, footprint }: Waiter, lock: Lock | null): void {
    const spans = [...footprint.writes, ...footprint.reads]
    const { start } = spans.find((span) => anyOverlap([span], lock?.writes ?? [])) ?? spans[0]!
    const home = lock && this.#deps.resolver.homeOf(lock)
    const holder = home === null ? 'other transactions' : `a transaction that range ${home} has to decide`
    const error = overloaded(`the request for ${formatKey(start)} is blocked by ${holder}`)
    this.#deps.outbox.reply(sink, errorReply(request.id, error))
  }
}

function reservationOf({ request }: PendingRead): Priority | null {
  return isForAnyReplica(request.weak) ? null : (request.transaction?.reserve ?? null)
}

function footprintOfRequest(request: Waiter['request']): Footprint {
  if (request.kind === 'write') return footprintOf(request)
  if (request.kind === 'get') return { writes: [], reads: mergeSpans(request.keys.map(keySpan)) }
  return { writes: [], reads: [{ start: request.start, end: request.end }] }
}
