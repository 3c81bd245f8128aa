import { onAbort } from '../../common/base/abort.js'
import { parseDuration } from '../../common/base/duration.js'
import type { ClientCore } from '../core.js'
import { cancelled } from '../errors.js'
import type { LockOptions } from './types.js'

interface Bounds extends Omit<LockOptions, 'ttl'> {
  /** Ends the action like the timeout, without an error. */
  readonly until?: AbortSignal | undefined
}

/** Runs `action` with a signal that also aborts after `timeout`. Returns undefined if the timeout has ended it. */
export async function within<T>(
  core: ClientCore,
  { timeout, signal, until }: Bounds,
  action: (signal: AbortSignal) => Promise<T>,
): Promise<T | undefined> {
  const controller = new AbortController()
  const abort = () => controller.abort()
  const stops = [onAbort(signal, abort), onAbort(until, abort)]
  if (timeout !== undefined) stops.push(core.clock.setTimer(parseDuration(timeout), abort))
  try {
    signal?.throwIfAborted()
    return until?.aborted ? undefined : await action(controller.signal)
  } catch (error) {
    if (signal?.aborted) throw cancelled(signal)
    if (controller.signal.aborted) return undefined
    throw error
  } finally {
    for (const stop of stops) stop()
  }
}
