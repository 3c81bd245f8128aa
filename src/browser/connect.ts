import { createClient } from './client.js'
import type { ClientPorts, ClientSocket } from './ports.js'
import type { Client, ClientOptions, ServerConfig, UntypedConfig } from './types.js'

/** The globals that browsers have, and other runtimes may lack. */
interface Globals {
  readonly location?: { readonly href: string }
  readonly WebSocket?: ClientOptions['WebSocket']
}

/**
 * Returns a client for what a server exposes. All its requests share one WebSocket, which is opened on demand.
 *
 * @typeParam Config - The type of the result of `defineApp`, or of any other object with the option `expose`.
 * @param url - Where the routes are served, such as `'/'`, `'/api'` or `'https://game.example.com'`.
 * @throws ClientError `INVALID_ARGUMENT` if an option is wrong.
 */
export function connect<Config extends ServerConfig = UntypedConfig>(
  url: string | URL = '/',
  options: ClientOptions = {},
): Client<Config> {
  const ports: ClientPorts = {
    clock: {
      monotonicMs: () => performance.now(),
      wallMs: () => Date.now(),
      setTimer(delayMs, action) {
        const timer = setTimeout(action, delayMs)
        return () => clearTimeout(timer)
      },
    },
    random: { next: () => crypto.getRandomValues(new Uint32Array(1))[0]! / 2 ** 32 },
    openSocket: (protocols) => openSocket(String(url), protocols, options),
  }
  return createClient(ports, options)
}

/** The environment is examined only here, so that a module which calls `connect` can be rendered on a server. */
function openSocket(base: string, protocols: string[], options: ClientOptions): ClientSocket {
  const { location, WebSocket } = globalThis as Globals
  const Socket = options.WebSocket ?? WebSocket
  if (Socket === undefined) throw new Error("there is no global WebSocket; pass that of the package 'ws' as an option")
  if (location === undefined && !base.includes('://'))
    throw new Error(`the URL ${base} must be absolute outside a page`)
  const { protocol, host, pathname, search } = new URL(base, location?.href)
  const url = `${protocol.replace('http', 'ws')}//${host}${pathname.replace(/\/$/, '')}/-/socket${search}`
  return new Socket(url, protocols) as ClientSocket
}
