import type { Span } from '../../common/base/descriptor.js'
import { type ErrorCode, errorCatalogue, type HoldfastError } from '../../common/base/errors.js'
import type { Key, RangeId } from '../../common/base/ids.js'
import type { Clock } from '../../common/base/ports.js'
import { contains } from '../../common/base/span.js'
import type { PushBody } from '../../common/protocol/push.js'
import type { Call } from './call.js'

/** The number of concurrent pushes to a range that answers. A range that has not answered gets one at a time. */
const PUSHES_PER_RANGE_MAX = 64
const RETRY_MS = 100
/** The pause after an error that is unlikely to pass soon, such as rejected credentials. */
const SLOW_RETRY_MS = 1_000
/** Nodes that refuse the push with one of these codes refuse the write as well. */
const REFUSALS: readonly ErrorCode[] = ['PERMISSION_DENIED', 'INVALID_ARGUMENT']

export interface WriteFencesDeps {
  readonly clock: Pick<Clock, 'setTimer'>
  /** Sends a push, and reports its error, or null once the range has acknowledged it. */
  push(body: PushBody, onEnd: (error: HoldfastError | null) => void): void
  /** Called once the range has either executed the write or recorded that it never will. */
  onFenced(write: Call): void
}

/** What is needed to fence a write of unknown outcome. */
export interface FenceRequest {
  readonly write: Call
  readonly push: PushBody
  /** The range that the write was last sent to. */
  readonly range: { readonly range: RangeId; readonly span: Span }
  /** The keys that the write may change. For the commit of a transaction, those of all its ranges. */
  readonly keys: readonly Key[]
}

export interface Fence extends FenceRequest {
  /** The reads and commits that wait for this fence. */
  readonly waiters: Set<Call>
}

/** The fences of one range. Each range has its own queue, so that an unavailable one delays no other. */
interface RangeQueue {
  readonly span: Span
  readonly unsent: Set<Fence>
  running: number
  isAnswering: boolean
}

/**
 * Ends the doubt about writes of unknown outcome (decision 0069).
 *
 * Such a write may still be on its way, for example in a stalled connection. This class pushes its id to the range of
 * its first key until that is acknowledged. The range has then either executed the write, or refuses it forever. The
 * reply also raises the client's `seen` above the write's version, so that follower reads and snapshots include it.
 */
export class WriteFences {
  readonly #deps: WriteFencesDeps
  readonly #byWrite = new Map<Call, Fence>()
  readonly #byKey = new Map<Key, Set<Fence>>()
  readonly #queues = new Map<RangeId, RangeQueue>()
  readonly #retryTimers = new Set<() => void>()
  #isClosed = false

  constructor(deps: WriteFencesDeps) {
    this.#deps = deps
  }

  /** The number of writes that a range may still execute. */
  get size(): number {
    return this.#byWrite.size
  }

  add(request: FenceRequest): void {
    const fence: Fence = { ...request, waiters: new Set() }
    this.#byWrite.set(fence.write, fence)
    for (const key of fence.keys) this.#byKey.getOrInsertComputed(key, () => new Set()).add(fence)
    const { range, span } = fence.range
    const queue = this.#queues.getOrInsert(range, { span, unsent: new Set(), running: 0, isAnswering: false })
    queue.unsent.add(fence)
    // The write is only now ending, and a push that fails at once must not re-enter the code that ends it.
    if (queue.running === 0) this.#sendAfter(0, range, queue)
  }

  /** Forgets a write that can no longer be executed, and returns the calls that have waited for that. */
  remove(write: Call): readonly Call[] {
    const fence = this.#byWrite.get(write)
    if (fence === undefined) return []
    this.#byWrite.delete(write)
    for (const key of fence.keys) {
      const fences = this.#byKey.get(key)!
      fences.delete(fence)
      if (fences.size === 0) this.#byKey.delete(key)
    }
    this.#queues.get(fence.range.range)!.unsent.delete(fence)
    return [...fence.waiters]
  }

  /** Returns the fence of a write to one of the keys that was called before `reader`, if there is one. */
  find(keys: Iterable<Key>, reader: Call): Fence | null {
    for (const key of keys) {
      for (const fence of this.#byKey.get(key) ?? []) if (fence.write.serial < reader.serial) return fence
    }
    return null
  }

  keysIn(span: Span): Key[] {
    return [...this.#byKey.keys()].filter((key) => contains(span, key))
  }

  /** Whether one of the keys lies in a range that still has writes to be fenced. */
  hasBacklogFor(keys: readonly Key[]): boolean {
    return [...this.#queues.values()].some(({ span }) => keys.some((key) => contains(span, key)))
  }

  close(): void {
    this.#isClosed = true
    for (const cancel of this.#retryTimers) cancel()
  }

  #send(range: RangeId, queue: RangeQueue): void {
    for (const fence of queue.unsent) {
      if (queue.running >= (queue.isAnswering ? PUSHES_PER_RANGE_MAX : 1)) break
      queue.unsent.delete(fence)
      queue.running++
      this.#deps.push(fence.push, (error) => this.#onPushEnded(fence, queue, error))
    }
    if (queue.running === 0) this.#queues.delete(range)
  }

  #onPushEnded(fence: Fence, queue: RangeQueue, error: HoldfastError | null): void {
    const { range } = fence.range
    queue.isAnswering = error === null || REFUSALS.includes(error.code)
    if (queue.isAnswering) this.#deps.onFenced(fence.write)
    else if (this.#byWrite.has(fence.write)) queue.unsent.add(fence)
    queue.running--
    if (queue.isAnswering) this.#send(range, queue)
    else this.#sendAfter(errorCatalogue[error!.code].retry === 'never' ? SLOW_RETRY_MS : RETRY_MS, range, queue)
  }

  /** The pause counts as a running push, which keeps the queue in place and limits the rate of retries. */
  #sendAfter(delayMs: number, range: RangeId, queue: RangeQueue): void {
    queue.running++
    if (this.#isClosed) return
    const cancel = this.#deps.clock.setTimer(delayMs, () => {
      this.#retryTimers.delete(cancel)
      queue.running--
      this.#send(range, queue)
    })
    this.#retryTimers.add(cancel)
  }
}
