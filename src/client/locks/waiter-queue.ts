import { onAbort } from '../../common/base/abort.js'
import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import type { Key } from '../../common/base/ids.js'
import type { ClientCore } from '../core.js'
import { cancelled } from '../errors.js'

const queuesByClient = new WeakMap<ClientCore, Map<Key, WaiterQueue>>()

/**
 * One client's waiters for one lock. Only the first competes with other clients, and the next one then joins at the back
 * of the lock's queue. So a burst in one client needs a single row and watch, and delays others by a single turn.
 */
export class WaiterQueue {
  /** Why the first waiter has not got the lock. */
  obstacle = 'the cluster did not answer'
  readonly #core: ClientCore
  readonly #key: Key
  /** The function that wakes each waiter, in order of arrival. */
  readonly #waiters = new Set<() => void>()

  private constructor(core: ClientCore, key: Key) {
    this.#core = core
    this.#key = key
  }

  /** Call `run` on the result at once: a queue is forgotten when its last waiter leaves. */
  static of(core: ClientCore, key: Key): WaiterQueue {
    return queuesByClient.getOrInsertComputed(core, () => new Map()).get(key) ?? new WaiterQueue(core, key)
  }

  /** Calls `acquire` once all earlier waiters have acquired the lock or given up. */
  async run<T>(signal: AbortSignal, acquire: () => Promise<T>): Promise<T> {
    if (this.#core.limits.exceeds('clientRequestsWaitingMax', this.#waiters.size))
      throw new HoldfastError('OVERLOADED', `too many calls are waiting for the lock ${formatKey(this.#key)}`)
    const queues = queuesByClient.get(this.#core)!.set(this.#key, this)
    const { promise: woken, resolve: wake } = Promise.withResolvers<void>()
    const unsubscribe = onAbort(signal, wake)
    try {
      if (this.#waiters.add(wake).size > 1) await woken
      if (signal.aborted) throw cancelled(signal)
      return await acquire()
    } finally {
      unsubscribe()
      this.#waiters.delete(wake)
      const [wakeFirst] = this.#waiters
      if (wakeFirst === undefined) queues.delete(this.#key)
      else wakeFirst()
    }
  }
}
