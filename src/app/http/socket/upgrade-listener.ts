/** Takes some upgrades of a Node server, and leaves everything else as it was (decision 0095). */
import type { EventEmitter } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { Server as TlsServer } from 'node:tls'
import type { UpgradeArguments } from './ws-port.js'

/**
 * Offers each upgrade to `take` before any listener, and hides it from them if `take` returns true. Many listeners,
 * such as those of `ws` and socket.io, would otherwise accept or destroy a socket that is not meant for them.
 */
export function interceptUpgrades(server: EventEmitter, take: (upgrade: UpgradeArguments) => boolean): void {
  // Node's HTTP server adds its parser as the first listener when it is created.
  const [parseConnection] = server.listeners(server instanceof TlsServer ? 'secureConnection' : 'connection')
  const emit = server.emit.bind(server) as (event: string, ...args: unknown[]) => boolean
  server.emit = (event: string, ...args: unknown[]) =>
    (event === 'upgrade' && take(args as UpgradeArguments)) || emit(event, ...args)
  // Without a listener, Node emits no upgrades, and serves them as ordinary requests.
  server.on('upgrade', (...upgrade: UpgradeArguments) => {
    // Fastify forwards the upgrades of its further addresses with the `emit` that it found when it started to listen.
    // Those bypass the patch above, so they are offered to `take` here.
    if (take(upgrade) || server.listenerCount('upgrade') > 1) return
    // Nobody wants the upgrade, so serve it as an ordinary request, as Node would have without this listener.
    const [request, socket, head] = upgrade
    if (parseConnection === undefined) return void socket.destroy()
    rewindWithoutUpgrade(request, socket, head)
    parseConnection.call(server, socket)
  })
}

/** Puts the request back into the socket. Node has already stopped parsing, even if a body follows, as with `h2c`. */
function rewindWithoutUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
  const { method, url, httpVersion, rawHeaders } = request
  const lines = [`${method} ${url} HTTP/${httpVersion}`]
  for (let at = 0; at < rawHeaders.length; at += 2)
    if (rawHeaders[at]!.toLowerCase() !== 'upgrade') lines.push(`${rawHeaders[at]}: ${rawHeaders[at + 1]}`)
  socket.unshift(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), head]))
}
