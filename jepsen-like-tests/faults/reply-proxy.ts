import type { Socket } from 'node:net'
import { ProxyServer } from '../network/proxy-server.js'
import { GrpcMessageScanner } from './grpc-message-scanner.js'

export interface ReplyProxyOptions {
  /** host:port of the node's client listener. */
  readonly target: string
  /** Called for each reply message; returns whether it is lost. */
  readonly shouldDrop: () => boolean
}

/**
 * A proxy in front of a node's client port that loses replies: the node has executed the request and answered, but the
 * client never gets the answer. A message can't be removed from an HTTP/2 connection unnoticed, so the connection is
 * closed where the message begins, and later messages are lost too. The first message of a stream, the hello, is never
 * lost.
 */
export class ReplyProxy {
  /** Number of the node's reply messages, including lost ones. */
  replies = 0
  dropped = 0
  readonly #options: ReplyProxyOptions
  #server!: ProxyServer

  private constructor(options: ReplyProxyOptions) {
    this.#options = options
  }

  static async start(options: ReplyProxyOptions): Promise<ReplyProxy> {
    const proxy = new ReplyProxy(options)
    proxy.#server = await ProxyServer.start({
      allowHalfOpen: false,
      onConnection: (client) => proxy.#onConnection(client),
    })
    return proxy
  }

  /** The address for clients. */
  get address(): string {
    return this.#server.address
  }

  close(): Promise<void> {
    return this.#server.close()
  }

  #onConnection(client: Socket): void {
    const node = this.#server.dial(this.#options.target)
    const disconnect = (): void => {
      client.destroy()
      node.destroy()
    }
    client.on('close', disconnect)
    node.on('close', disconnect)
    client.pipe(node)
    const messages = new GrpcMessageScanner()
    node.on('data', (bytes: Buffer) => {
      const offset = messages.read(bytes, ({ number }) => number > 1 && this.#isLost())
      if (offset !== null) return disconnect()
      if (!client.write(bytes)) {
        node.pause()
        client.once('drain', () => node.resume())
      }
    })
  }

  #isLost(): boolean {
    this.replies++
    if (!this.#options.shouldDrop()) return false
    this.dropped++
    return true
  }
}
