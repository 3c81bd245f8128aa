import { onAbort } from '../../common/base/abort.js'
import { backoffMs } from '../../common/base/backoff.js'
import { formatDuration, parseDuration } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Codec } from '../../common/protocol/codecs.js'
import { reserveForMsOf } from '../../common/protocol/release.js'
import type { Priority } from '../../common/protocol/transactions.js'
import type { ClientCore } from '../core.js'
import { ConflictError, cancelled } from '../errors.js'
import { TransactionAttempt } from './attempt.js'
import { type CallbackScope, runInScope } from './callback-scope.js'
import type { Ticket } from './contention-queue.js'
import { newPriority, reservesReads } from './priority.js'
import type { Transaction, TransactionOptions } from './types.js'

const TIMEOUT_MS_DEFAULT = 30_000
const BACKOFF = { initialMs: 1, maxMs: 100, jitter: 1 }
/** A reserving attempt that takes this part of `reserveFor` has lost its reservations, or nearly. */
const SLOW_ATTEMPT_FRACTION = 0.9
const AMPLE_MS_MIN = 1_800
const OWN_WRITE_HINT = 'let the callback write this key only through tx'

type RunnerOptions = TransactionOptions & { readonly codec: Codec }
type Outcome<T> = { readonly value: T } | { readonly conflict: HoldfastError }

/** Implements one call of `Holdfast.transaction`: makes attempts until one commits, or time or attempts run out. */
export class TransactionRunner<T> {
  readonly #core: ClientCore
  readonly #callback: (tx: Transaction) => T | Promise<T>
  readonly #options: RunnerOptions
  readonly #timeoutMs: number
  readonly #deadlineAtMs: number
  readonly #reserveForMs: number
  /** The client's latest call when the transaction began. */
  readonly #serialAtStart: number
  #lastConflict: HoldfastError | null = null
  #ticket: Ticket | null = null
  #hasOutlastedReservation = false

  constructor(core: ClientCore, callback: (tx: Transaction) => T | Promise<T>, options: RunnerOptions) {
    this.#core = core
    this.#callback = callback
    this.#options = options
    this.#timeoutMs = parseDuration(options.timeout ?? TIMEOUT_MS_DEFAULT)
    this.#deadlineAtMs = core.clock.monotonicMs() + this.#timeoutMs
    this.#reserveForMs = reserveForMsOf(options.reserveFor)
    this.#serialAtStart = core.serial
  }

  async run(): Promise<T> {
    try {
      return await this.#retry()
    } finally {
      this.#ticket?.leave()
    }
  }

