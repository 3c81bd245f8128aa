import { onAbort } from '../../common/base/abort.js'
import { formatDuration, parseDuration } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Codec } from '../../common/protocol/codecs.js'
import type { Priority } from '../../common/protocol/transactions.js'
import type { ClientCore } from '../core.js'
import { cancelled } from '../errors.js'
import { TransactionAttempt } from './attempt.js'
import { newPriority } from './priority.js'
import type { Transaction, TransactionOptions } from './types.js'

const TIMEOUT_MS_DEFAULT = 30_000
const BACKOFF_MS_MAX = 100

type Outcome<T> = { readonly value: T } | { readonly conflict: HoldfastError }

/** Implements one call of `Holdfast.transaction`: makes attempts until one commits, or time or attempts run out. */
export class TransactionRunner<T> {
  readonly #core: ClientCore
  readonly #callback: (tx: Transaction) => T | Promise<T>
  readonly #options: TransactionOptions & { readonly codec: Codec }
  readonly #timeoutMs: number
  readonly #deadlineAtMs: number
  #lastConflict: HoldfastError | null = null

  constructor(
    core: ClientCore,
    callback: (tx: Transaction) => T | Promise<T>,
    options: TransactionOptions & { readonly codec: Codec },
  ) {
    this.#core = core
    this.#callback = callback
    this.#options = options
    this.#timeoutMs = parseDuration(options.timeout ?? TIMEOUT_MS_DEFAULT)
    this.#deadlineAtMs = core.clock.monotonicMs() + this.#timeoutMs
  }

  async run(): Promise<T> {
    const core = this.#core
    const { attempts, signal } = this.#options
    const priority = newPriority(core.seen, core.random)
    for (let attempt = 1; ; attempt++) {
      const startMs = core.clock.monotonicMs()
      const outcome = await this.#attempt({ ...priority, attempt })
      if ('value' in outcome) return outcome.value
      this.#lastConflict = outcome.conflict
      const backoffMs = core.random.next() * Math.min(BACKOFF_MS_MAX, 2 ** attempt)
      // An attempt that the deadline is likely to cut off could only turn a definite failure into an unknown outcome.
      const neededMs = backoffMs + Math.min(core.clock.monotonicMs() - startMs, this.#timeoutMs / 10)
      if (attempt === attempts || neededMs >= this.#remainingMs) {
        const message = `the transaction gave up after attempt ${attempt}, nothing was written: ${outcome.conflict.message}`
        throw new HoldfastError('CONFLICT', message)
      }
      await core.sleep(backoffMs, signal)
    }
  }

  get #remainingMs(): number {
    return Math.min(this.#timeoutMs, this.#deadlineAtMs - this.#core.clock.monotonicMs())
  }

  async #attempt(priority: Priority): Promise<Outcome<T>> {
    const { codec, signal } = this.#options
    const callOptions = () => {
      const timeout = this.#remainingMs
      if (timeout <= 0) throw this.#timedOut()
      return { timeout, signal }
    }
    const tx = new TransactionAttempt({ core: this.#core, codec, priority, callOptions })
    let hasReturned = false
    try {
      const value = await this.#call(tx)
      hasReturned = true
      await tx.commit()
      return { value }
    } catch (error) {
      // The callback may have wrapped a conflict in its own error, or thrown the conflict of another transaction.
      const cause = hasReturned ? error : tx.reads.failure
      if (cause instanceof HoldfastError && cause.code === 'CONFLICT') return { conflict: cause }
      const isDeadline = error instanceof HoldfastError && error.code === 'DEADLINE_EXCEEDED' && this.#remainingMs <= 0
      if (isDeadline && this.#lastConflict !== null) return { conflict: this.#lastConflict }
      throw error
    } finally {
      tx.end()
    }
  }

  /** Calls the callback, but stops waiting for it at the deadline, or when the signal aborts or the client closes. */
  async #call(tx: TransactionAttempt): Promise<T> {
    const { clock, closed } = this.#core
    const { signal } = this.#options
    closed.throwIfAborted()
    if (signal?.aborted) throw cancelled(signal)
    const stops: (() => void)[] = []
    try {
      return await new Promise<T>((resolve, reject) => {
        // A running read has the same deadline, and its error says more, such as which nodes are down.
        const onDeadline = () => void tx.reads.idle.then(() => reject(tx.reads.failure ?? this.#timedOut()))
        stops.push(
          clock.setTimer(Math.max(0, this.#remainingMs), onDeadline),
          onAbort(signal, () => reject(cancelled(signal!))),
          onAbort(closed, () => reject(closed.reason)),
        )
        Promise.resolve(this.#callback(tx)).then(resolve, reject)
      })
    } finally {
      for (const stop of stops) stop()
    }
  }

  #timedOut(): HoldfastError {
    const message = `the callback of a transaction did not finish within ${formatDuration(this.#timeoutMs)}; nothing was written`
    return new HoldfastError('DEADLINE_EXCEEDED', message)
  }
}
