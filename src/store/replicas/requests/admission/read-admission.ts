import { AdmissionQueue, nextSizeEstimate, shedTime } from '../../../../common/base/admission-queue.js'
import { FairPool } from '../../../../common/base/fair-pool.js'
import type { Limits } from '../../../../common/base/limits.js'
import { resultBytes } from '../../../../common/protocol/operations.js'
import { clientOf, type Reply, type ReplySink } from '../../../../common/protocol/requests.js'
import type { StoreOutbox } from '../../base/outbox.js'
import { errorReply, overloaded } from '../../base/replies.js'
import type { PendingRead } from '../../replica/read-index-queue.js'
import type { Replica } from '../../replica/replica.js'

const SHED = overloaded('the read waited too long behind other reads of this client')

interface ReadAdmissionDeps {
  readonly limits: Limits
  readonly outbox: StoreOutbox
  monotonicMs(): number
  /** Executes the read. Must lead to exactly one call of `reply` or `release`. */
  execute(replica: Replica, read: PendingRead): void
}

interface ServableRead {
  readonly replica: Replica
  readonly read: PendingRead
}

/** The reads of one client stream. */
interface StreamReads {
  /** The disk slots of each read in progress, by request id. */
  readonly slots: Map<number, number>
  expectedResultBytes: number
  /** The size of the results in the outbox. Valid only while `flush` is the outbox's current one. */
  outboxBytes: number
  flush: number
}

/**
 * Admits reads before they are executed (decision 0059). A read starts when its client is within its share of the
 * disk, and its connection can take the result. Waiting is safe, because a read that may be served now may also be
 * served from any later state.
 */
export class ReadAdmission {
  readonly queue: AdmissionQueue<ServableRead>
  readonly #deps: ReadAdmissionDeps
  readonly #diskSlots: FairPool
  readonly #streams = new WeakMap<ReplySink, StreamReads>()
  /** The read that is being started, until it is answered. A read from memory so never takes disk slots. */
  #starting: PendingRead | null = null

  constructor(deps: ReadAdmissionDeps) {
    this.#deps = deps
    this.#diskSlots = new FairPool(deps.limits.coldReadsInFlightMax)
    this.queue = new AdmissionQueue({
      monotonicMs: deps.monotonicMs,
      clientOf: ({ read }) => clientOf(read.sink),
      // A cancelled read no longer counts as an open request, so it must not stay.
      shedAtMs: ({ read: { request, sink, expiresAt } }) =>
        sink.isAwaited(request.id) ? shedTime({ expiresAt, timeoutMs: request.timeoutMs }) : 0,
      mayStart: ({ read }) => this.#mayStart(read.sink),
      start: (servable) => this.#start(servable),
      shed: ({ read }) => deps.outbox.reply(read.sink, errorReply(read.request.id, SHED)),
    })
  }

  /** Sends the reply to an admitted read, and releases its slots. */
  reply(sink: ReplySink, reply: Reply): void {
    const stream = this.#streamOf(sink)
    this.release(sink, reply.id)
    const observed = resultBytes(reply)
    if (observed > 0) stream.expectedResultBytes = nextSizeEstimate({ estimate: stream.expectedResultBytes, observed })
    stream.outboxBytes += observed
    this.#deps.outbox.reply(sink, reply)
  }

  /** Releases the slots of an admitted read. One that waits for a lock is admitted again afterwards. */
  release(sink: ReplySink, id: number): void {
    if (this.#starting?.sink === sink && this.#starting.request.id === id) this.#starting = null
    else {
      const { slots } = this.#streamOf(sink)
      this.#diskSlots.remove(clientOf(sink), slots.get(id) ?? 0)
      slots.delete(id)
    }
  }

  #mayStart(sink: ReplySink): boolean {
    const { slots, expectedResultBytes, outboxBytes } = this.#streamOf(sink)
    const { replyCapacity = Number.POSITIVE_INFINITY } = sink
    return outboxBytes + slots.size * expectedResultBytes < replyCapacity && this.#diskSlots.mayStart(clientOf(sink))
  }

  #start({ replica, read }: ServableRead): void {
    const { request, sink } = read
    if (!sink.isAwaited(request.id)) return
    this.#starting = read
    this.#deps.execute(replica, read)
    if (this.#starting === null) return
    this.#starting = null
    // A large get reads its keys a batch at a time.
    const slots = Math.min(request.kind === 'get' ? request.keys.length : 1, Math.ceil(this.#diskSlots.capacity / 2))
    this.#streamOf(sink).slots.set(request.id, slots)
    this.#diskSlots.add(clientOf(sink), slots)
  }

  #streamOf(sink: ReplySink): StreamReads {
    const flush = this.#deps.outbox.replyFlushes
    let stream = this.#streams.get(sink)
    if (stream === undefined) {
      stream = { slots: new Map(), expectedResultBytes: this.#deps.limits.valueBytesMax, outboxBytes: 0, flush }
      this.#streams.set(sink, stream)
    } else if (stream.flush !== flush) {
      stream.flush = flush
      stream.outboxBytes = 0
    }
    return stream
  }
}
