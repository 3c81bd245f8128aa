import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'

/** The listener of a proxy, on a free loopback port, and the sockets on both sides. */
export class ProxyServer {
  readonly #server: Server
  readonly #allowHalfOpen: boolean
  readonly #sockets = new Set<Socket>()

  private constructor(options: { allowHalfOpen: boolean; onConnection: (socket: Socket) => void }) {
    this.#allowHalfOpen = options.allowHalfOpen
    this.#server = createServer({ allowHalfOpen: options.allowHalfOpen }, (socket) => {
      this.#track(socket)
      options.onConnection(socket)
    })
  }

  /** Starts listening. `allowHalfOpen` is the option of node:net, and applies to the sockets on both sides. */
  static async start(options: {
    allowHalfOpen: boolean
    onConnection: (socket: Socket) => void
  }): Promise<ProxyServer> {
    const server = new ProxyServer(options)
    server.#server.listen(0, '127.0.0.1')
    await once(server.#server, 'listening')
    return server
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as { port: number }).port}`
  }

  /** Connects to host:port, the server behind the proxy. */
  dial(target: string): Socket {
    const [host, port] = target.split(':') as [string, string]
    const socket = connect({ host, port: Number(port), allowHalfOpen: this.#allowHalfOpen })
    this.#track(socket)
    return socket
  }

  /** Also closes all connections. */
  async close(): Promise<void> {
    const closed = once(this.#server, 'close')
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }

  #track(socket: Socket): void {
    this.#sockets.add(socket)
    socket.setNoDelay(true)
    // Errors need no handling, because 'close' follows.
    socket.on('error', () => {})
    socket.on('close', () => this.#sockets.delete(socket))
  }
}
