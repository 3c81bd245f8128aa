import { randomInt } from 'node:crypto'
import { HoldfastError } from '../base/errors.js'

/** The ports from `first` to `last`, including both. */
export interface PortRange {
  readonly first: number
  readonly last: number
}

export function formatPortRange({ first, last }: PortRange): string {
  return `${first}-${last}`
}

/**
 * Calls `listen` with the given port, or with the ports of a range until one is free. It starts at a random one, so that
 * a connection that was meant for a process which has just ended rarely reaches its successor.
 *
 * @throws HoldfastError `UNAVAILABLE` if all ports of the range are in use.
 */
export async function listenOnPort<T>(ports: number | PortRange, listen: (port: number) => Promise<T>): Promise<T> {
  if (typeof ports === 'number') return listen(ports)
  const count = ports.last - ports.first + 1
  const start = randomInt(count)
  for (let tried = 0; tried < count; tried++) {
    try {
      return await listen(ports.first + ((start + tried) % count))
    } catch (error) {
      if (!isPortInUse(error)) throw error
    }
  }
  const advice = 'give the runner a larger --host-ports, with two ports for each host'
  throw new HoldfastError('UNAVAILABLE', `all the ports ${formatPortRange(ports)} are in use; ${advice}`)
}

function isPortInUse(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  return (error as NodeJS.ErrnoException).code === 'EADDRINUSE' || isPortInUse(error.cause)
}
