import { parseDuration } from '../../common/base/duration.js'
import { type ErrorCode, HoldfastError } from '../../common/base/errors.js'
import { formatKey } from '../../common/base/format-key.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import type { Guard } from '../transactions/types.js'
import { Claim, isTransient, type LockRequest, RETRY_MS, type Turn } from './claim.js'
import type { Lock } from './types.js'

/** The holder gives up after this part of the TTL. The rest allows for clock drift, and for stopping its work. */
const TRUSTED_TTL_FRACTION = 0.8

/** Makes one attempt to acquire a key with a new claim. Returns undefined if it is not free. */
export async function tryHold(
  core: ClientCore,
  request: LockRequest & { readonly turn: Turn | null },
  { timeout, signal }: CoreCallOptions,
): Promise<HeldLock | undefined> {
  const claim = new Claim(core, request)
  let token: number | null = null
  try {
    token = await claim.acquire(request.turn, { timeout, signal })
    if (token === null) return undefined
    // After a slow put, little or nothing may be left of the TTL.
    const renewal = { signal, timeout: Math.min(claim.ttlMs / 2, parseDuration(timeout ?? core.defaultTimeoutMs)) }
    if (claim.msUntilRenewal === 0 && !(await claim.renew(renewal))) return undefined
    return new HeldLock(core, claim, token)
  } catch (error) {
    // Nobody will use or renew this claim. If it cannot be withdrawn either, it expires.
    if (token !== null || (error as HoldfastError).mayHaveBeenApplied) claim.release().catch(() => {})
    throw error
  }
}

/** Renews an acquired lock, or a waiter's row, until it is released or lost. */
export class HeldLock implements Lock {
  readonly token: number
  readonly guard: Guard
  readonly #core: ClientCore
  readonly #claim: Claim
  readonly #ended = new AbortController()
  readonly #vacated = Promise.withResolvers<void>()
  #isReleased = false

  constructor(core: ClientCore, claim: Claim, token: number) {
    this.#core = core
    this.#claim = claim
    this.token = token
    this.guard = claim.guard
    this.#keepAlive().catch((error) => this.#onLost(error))
  }

  get signal(): AbortSignal {
    return this.#ended.signal
  }

  /** Resolves once the lock is lost, or its release has been answered. `signal` aborts before a release is sent. */
  get vacated(): Promise<void> {
    return this.#vacated.promise
  }

  async release(): Promise<void> {
    const wasHeld = !this.signal.aborted
    this.#ended.abort(this.#error('CANCELLED', 'was released'))
    if (this.#isReleased) return
    try {
      await this.#claim.release()
      this.#isReleased = true
    } catch (error) {
      // The holder knows already. In a `finally` block, this error would replace the one that stopped its work.
      if (wasHeld) throw error
    } finally {
      this.#vacated.resolve()
    }
  }

  /** Stops the renewals after another write has deleted the key. */
  onDeleted(): void {
    this.#isReleased = true
    this.#end('CANCELLED', 'was released')
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release().catch(() => {})
  }

  async #keepAlive(): Promise<void> {
    const { clock } = this.#core
    const claim = this.#claim
    const { signal } = this
    while (!signal.aborted) {
      const trustedMs = claim.renewedAtMs + claim.ttlMs * TRUSTED_TTL_FRACTION - clock.monotonicMs()
      const cancel = clock.setTimer(Math.max(0, trustedMs), () =>
        this.#end('DEADLINE_EXCEEDED', 'could not be renewed in time'),
      )
      try {
        await this.#core.sleep(Math.max(RETRY_MS, claim.msUntilRenewal), signal)
        if (!(await claim.renew({ signal }))) this.#end('CONDITION_FAILED', 'has expired or was deleted')
      } catch (error) {
        if (!isTransient(error) && (error as HoldfastError).code !== 'DISK_FULL') throw error
      } finally {
        cancel()
      }
    }
  }

  #end(code: ErrorCode, what: string): void {
    this.#onLost(this.#error(code, what))
  }

  #onLost(reason: unknown): void {
    // A release also ends the renewals, with an error.
    if (this.signal.aborted) return
    this.#ended.abort(reason)
    this.#vacated.resolve()
  }

  #error(code: ErrorCode, what: string): HoldfastError {
    return new HoldfastError(code, `the lock ${formatKey(this.#claim.key)} ${what}`)
  }
}
