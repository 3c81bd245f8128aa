import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { pipeline } from 'node:stream'
import { HoldfastError } from '../../../common/base/errors.js'

/** Whoever reaches an inspector can run any code. */
const LOOPBACK = '127.0.0.1'
const CONNECTIONS_MAX = 64

export interface DebugTarget {
  onReady(inspectorPort: number): void
  onExit(): void
}

/**
 * Gives debuggers one port that always leads to the newest host of an app.
 *
 * A host at a breakpoint looks dead. So a debugged host is alone, its runner expects no heartbeat, and its monotonic
 * clock skips any time in which the event loop stood still. A debugger attaches once the host is ready, and so misses
 * top-level code.
 */
export class DebugProxy {
  readonly app: string
  readonly #server = createServer({ noDelay: true }, (socket) => this.#accept(socket))
  /** The live hosts, oldest first. One that is starting has no port yet. */
  readonly #hosts = new Set<{ port: number | null }>()
  readonly #waiting = new Set<Socket>()
  readonly #attached = new Set<Socket>()

  constructor(app: string) {
    this.app = app
    this.#server.maxConnections = CONNECTIONS_MAX
  }

  get isAttached(): boolean {
    return this.#attached.size > 0
  }

  /** Returns the address. Throws `UNAVAILABLE` if the port is in use. */
  async listen(port: number): Promise<string> {
    await once(this.#server.listen(port, LOOPBACK), 'listening').catch((cause: Error) => {
      const problem = `cannot listen for a debugger (${cause.message})`
      throw new HoldfastError('UNAVAILABLE', `${problem}; choose another port with --inspect=PORT`, { cause })
    })
    return `${LOOPBACK}:${(this.#server.address() as AddressInfo).port}`
  }

  /** Announces a new host. Disconnecting the debugger resumes the previous host, which can then hand its work over. */
  addHost(): DebugTarget {
    const host: { port: number | null } = { port: null }
    this.#hosts.add(host)
    for (const socket of this.#attached) socket.destroy()
    return {
      onReady: (port) => {
        host.port = port
        this.#attachWaiting()
      },
      onExit: () => {
        this.#hosts.delete(host)
        this.#attachWaiting()
      },
    }
  }

  close(): void {
    this.#server.close()
    for (const socket of [...this.#waiting, ...this.#attached]) socket.destroy()
  }

  #accept(socket: Socket): void {
    socket.on('error', () => {})
    socket.once('close', () => {
      this.#waiting.delete(socket)
      this.#attached.delete(socket)
    })
    this.#waiting.add(socket)
    this.#attachWaiting()
  }

  #attachWaiting(): void {
    const port = [...this.#hosts].at(-1)?.port
    if (port === null) return
    for (const socket of this.#waiting) {
      if (port === undefined) socket.destroy()
      else this.#attach(socket, port)
    }
    this.#waiting.clear()
  }

  #attach(socket: Socket, port: number): void {
    const inspector = connect({ host: LOOPBACK, port, noDelay: true })
    this.#attached.add(socket)
    pipeline(socket, inspector, socket, () => {
      inspector.destroy()
      socket.destroy()
    })
  }
}
