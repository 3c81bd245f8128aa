import type { SocketEvents, SocketHandshake, SocketPort } from '../../src/app/http/socket/port.js'
import type { ClientPorts, ClientSocket } from '../../src/browser/ports.js'
import { TOKEN_PREFIX } from '../../src/browser/protocol.js'

type Clock = ClientPorts['clock']

/** One direction of a connection. It delivers in order, on virtual time. */
class Pipe {
  delayMs = 5
  bytesPerSecond = Number.POSITIVE_INFINITY
  /** Holds everything back, as a stalled network does. Call `resume` to end it. */
  isStalled = false
  /** Set while the receiver does not read. */
  isPaused = false
  /** All text that has been written. */
  readonly frames: string[] = []
  readonly #clock: Clock
  readonly #queue: { readonly dueMs: number; readonly bytes: number; deliver(): void }[] = []
  #busyUntilMs = 0
  #isScheduled = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get queuedBytes(): number {
    return this.#queue.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** Like a real WebSocket, it cannot carry half of a surrogate pair. */
  write(text: string, deliver: (text: string) => void): void {
    this.frames.push(text)
    this.enqueue(() => deliver(text.toWellFormed()), text.length)
  }

  enqueue(deliver: () => void, bytes = 0): void {
    this.#busyUntilMs = Math.max(this.#busyUntilMs, this.#clock.monotonicMs()) + (1_000 * bytes) / this.bytesPerSecond
    this.#queue.push({ dueMs: this.#busyUntilMs + this.delayMs, bytes, deliver })
    this.schedule()
  }

  resume(): void {
    this.isStalled = false
    this.schedule()
  }

  discard(): void {
    this.#queue.length = 0
    this.#busyUntilMs = 0
  }

  schedule(): void {
    const [next] = this.#queue
    if (next === undefined || this.#isScheduled || this.isStalled || this.isPaused) return
    this.#isScheduled = true
    this.#clock.setTimer(Math.max(0, next.dueMs - this.#clock.monotonicMs()), () => {
      this.#isScheduled = false
      if (!this.isStalled && !this.isPaused && this.#queue[0] === next) this.#queue.shift()!.deliver()
      this.schedule()
    })
  }
}

/** Returns null to refuse the connection. */
export type AcceptSocket = (port: SocketPort, handshake: SocketHandshake) => SocketEvents | null

/** A WebSocket between a real client and a real session. Each direction can be delayed, throttled or stalled. */
export class MemorySocket implements ClientSocket {
  onmessage: ClientSocket['onmessage'] = null
  onclose: ClientSocket['onclose'] = null
  onerror: ClientSocket['onerror'] = null
  /** From the client to the server. */
  readonly up: Pipe
  readonly down: Pipe
  /** Why the server has closed the socket. */
  closeReason: string | undefined
  isOpenAtClient = true
  #server: SocketEvents | null = null

  constructor(clock: Clock, protocols: readonly string[], accept: AcceptSocket, headers: Record<string, string> = {}) {
    this.up = new Pipe(clock)
    this.down = new Pipe(clock)
    const token = protocols.find((each) => each.startsWith(TOKEN_PREFIX))?.slice(TOKEN_PREFIX.length)
    const bearer = token === undefined ? {} : { authorization: `Bearer ${Buffer.from(token, 'base64url')}` }
    const request = new Request('http://localhost/-/socket', { headers: { ...headers, ...bearer } })
    this.up.enqueue(() => {
      this.#server = accept(this.#port(), { request, native: undefined, protocol: protocols[0]! })
      if (this.#server === null) this.down.enqueue(() => this.#closeClient())
    })
  }

  get isOpenAtServer(): boolean {
    return this.#server !== null
  }

  send(text: string): void {
    if (this.isOpenAtClient) this.up.write(text, (received) => this.#server?.onFrame(received))
  }

  sendBinary(): void {
    this.up.enqueue(() => this.#server?.onFrame(null))
  }

  close(code: number): void {
    this.isOpenAtClient = false
    this.up.enqueue(() => this.#closeServer(code === 1000 || code === 1001))
  }

  /** Resets the connection. What is on its way is lost, and both ends are told. */
  cut(): void {
    for (const pipe of [this.up, this.down]) {
      pipe.discard()
      pipe.isPaused = false
      pipe.resume()
    }
    this.up.enqueue(() => this.#closeServer(false))
    this.down.enqueue(() => this.#closeClient())
  }

  /** Resets only the client's end, as a proxy may. The server still gets what is on its way, and then hears nothing. */
  cutAtClient(): void {
    this.down.discard()
    this.down.resume()
    this.down.enqueue(() => {
      this.#closeClient()
      this.up.isStalled ||= this.up.queuedBytes === 0
    })
  }

  #port(): SocketPort {
    const { up, down } = this
    return {
      get bufferedBytes() {
        return down.isPaused ? down.queuedBytes : 0
      },
      send: (text) => down.write(text, (data) => this.isOpenAtClient && this.onmessage?.({ data })),
      pause() {
        up.isPaused = true
      },
      resume() {
        up.isPaused = false
        up.schedule()
      },
      close: (code, reason) => {
        this.closeReason = reason
        down.enqueue(() => {
          this.#closeClient()
          this.close(code)
        })
      },
      destroy: () => {
        this.closeReason ??= 'destroyed'
        down.discard()
        down.enqueue(() => this.#closeClient())
        void Promise.resolve().then(() => this.#closeServer(false))
      },
    }
  }

  #closeClient(): void {
    if (!this.isOpenAtClient) return
    this.isOpenAtClient = false
    this.onclose?.()
  }

  #closeServer(isClean: boolean): void {
    const server = this.#server
    this.#server = null
    server?.onClose(isClean)
  }
}
