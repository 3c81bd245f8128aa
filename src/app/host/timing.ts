import { errorCatalogue, HoldfastError } from '../../common/base/errors.js'
import type { Clock, Random } from '../../common/base/ports.js'
import type { AppPorts } from './ports.js'

const RETRY_DELAY_MS = 50

/** Calls the store until it answers, fails for good, or the answer is no longer wanted: then throws the last error. */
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

/** Each try gets longer: a fixed deadline below the latency of the store would never be met. */
export function growingTimeout(attempt: number): { timeout: number } {
  return { timeout: Math.min(60_000, 3_000 * 2 ** attempt) }
}

/** Exponential backoff, of which the second half is random. */
export function backoffMs(random: Random, attempt: number, { initialMs, maxMs }: { initialMs: number; maxMs: number }) {
  return (Math.min(maxMs, initialMs * 2 ** attempt) * (1 + random.next())) / 2
}

function isTransient(error: unknown): error is HoldfastError {
  if (!(error instanceof HoldfastError) || error.code === 'CANCELLED') return false
  return errorCatalogue[error.code].retry !== 'never' || error.code === 'CLOCK_SKEW'
}

/** Runs a job on request, one run at a time. Requests that come during a run share the next one. */
export function coalesced(job: () => Promise<void>): () => Promise<void> {
  let last: Promise<void> = Promise.resolve()
  let isQueued = false
  const run = () => {
    isQueued = false
    return job()
  }
  return () => {
    if (!isQueued) last = last.then(run, run)
    isQueued = true
    return last
  }
}

/** Calls `action` again and again, with this pause before each call. Returns a function that ends that. */
export function every(clock: Clock, intervalMs: number, action: () => void): () => void {
  const tick = () => {
    cancel = clock.setTimer(intervalMs, tick)
    action()
  }
  let cancel = clock.setTimer(intervalMs, tick)
  return () => cancel()
}
