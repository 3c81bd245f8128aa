import type { Server, Socket } from 'node:net'
import type { Logger } from '../base/ports.js'

/**
 * Limits the connections of a port that serves probes, which need no credentials. Refusing new connections would let
 * anybody make the probes fail, and so have the process killed. Instead this closes the oldest connection of the
 * address that has the most, so a probe also outlasts a stranger who keeps reconnecting.
 */
export function limitConnections(server: Server, connectionsMax: number, logger: Logger): void {
  const sockets = new Set<Socket>()
  server.on('connection', (socket) => {
    sockets.add(socket)
    socket.once('close', () => sockets.delete(socket))
    if (sockets.size <= connectionsMax) return
    const problem = `${connectionsMax} connections are open on port ${socket.localPort}, the maximum`
    const evicted = oldestOfBusiestAddress(sockets)
    logger.log('warn', `${problem}: the oldest from ${evicted.remoteAddress} is disconnected`)
    // A socket emits 'close' only later, and must not be chosen again meanwhile.
    sockets.delete(evicted)
    evicted.destroy()
  })
}

/** `sockets` is in the order of arrival. In a tie, the address with the oldest connection counts as the busiest. */
function oldestOfBusiestAddress(sockets: ReadonlySet<Socket>): Socket {
  const counts = new Map<string | undefined, number>()
  for (const { remoteAddress } of sockets) counts.set(remoteAddress, (counts.get(remoteAddress) ?? 0) + 1)
  const highest = Math.max(...counts.values())
  return [...sockets].find(({ remoteAddress }) => counts.get(remoteAddress) === highest)!
}
