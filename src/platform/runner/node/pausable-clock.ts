import type { Clock } from '../../../common/base/ports.js'

const TICK_MS = 50
/** A process that has not run for this long was at a breakpoint. */
const PAUSE_MS_MIN = 250

/** Returns a clock whose monotonic time and timers stand still while the process does. It ticks for ever. */
export function pausableClock(clock: Clock): Pick<Clock, 'monotonicMs' | 'setTimer'> {
  let seenMs = clock.monotonicMs()
  let pausedMs = 0

  function monotonicMs(): number {
    const nowMs = clock.monotonicMs()
    if (nowMs - seenMs >= PAUSE_MS_MIN) pausedMs += nowMs - seenMs - TICK_MS
    seenMs = nowMs
    return nowMs - pausedMs
  }

  function setTimer(delayMs: number, action: () => void): () => void {
    const dueMs = monotonicMs() + delayMs
    const check = () => {
      const remainingMs = dueMs - monotonicMs()
      if (remainingMs < 1) action()
      else cancel = clock.setTimer(remainingMs, check)
    }
    let cancel = clock.setTimer(delayMs, check)
    return () => cancel()
  }

  function tick(): void {
    monotonicMs()
    clock.setTimer(TICK_MS, tick)
  }

  tick()
  return { monotonicMs, setTimer }
}
