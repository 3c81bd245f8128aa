/** Helpers for retrying, coalescing and repeating asynchronous work on the injected clock. */
import { nominalBackoffMs } from '../../../common/base/backoff.js'
import { errorCatalogue, HoldfastError } from '../../../common/base/errors.js'
import type { Clock } from '../../../common/base/ports.js'
import type { AppPorts } from './ports.js'

const RETRY_DELAY_MS = 50

/**
 * Retries a store operation after transient errors. Throws the last error if it is permanent, or once `isWanted`
 * returns false.
 */
export async function retryTransient<T>(
  { clock }: Pick<AppPorts, 'clock'>,
  isWanted: () => boolean,
  operation: (attempt: number) => Promise<T>,
): Promise<T> {
  for (let attempt = 0; ; attempt++) {
    try {
      return await operation(attempt)
    } catch (error) {
      if (!isTransient(error) || !isWanted()) throw error
      await new Promise<void>((resolve) => clock.setTimer(error.retryAfterMs ?? RETRY_DELAY_MS, resolve))
      if (!isWanted()) throw error
    }
  }
}

/** Doubles the timeout with each attempt, because a fixed timeout below the store's latency would never succeed. */
export function growingTimeout(attempt: number): { timeout: number } {
  return { timeout: nominalBackoffMs(attempt, { initialMs: 3_000, maxMs: 60_000 }) }
}

/** `CANCELLED` means that our own store client was closed. `CLOCK_SKEW` passes once the nodes' clocks agree again. */
export function isTransient(error: unknown): error is HoldfastError {
  if (!(error instanceof HoldfastError) || error.code === 'CANCELLED') return false
  return errorCatalogue[error.code].retry !== 'never' || error.code === 'CLOCK_SKEW'
}

/** Wraps a job so that it never runs concurrently with itself. All calls made during one run share the next run. */
export function coalesced<T = void>(job: () => Promise<T>): () => Promise<T> {
  let last: Promise<unknown> = Promise.resolve()
  let queued: Promise<T> | null = null
  const run = () => {
    queued = null
    return job()
  }
  return () => {
    queued ??= last.then(run, run)
    last = queued
    return queued
  }
}

/**
 * Calls `action` every `intervalMs`, starting after the first interval. Returns a function that stops the timer.
 *
 * With `isBatched`, a call may come up to a fortieth of the interval early, so that the timers of thousands of sockets
 * wake the process together.
 */
export function every(clock: Clock, intervalMs: number, action: () => void, { isBatched = false } = {}): () => void {
  const delayMs = () => intervalMs - (isBatched ? Math.floor(clock.monotonicMs() % (intervalMs / 40)) : 0)
  const tick = () => {
    cancel = clock.setTimer(delayMs(), tick)
    action()
  }
  let cancel = clock.setTimer(delayMs(), tick)
  return () => cancel()
}
