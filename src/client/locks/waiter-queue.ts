import { onAbort } from '../../common/base/abort.js'
import { HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import type { Key } from '../../common/base/ids.js'
import type { ClientCore } from '../core.js'
import { cancelled } from '../errors.js'
import type { HeldLock } from './held-lock.js'

/**
 * How long the next waiter relies on the holder to tell it of the release. It then joins the lock's queue, so that later
 * clients stay behind it, and so that it notices if somebody deletes the key.
 */
const HANDOVER_MS_MAX = 1_000

const queuesByClient = new WeakMap<ClientCore, Map<Key, WaiterQueue>>()

/**
 * One client's waiters for one lock. Only the first competes with other clients, and the next one then joins at the back
 * of the lock's queue. So a burst in one client needs a single row and watch, and delays others by a single turn.
 *
 * A holder stays first until it releases, so a turn that no other client contests costs only the acquire and the release.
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

  /** Calls `acquire` once all earlier waiters have had their turn or given up. */
  async run(signal: AbortSignal, acquire: () => Promise<HeldLock>): Promise<HeldLock> {
    if (this.#core.limits.exceeds('clientRequestsWaitingMax', this.#waiters.size))
      throw new HoldfastError('OVERLOADED', `too many calls are waiting for the lock ${formatKey(this.#key)}`)
    queuesByClient.get(this.#core)!.set(this.#key, this)
    const { promise: woken, resolve: wake } = Promise.withResolvers<void>()
    const unsubscribe = onAbort(signal, wake)
    const leave = (): void => this.#leave(wake)
    try {
      if (this.#waiters.add(wake).size > 1) await woken
      if (signal.aborted) throw cancelled(signal)
      const lock = await acquire()
      const cancelTimer = this.#core.clock.setTimer(HANDOVER_MS_MAX, leave)
      void lock.vacated.then(cancelTimer).then(leave)
      return lock
    } catch (error) {
      leave()
      throw error
    } finally {
      unsubscribe()
    }
  }

  #leave(wake: () => void): void {
    if (!this.#waiters.delete(wake)) return
    const [wakeFirst] = this.#waiters
    if (wakeFirst === undefined) queuesByClient.get(this.#core)!.delete(this.#key)
    else wakeFirst()
  }
}
