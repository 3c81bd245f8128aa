import { expectArgument } from '../../../common/base/arguments.js'
import { type Duration, durationMsWithSign, expectNoTimestamp } from '../../../common/base/duration.js'
import type { Clock } from '../../../common/base/ports.js'
import { boundToVirtualTime } from './timer-guard.js'

/**
 * The clock of a simulated cluster. It advances only inside `run` and `verify`, as fast as the machine can simulate.
 */
export interface VirtualClock {
  /** Milliseconds since the Unix epoch, as the client's process sees it. */
  nowMs(): number
  /** Resolves after `delay` of virtual time. */
  sleep(delay: Duration): Promise<void>
  /**
   * Calls `action` after `delay` of virtual time, and returns a function that cancels the timer. If the action throws,
   * `run` fails with that error as its `cause`.
   */
  setTimer(delay: Duration, action: () => void): () => void
}

/** Wraps a simulated process's clock for users. `onError` receives errors thrown by timer callbacks. */
export function virtualClockOf({ wallMs, setTimer }: Clock, onError: (error: unknown) => void): VirtualClock {
  return {
    nowMs: wallMs,
    setTimer: (delay, action) => {
      const ms = signedDurationMs('delay', delay)
      expectArgument('action', action, 'a function')
      const bound = boundToVirtualTime(action)
      return setTimer(ms, () => {
        try {
          bound()
        } catch (error) {
          onError(error)
        }
      })
    },
    sleep: async (delay) => {
      const ms = signedDurationMs('delay', delay)
      await new Promise<void>((resolve) => void setTimer(ms, resolve))
    },
  }
}

/** Like `durationMs`, but also accepts negative durations and keeps fractions of a millisecond. */
export function signedDurationMs(name: string, value: Duration): number {
  expectNoTimestamp(name, value)
  if (typeof value === 'number' && Number.isFinite(value)) return value
  return durationMsWithSign(name, value)
}
