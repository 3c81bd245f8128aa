/** Takes some upgrades of a Node server, and leaves everything else as it was. */
import type { EventEmitter } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { UpgradeArguments } from './ws-port.js'

interface UpgradingServer extends EventEmitter {
  /** If this returns false, Node serves the request as an ordinary one. */
  shouldUpgradeCallback?: (request: IncomingMessage) => boolean
}

export interface UpgradeTaker {
  wants(request: IncomingMessage): boolean
  take(upgrade: UpgradeArguments): void
}

/**
 * Gives `taker` the upgrades that it wants, and hides them from all listeners. Many listeners, such as those of `ws`
 * and socket.io, would otherwise accept or destroy a socket that is not meant for them.
 */
export function interceptUpgrades(server: UpgradingServer, taker: UpgradeTaker): void {
  const offer = (upgrade: UpgradeArguments): boolean => {
    const isWanted = taker.wants(upgrade[0])
    if (isWanted) taker.take(upgrade)
    return isWanted
  }
  const hasOtherListeners = () => server.listenerCount('upgrade') > 1

  // Some clients offer `h2c` with every request. Our listener must not turn those into upgrades that nobody answers.
  const shouldUpgrade = server.shouldUpgradeCallback?.bind(server) ?? (() => true)
  server.shouldUpgradeCallback = (request) => taker.wants(request) || (hasOtherListeners() && shouldUpgrade(request))

  const emit = server.emit.bind(server) as (event: string, ...args: unknown[]) => boolean
  server.emit = (event: string, ...args: unknown[]) =>
    (event === 'upgrade' && offer(args as UpgradeArguments)) || emit(event, ...args)

  // For `localhost`, Fastify starts a second server, which forwards all its upgrades to this one. It calls the original
  // `emit`, so they bypass both patches above.
  server.on('upgrade', (...upgrade: UpgradeArguments) => {
    if (!offer(upgrade) && !hasOtherListeners()) upgrade[1].destroy()
  })
}
