import inspector from 'node:inspector'
import { realClock } from '../../../../client/real-ports.js'
import { pausableClock } from '../pausable-clock.js'

/** Opens the inspector of this host on a free port, and returns that port. */
export function enableDebugging(): number {
  // Every timeout of the library uses this clock, also in the clients that the app's own code opens.
  Object.assign(realClock, pausableClock({ ...realClock }))
  inspector.open(0, '127.0.0.1')
  // Node.js would otherwise wait for the debugger to disconnect.
  process.once('exit', () => inspector.close())
  return Number(new URL(inspector.url()!).port)
}
