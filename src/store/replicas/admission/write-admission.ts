import { AdmissionQueue, shedTime } from '../../../common/base/admission-queue.js'
import { FairPool } from '../../../common/base/fair-pool.js'
import type { Limits } from '../../../common/base/limits.js'
import { clientOf, type ReplySink, type WriteRequest } from '../../../common/protocol/requests.js'
import type { StateStore } from '../../storage/types.js'
import type { StoreOutbox } from '../outbox.js'
import type { Replica } from '../replica.js'
import { errorReply, overloaded } from '../replies.js'

/** The fixed cost of a write, expressed in bytes. */
const WRITE_OVERHEAD_BYTES = 1_024
const BUFFER_FULL = overloaded('the write buffer is full because the disk cannot keep up with the writes')
const SHED = overloaded('the write waited too long behind other writes of this client')

export interface PendingWrite {
  readonly replica: Replica
  readonly request: WriteRequest
  readonly sink: ReplySink
  readonly bytes: number
  /** In milliseconds of the monotonic clock. */
  readonly expiresAt: number
}

interface WriteAdmissionDeps {
  readonly limits: Limits
  readonly outbox: StoreOutbox
  readonly state: Pick<StateStore, 'writeBufferBytes'>
  monotonicMs(): number
  /** Proposes the write. Must lead to exactly one call of `release`. */
  execute(write: PendingWrite): void
}

/**
 * Admits writes before they are proposed (decision 0059). A Raft log can neither reorder nor drop what it holds, so a
 * backlog is kept here instead, where it delays only the client that caused it.
 */
export class WriteAdmission {
  readonly queue: AdmissionQueue<PendingWrite>
  readonly #deps: WriteAdmissionDeps
  readonly #inProgress: FairPool

  constructor(deps: WriteAdmissionDeps) {
    this.#deps = deps
    this.#inProgress = new FairPool(deps.limits.nodeWriteBytesTarget)
    this.queue = new AdmissionQueue({
      monotonicMs: deps.monotonicMs,
      clientOf: ({ sink }) => clientOf(sink),
      // The write of a closed connection no longer counts as an open request, so it must not stay.
      shedAtMs: ({ request, sink, expiresAt }) =>
        sink.isAwaited(request.id) ? shedTime({ expiresAt, timeoutMs: request.timeoutMs }) : 0,
      mayStart: (write) => this.#mayStart(write),
      start: (write) => {
        this.#inProgress.add(clientOf(write.sink), write.bytes + WRITE_OVERHEAD_BYTES)
        deps.execute(write)
      },
      shed: ({ request, sink }) =>
        deps.outbox.reply(sink, errorReply(request.id, this.#isBufferFull ? BUFFER_FULL : SHED)),
    })
  }

  release({ sink, bytes }: PendingWrite): void {
    this.#inProgress.remove(clientOf(sink), bytes + WRITE_OVERHEAD_BYTES)
  }

  get #isBufferFull(): boolean {
    return this.#deps.limits.exceeds('writeBufferBytesMax', this.#deps.state.writeBufferBytes)
  }

  #mayStart({ replica, sink }: PendingWrite): boolean {
    // The write will only be redirected.
    if (!replica.isLeader) return true
    if (this.#isBufferFull) return false
    if (this.#inProgress.mayStart(clientOf(sink))) return true
    this.#deps.limits.hit('nodeWriteBytesTarget')
    return false
  }
}
