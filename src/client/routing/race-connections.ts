import type { ClientConnection, ConnectionEvents } from '../../common/grpc/connector-port.js'

/** Opens a connection. It raises no events before it returns. */
type Dial = (events: ConnectionEvents) => ClientConnection

/** Dials all at once, keeps the first connection that opens, and closes the others. Fails with the last error if none opens. */
export function raceConnections(dials: readonly Dial[], events: ConnectionEvents): ClientConnection {
  const remaining = new Set<ClientConnection>()
  let winner: ClientConnection | null = null
  const closeAllExcept = (kept: ClientConnection | null): void => {
    for (const connection of remaining) {
      if (connection === kept) continue
      remaining.delete(connection)
      connection.close()
    }
  }
  for (const dial of dials) {
    const connection = dial({
      ...events,
      onOpen(hello) {
        winner = connection
        closeAllExcept(winner)
        events.onOpen(hello)
      },
      onClose(error) {
        remaining.delete(connection)
        if (remaining.size === 0) events.onClose(error)
      },
    })
    remaining.add(connection)
  }
  return {
    send: (requests) => winner?.send(requests),
    cancel: (ids) => winner?.cancel(ids),
    close: () => closeAllExcept(null),
  }
}
