import type { Clock } from '../../../common/base/ports.js'
import { RejectedError } from '../../model/entity/calls/outcome.js'
import { START_WAIT_MS } from '../base/early-calls.js'

const POLL_MS = { first: 5, last: 250 }

/**
 * Repeats a request to a run for a short time while it fails with `NOT_FOUND`. An entity starts a run by sending a
 * message, so the entity's caller can learn the run's id before the run exists. `timeoutMs` is null if there is none.
 */
export async function onceStarted<T>(
  clock: Clock,
  timeoutMs: number | null,
  request: (elapsedMs: number) => Promise<T>,
): Promise<T> {
  const startedMs = clock.monotonicMs()
  const elapsedMs = () => clock.monotonicMs() - startedMs
  // Leave half of the timeout for the last request, so that a missing run is not reported as a slow one.
  const startWaitMs = Math.min(START_WAIT_MS, (timeoutMs ?? Number.POSITIVE_INFINITY) / 2)
  for (let delayMs = POLL_MS.first; ; delayMs = Math.min(2 * delayMs, POLL_MS.last)) {
    try {
      return await request(elapsedMs())
    } catch (error) {
      const isMissing = error instanceof RejectedError && error.code === 'NOT_FOUND'
      if (!isMissing || elapsedMs() + delayMs > startWaitMs) throw error
    }
    await new Promise<void>((resolve) => clock.setTimer(delayMs, resolve))
  }
}
