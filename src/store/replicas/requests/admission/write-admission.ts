import { AdmissionQueue, shedTime } from '../../../../common/base/admission-queue.js'
import { FairPool } from '../../../../common/base/fair-pool.js'
import type { Limits } from '../../../../common/base/limits.js'
import { chargedBytes } from '../../../../common/protocol/batch-size.js'
import { clientOf, type ReplySink, type WriteRequest } from '../../../../common/protocol/requests.js'
import { countOperations } from '../../../../common/protocol/write.js'
import type { StateStore } from '../../../storage/types.js'
import type { StoreOutbox } from '../../base/outbox.js'
import { errorReply, overloaded } from '../../base/replies.js'
import type { Replica } from '../../replica/replica.js'

/** The fixed cost of a write, expressed in bytes. */
const WRITE_OVERHEAD_BYTES = 1_024
const SCANNED_ROW_BYTES = 256
const BUFFER_FULL = overloaded('the write buffer is full because the disk cannot keep up with the writes')
const SHED = overloaded('the write waited too long behind other writes of this client')

export interface PendingWrite {
  readonly replica: Replica
  readonly request: WriteRequest
  readonly sink: ReplySink
  readonly bytes: number
  /** In milliseconds of the monotonic clock. */
  readonly expiresAt: number
  /** Whether the write counts towards its client's share. Owned by `WriteAdmission`. */
  isCharged: boolean
}

interface WriteAdmissionDeps {
  readonly limits: Limits
  readonly outbox: StoreOutbox
  readonly state: Pick<StateStore, 'writeBufferBytes'>
  monotonicMs(): number
  /** Proposes the write. Must lead to a call of `release`. */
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
      start: (write) => this.#start(write),
      shed: ({ request, sink }) =>
        deps.outbox.reply(sink, errorReply(request.id, this.#isBufferFull ? BUFFER_FULL : SHED)),
    })
  }

  /** Call this when the write has ended or waits for a lock. Later calls do nothing. */
  release(write: PendingWrite): void {
    if (write.isCharged) this.#inProgress.remove(clientOf(write.sink), costBytes(write, this.#deps.limits))
    write.isCharged = false
  }

  #start(write: PendingWrite): void {
    write.isCharged = true
    this.#inProgress.add(clientOf(write.sink), costBytes(write, this.#deps.limits))
    this.#deps.execute(write)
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

function costBytes({ request, bytes }: PendingWrite, limits: Limits): number {
  return (
    chargedBytes({ count: countOperations(request), bytes }, limits) + WRITE_OVERHEAD_BYTES + scanCostBytes(request)
  )
}

/** The cost of validating a write's scans, expressed in bytes. They are small to send, but stall the whole range. */
export function scanCostBytes({ conditions }: WriteRequest): number {
  let bytes = 0
  for (const each of conditions)
    if (each.kind === 'span') bytes += WRITE_OVERHEAD_BYTES + each.count * SCANNED_ROW_BYTES
  return bytes
}
