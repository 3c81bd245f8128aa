import { BoundedSet } from '../../common/base/bounded.js'
import type { HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import type { Page } from '../scans/pages.js'
import { type LockRequest, randomId, type Turn } from './claim.js'
import { type HeldLock, tryHold } from './held-lock.js'
import { type QueueKeys, queueKeysOf } from './queue-keys.js'
import { watchLock } from './watch-lock.js'
import { within } from './within.js'

/** A dead waiter can keep a free lock from those behind it for this long, or for its lock's TTL if that is shorter. */
const WAITER_TTL_MS_MAX = 5_000
/** A caller that gives up waits this long for the delete of its row, because it may close the client next. */
const LEAVE_MS_MAX = 250
const DENIED_QUEUES_MAX = 1_000

/** The locks whose queue each client may not use. Asking again would double its writes, and fill the audit log. */
const deniedQueues = new WeakMap<ClientCore, Set<Key>>()

/**
 * Competes for a lock with other clients, in order of arrival (decision 0070). After a failed attempt it adds a row to
 * the lock's queue, and waits until no earlier row is left and the lock is free.
 *
 * The queue only orders the attempts. A user without permission on it competes for the key directly, which is safe.
 */
export class Contender {
  readonly #core: ClientCore
  readonly #request: LockRequest
  #queue: QueueKeys | null
  /** This contender's row in the queue. It is renewed like a lock. */
  #place: { readonly row: Key; readonly lease: HeldLock } | null = null

  constructor(core: ClientCore, request: LockRequest) {
    this.#core = core
    this.#request = request
    this.#queue = deniedQueues.get(core)?.has(request.key) ? null : queueKeysOf(request.key)
  }

  /** Returns undefined if the lock is held, or if it is another waiter's turn. */
  async tryAcquire(call: CoreCallOptions): Promise<HeldLock | undefined> {
    const turn = this.#turn
    try {
      const lock = await tryHold(this.#core, { ...this.#request, turn }, call)
      if (lock !== undefined) this.#place?.lease.onDeleted()
      return lock
    } catch (error) {
      if (turn === null || !isDenied(error)) throw error
      // If it is the lock itself that is forbidden, this fails too, and nothing is remembered.
      const lock = await tryHold(this.#core, { ...this.#request, turn: null }, call)
      this.#avoidQueue()
      return lock
    }
  }

  /** Call this after a failed attempt. Resolves when another one is worthwhile. */
  async wait(signal: AbortSignal): Promise<void> {
    // A row that could not be renewed may have expired, and others may have passed it.
    if (this.#place?.lease.signal.aborted) await this.leave()
    if (this.#place === null) await this.#join(signal)
    // Try again once per TTL in any case, because a new leader may take a while to find the expired key.
    const bounds = { signal, timeout: this.#request.ttlMs, until: this.#place?.lease.signal }
    await within(this.#core, bounds, (signal) => this.#untilNext(signal))
  }

  /** Gives up the place in the queue. If the row cannot be deleted, it expires. */
  async leave(): Promise<void> {
    const lease = this.#place?.lease
    this.#place = null
    if (lease === undefined) return
    await new Promise<void>((resolve) => {
      const cancel = this.#core.clock.setTimer(LEAVE_MS_MAX, resolve)
      void lease[Symbol.asyncDispose]().then(cancel).then(resolve)
    })
  }

  get #turn(): Turn | null {
    if (this.#queue === null) return null
    const { start, end } = this.#queue
    const row = this.#place?.row ?? null
    return { ahead: { start, end: row ?? end }, row }
  }

  async #join(signal: AbortSignal): Promise<void> {
    const core = this.#core
    if (this.#queue === null) return
    // The client has just seen the version of its failed attempt, which the lock's range has put in order with all others.
    const row = this.#queue.rowAt(core.seen, randomId(core))
    const ttlMs = Math.min(this.#request.ttlMs, WAITER_TTL_MS_MAX)
    try {
      const lease = await tryHold(core, { key: row, ttlMs, value: undefined, turn: null }, { signal })
      if (lease !== undefined) this.#place = { row, lease }
    } catch (error) {
      if (!isDenied(error)) throw error
      this.#avoidQueue()
    }
  }

  /** Each waiter watches only the row before its own, and the first one the lock, so that a release wakes one client. */
  async #untilNext(signal: AbortSignal): Promise<void> {
    for (;;) {
      const predecessor = await this.#findPredecessor(signal)
      await this.#untilGone(predecessor ?? this.#request.key, signal)
      if (predecessor === null) return
    }
  }

  async #findPredecessor(signal: AbortSignal): Promise<Key | null> {
    const ahead = this.#turn?.ahead
    if (ahead === undefined) return null
    for (let end: Key | null = ahead.end; end !== null;) {
      const request = { start: ahead.start, end, reverse: true, keysOnly: true, limit: 1 }
      const { rows, resume }: Page = await this.#core.scanPage(request, { signal })
      if (rows.length > 0) return rows[0]!.key
      end = resume
    }
    return null
  }

  async #untilGone(key: Key, signal: AbortSignal): Promise<void> {
    for await (const record of watchLock(this.#core, key, { signal })) if (record === null) return
  }

  #avoidQueue(): void {
    this.#queue = null
    deniedQueues.getOrInsertComputed(this.#core, () => new BoundedSet(DENIED_QUEUES_MAX)).add(this.#request.key)
  }
}

function isDenied(error: unknown): boolean {
  return (error as HoldfastError).code === 'PERMISSION_DENIED'
}