  async #retry(): Promise<T> {
    const core = this.#core
    const { maxAttempts, signal } = this.#options
    const priority = newPriority(core.seen, core.random)
    for (let attempt = 1; ; attempt++) {
      const startMs = core.clock.monotonicMs()
      const outcome = await this.#attempt({ ...priority, attempt })
      if ('value' in outcome) return outcome.value
      this.#lastConflict = outcome.conflict
      const elapsedMs = core.clock.monotonicMs() - startMs
      this.#hasOutlastedReservation ||=
        reservesReads({ attempt }) && elapsedMs >= this.#reserveForMs * SLOW_ATTEMPT_FRACTION
      const pauseMs = backoffMs(core.random, attempt, BACKOFF)
      // An attempt that the deadline is likely to cut off could only turn a definite failure into an unknown outcome.
      const neededMs = pauseMs + Math.min(elapsedMs, this.#timeoutMs / 10)
      if (attempt === maxAttempts || neededMs >= this.#remainingMs) throw this.#gaveUp(attempt)
      await core.sleep(pauseMs, signal)
      const mustQueue = this.#ticket === null && reservesReads({ attempt: attempt + 1 })
      if (mustQueue && !(await this.#awaitTurn(outcome.conflict))) throw this.#gaveUp(attempt)
    }
  }

  /** Waits for this client's other transactions that reserve the key. Returns false if the time runs out. */
  async #awaitTurn(conflict: HoldfastError): Promise<boolean> {
    if (!(conflict instanceof ConflictError)) return true
    this.#ticket = this.#core.retryQueue.enter([conflict.key], this.#remainingMs, this.#reserveForMs)
    const { wait, leave } = this.#ticket
    const stops = [onAbort(this.#options.signal, leave), onAbort(this.#core.closed, leave)]
    const isAdmitted = (await wait) ?? true
    for (const stop of stops) stop()
    this.#checkNotCancelled()
    return isAdmitted
  }

  #checkNotCancelled(): void {
    const { signal } = this.#options
    this.#core.closed.throwIfAborted()
    if (signal?.aborted) throw cancelled(signal)
  }

  #gaveUp(attempt: number): HoldfastError {
    const hint = `; keep the callback under ${formatDuration(this.#reserveForMs)} or raise reserveFor, and ${OWN_WRITE_HINT}`
    const reason = this.#lastConflict!.message + (this.#hasOutlastedReservation ? hint : '')
    return new HoldfastError(
      'CONFLICT',
      `the transaction gave up after attempt ${attempt}, nothing was written: ${reason}`,
    )
  }

  get #remainingMs(): number {
    return Math.min(this.#timeoutMs, this.#deadlineAtMs - this.#core.clock.monotonicMs())
  }

  async #attempt(priority: Priority): Promise<Outcome<T>> {
    const { codec, signal } = this.#options
    // Writes that this client has made since then may be waiting for the reservations, so the attempt must not follow them.
    const orderedAfter = reservesReads(priority) ? this.#serialAtStart : undefined
    const callOptions = () => {
      const timeout = this.#remainingMs
      if (timeout <= 0) throw this.#timedOut()
      return { timeout, signal, orderedAfter }
    }
    const tx = new TransactionAttempt({
      core: this.#core,
      codec,
      priority,
      reserveForMs: this.#reserveForMs,
      callOptions,
    })
    // A shorter attempt may time out merely because it waits for a reservation.
    const hasAmpleTime = this.#remainingMs > Math.max(this.#timeoutMs / 2, AMPLE_MS_MIN)
    const scope: CallbackScope = { isRunning: false, violation: null }
    let hasReturned = false
    try {
      const value = await this.#call(tx, scope)
      if (scope.violation !== null) throw scope.violation
      hasReturned = true
      await tx.commit()
      return { value }
    } catch (error) {
      // The callback may have wrapped a conflict in its own error, or thrown the conflict of another transaction.
      const cause = hasReturned ? error : tx.reads.failure
      if (cause instanceof HoldfastError && cause.code === 'CONFLICT') return { conflict: cause }
      const isDeadline = error instanceof HoldfastError && error.code === 'DEADLINE_EXCEEDED' && this.#remainingMs <= 0
      // Earlier conflicts are to blame for the timeout only if they have used up most of the time.
      if (isDeadline && !hasAmpleTime && this.#lastConflict !== null) return { conflict: this.#lastConflict }
      throw error
    } finally {
      tx.end()
    }
  }

  /** Calls the callback, but stops waiting for it at the deadline, or when the signal aborts or the client closes. */
  async #call(tx: TransactionAttempt, scope: CallbackScope): Promise<T> {
    const { clock, closed } = this.#core
    const { signal } = this.#options
    this.#checkNotCancelled()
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
        runInScope(scope, () => this.#callback(tx)).then(resolve, reject)
      })
    } finally {
      for (const stop of stops) stop()
    }
  }

  #timedOut(): HoldfastError {
    const message = `the callback of a transaction did not finish within ${formatDuration(this.#timeoutMs)}; nothing was written`
    // A reserving attempt blocks its own callback if that writes one of its keys through a client.
    const conflict = this.#lastConflict?.message
    const hint = conflict === undefined ? '' : `. Before that, ${conflict}; ${OWN_WRITE_HINT}`
    return new HoldfastError('DEADLINE_EXCEEDED', message + hint)
  }
}
