import { errorCatalogue, HoldfastError } from '../../common/base/errors.js'
import type { Clock, Random } from '../../common/base/ports.js'
import type { AppPorts } from './ports.js'

const PAUSE_MS = 50

/** Calls the store until it answers, fails for good, or the answer is no longer wanted: then throws the last error. */
export async function persist<T>(
  { clock }: Pick<AppPorts, 'clock'>,
  isWanted: () => boolean,
  attempt: (tries: number) => Promise<T>,
): Promise<T> {
  for (let tries = 0; ; tries++) {
    try {
      return await attempt(tries)
    } catch (error) {
      if (!isTransient(error) || !isWanted()) throw error
      await new Promise<void>((resolve) => clock.setTimer(error.retryAfterMs ?? PAUSE_MS, resolve))
      if (!isWanted()) throw error
    }
  }
}

/** Each try gets longer: a fixed deadline below the latency of the store would never be met. */
export function growingDeadline(tries: number): { timeout: number } {
  return { timeout: Math.min(60_000, 3_000 * 2 ** tries) }
}

/** Exponential backoff, of which the second half is random. */
export function backoffMs(random: Random, tries: number, { firstMs, lastMs }: { firstMs: number; lastMs: number }) {
  return (Math.min(lastMs, firstMs * 2 ** tries) * (1 + random.next())) / 2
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
export function every(clock: Clock, pauseMs: number, action: () => void): () => void {
  const tick = () => {
    cancel = clock.setTimer(pauseMs, tick)
    action()
  }
  let cancel = clock.setTimer(pauseMs, tick)
  return () => cancel()
}
