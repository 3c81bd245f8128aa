import { onAbort } from '../../common/base/abort.js'
import { parseDuration } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import type { Clock } from '../../common/base/ports.js'
import type { CoreCallOptions } from '../calls/call.js'
import { cancelled } from '../errors.js'
import type { IdleWatchesDeps } from './idle/types.js'

/** The fraction of the client's requests in flight that one throttle lets through. */
const CLIENT_SHARE = 1 / 8
/** It takes this many ranges to use up that share, so that one unavailable range does not stop all watches. */
const RANGES_PER_SHARE = 4

type ThrottleDeps = Pick<IdleWatchesDeps, 'clock' | 'limits' | 'rangeAt'>

/**
 * Limits the concurrent requests with which watches open, but not their long polls. Otherwise thousands of
 * new watches would crowd out the client's other calls. A watch queues a bounded number of requests.
 */
export class WatchThrottle {
  readonly #deps: ThrottleDeps
  readonly #permitsPerRange: number
  readonly #total: Semaphore
  /** By the start key of the range, or null for keys whose route is not cached. */
  readonly #byRange = new Map<Key | null, Semaphore>()

  constructor(deps: ThrottleDeps) {
    this.#deps = deps
    this.#permitsPerRange = Math.ceil((deps.limits.clientRequestsInFlightMax * CLIENT_SHARE) / RANGES_PER_SHARE)
    this.#total = new Semaphore(this.#permitsPerRange * RANGES_PER_SHARE, deps.clock)
  }

  /** Calls `send` once the range of `key` has room. Fails with OVERLOADED if a queue takes longer than the timeout. */
  async run<T>(key: Key, call: CoreCallOptions, send: () => Promise<T>): Promise<T> {
    const { clock, limits } = this.#deps
    const wait = { timeoutMs: parseDuration(call.timeout ?? limits.timeoutMsMax), signal: call.signal }
    const range = this.#rangeOf(key)
    const permits = this.#byRange.getOrInsertComputed(range, () => new Semaphore(this.#permitsPerRange, clock))
    if (!permits.tryAcquire()) await permits.acquire(wait)
    try {
      if (range !== null || this.#rangeOf(key) === null) return await this.#total.run(wait, send)
    } finally {
      permits.release()
      if (permits.isIdle) this.#byRange.delete(range)
    }
    // The route was learned during the wait, so the request moves to the queue of its range.
    return this.run(key, call, send)
  }

  #rangeOf(key: Key): Key | null {
    return this.#deps.rangeAt(key)?.start ?? null
  }
}

interface WaitOptions {
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
}

/** A counting semaphore that serves its waiters in order of arrival. */
class Semaphore {
  readonly #permits: number
  readonly #clock: Clock
  readonly #waiters = new Set<() => void>()
  /** Yields the oldest waiter. It is reused, because a new iterator of a `Set` first skips all its deleted entries. */
  readonly #queue = this.#waiters.values()
  #held = 0

  constructor(permits: number, clock: Clock) {
    this.#permits = permits
    this.#clock = clock
  }

  get isIdle(): boolean {
    return this.#held === 0
  }

  async run<T>(wait: WaitOptions, task: () => Promise<T>): Promise<T> {
    if (!this.tryAcquire()) await this.acquire(wait)
    try {
      return await task()
    } finally {
      this.release()
    }
  }

  tryAcquire(): boolean {
    if (this.#held === this.#permits) return false
    this.#held++
    return true
  }

  /** Waits for the permit of another holder. Call it only after `tryAcquire` has failed. */
  acquire({ timeoutMs, signal }: WaitOptions): Promise<void> {
    if (signal?.aborted) return Promise.reject(cancelled(signal))
    return new Promise((resolve, reject) => {
      const leave = (error?: HoldfastError): void => {
        this.#waiters.delete(leave)
        cancelTimer()
        unlisten()
        if (error === undefined) resolve()
        else reject(error)
      }
      const cancelTimer = this.#clock.setTimer(timeoutMs, () =>
        leave(new HoldfastError('OVERLOADED', 'the watch waited too long for other watches of this client to open')),
      )
      const unlisten = onAbort(signal, () => leave(cancelled(signal!)))
      this.#waiters.add(leave)
    })
  }

  release(): void {
    if (this.#waiters.size === 0) this.#held--
    else this.#queue.next().value!()
  }
}
