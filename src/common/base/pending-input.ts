import type { Clock } from './ports.js'

/**
 * Turns of the event loop. In one turn Node reads up to two megabytes from each socket, and delivers them in the same
 * turn or the next.
 */
const TURNS = 4

/**
 * Runs `action` after the data that is waiting in the sockets has been read and delivered, or after a fixed number of
 * turns. Timers run before sockets are read: after a pause of the process, a timeout would otherwise fire although the
 * reply has arrived. Returns a function that cancels it.
 */
export function afterPendingInput(clock: Pick<Clock, 'defer'>, action: () => void): () => void {
  let turnsLeft = TURNS
  const turn = (): void => {
    if (turnsLeft === 0) action()
    else if (turnsLeft-- > 0) clock.defer(turn)
  }
  turn()
  return () => {
    turnsLeft = -1
  }
}
