import { expectArgument } from '../../../common/base/arguments.js'
import type { Clock } from '../../../common/base/ports.js'
import { boundToVirtualTime } from './timer-guard.js'

/** Virtual time. It passes only inside `run` and `verify`, and then as fast as the machine can compute. */
export interface VirtualClock {
  /** Milliseconds since the Unix epoch, as the client's process sees it. */
  now(): number
  sleep(ms: number): Promise<void>
  /** Calls `action` after `ms`. Returns a function that cancels it. If the action throws, `run` throws the same error. */
  setTimer(ms: number, action: () => void): () => void
}

/** `threw`: called with what an action has thrown. */
export function virtualClockOf({ wallMs, setTimer }: Clock, threw: (error: unknown) => void): VirtualClock {
  return {
    now: wallMs,
    setTimer: (ms, action) => {
      expectArgument('ms', ms, 'a number')
      expectArgument('action', action, 'a function')
      const bound = boundToVirtualTime(action)
      return setTimer(ms, () => {
        try {
          bound()
        } catch (error) {
          threw(error)
        }
      })
    },
    sleep: async (ms) => {
      expectArgument('ms', ms, 'a number')
      await new Promise<void>((resolve) => void setTimer(ms, resolve))
    },
  }
}
