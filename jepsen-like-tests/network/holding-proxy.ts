import type { Socket } from 'node:net'
import { ProxyServer } from './proxy-server.js'
import type { NetworkHost } from './types.js'

/** The current state of one direction of a connection. */
export interface LinkState {
  /** Whether data is buffered instead of delivered. */
  readonly isHeld: boolean
  /** Delay for data that arrives now. */
  readonly delayMs: number
}

export interface HoldingProxyOptions {
  /** host:port of the server behind the proxy. */
  readonly target: string
  /** Returns the host that has connected; called before any data is delivered. */
  readonly callerOf: (socket: Socket) => Promise<NetworkHost>
  /**
   * Called once for each direction of a connection, where 'in' is towards the server. The returned function is called
   * for each chunk of data.
   */
  readonly linkState: (caller: NetworkHost, direction: 'in' | 'out') => () => LinkState
}

/** If more than this is held back, the proxy stops reading, so the sender's own buffers fill up. */
const HELD_BYTES_MAX = 1024 * 1024

/**
 * A TCP proxy that simulates partitions and latency by buffering data. It never closes a connection by itself, and it
 * holds back a peer's close like data. Partitioned hosts therefore see only silence, and data in flight arrives when
 * the partition heals, as if TCP had retransmitted it. New connections are accepted and held back too.
 */
export class HoldingProxy {
  readonly #options: HoldingProxyOptions
  #server!: ProxyServer
  readonly #pipes = new Set<Pipe>()

  private constructor(options: HoldingProxyOptions) {
    this.#options = options
  }

  static async start(options: HoldingProxyOptions): Promise<HoldingProxy> {
    const proxy = new HoldingProxy(options)
    proxy.#server = await ProxyServer.start({
      allowHalfOpen: true,
      onConnection: (socket) => void proxy.#onConnection(socket),
    })
    return proxy
  }

  get address(): string {
    return this.#server.address
  }

  /** Delivers any data that is no longer held. Call it when a link state has changed. */
  flush(): void {
    for (const pipe of this.#pipes) pipe.pump()
  }

  close(): Promise<void> {
    return this.#server.close()
  }

  async #onConnection(socket: Socket): Promise<void> {
    // Data that arrives before there is a listener stays in the socket.
    const caller = await this.#options.callerOf(socket)
    if (socket.destroyed) return
    const node = this.#server.dial(this.#options.target)
    this.#addPipe(socket, node, this.#options.linkState(caller, 'in'))
    this.#addPipe(node, socket, this.#options.linkState(caller, 'out'))
  }

  #addPipe(from: Socket, to: Socket, linkState: () => LinkState): void {
    const pipe: Pipe = new Pipe({ from, to, linkState, onDone: () => this.#pipes.delete(pipe) })
    this.#pipes.add(pipe)
  }
}

/** One direction of one connection. */
class Pipe {
  readonly #from: Socket
  readonly #to: Socket
  readonly #linkState: () => LinkState
  /** Buffered chunks. A chunk whose `bytes` is null marks the end of the connection. */
  readonly #queue: { readonly bytes: Buffer | null; readonly dueMs: number }[] = []
  #queuedBytes = 0
  #timer: NodeJS.Timeout | null = null
  readonly #onDone: () => void

  constructor(options: { from: Socket; to: Socket; linkState: () => LinkState; onDone: () => void }) {
    const { from, to } = options
    this.#from = from
    this.#to = to
    this.#linkState = options.linkState
    this.#onDone = options.onDone
    from.on('data', (bytes: Buffer) => this.#enqueue(bytes))
    from.on('close', () => this.#enqueue(null))
    from.on('end', () => this.#enqueue(null))
    to.on('drain', () => this.pump())
    to.on('close', () => this.#discard())
  }

  /** Delivers what may be delivered now. */
  pump(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    if (this.#linkState().isHeld) return
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      const waitMs = next.dueMs - performance.now()
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.pump(), waitMs)
        return
      }
      this.#queue.shift()
      if (next.bytes === null) {
        // Close both directions: in these protocols, a side that stops sending also stops reading.
        this.#to.destroySoon()
        this.#onDone()
        return
      }
      this.#queuedBytes -= next.bytes.length
      if (!this.#to.write(next.bytes)) break
    }
    if (this.#queuedBytes < HELD_BYTES_MAX && !this.#to.writableNeedDrain) this.#from.resume()
  }

  #enqueue(bytes: Buffer | null): void {
    if (this.#to.destroyed) return this.#discard()
    // A chunk is never due before the previous one, because TCP preserves order within a connection.
    const dueMs = Math.max(performance.now() + this.#linkState().delayMs, this.#queue.at(-1)?.dueMs ?? 0)
    this.#queue.push({ bytes, dueMs })
    this.#queuedBytes += bytes?.length ?? 0
    if (this.#queuedBytes >= HELD_BYTES_MAX || this.#to.writableNeedDrain) this.#from.pause()
    this.pump()
  }

  /** Drops the buffered data when the receiver is gone. The sender finds out through the opposite direction's pipe. */
  #discard(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#queue.length = 0
    this.#queuedBytes = 0
    this.#from.resume()
    if (this.#from.destroyed) this.#onDone()
  }
}
