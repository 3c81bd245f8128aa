import type { Clock } from './ports.js'

/**
 * Event loop iterations to wait. In one iteration Node reads up to 2 MB from each socket, and delivers the data in that
 * iteration or the next.
 */
const ITERATIONS = 4

/**
 * Runs `action` after a few event loop iterations, so that data waiting in sockets is delivered first. Node runs timers
 * before it reads sockets, so after a process pause a timeout would otherwise fire although the reply has arrived.
 * Returns a function that cancels the action.
 */
export function afterPendingInput(clock: Pick<Clock, 'defer'>, action: () => void): () => void {
  let remaining = ITERATIONS
  let isCancelled = false
  const step = (): void => {
    if (isCancelled) return
    if (remaining === 0) return action()
    remaining--
    clock.defer(step)
  }
  step()
  return () => {
    isCancelled = true
  }
}
