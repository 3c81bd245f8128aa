import type { ClientPorts, ClientSocket } from './ports.js'
import { CLOSE_CODES, type ClientMessage, FrameReader, type ServerMessage, toFrames } from './protocol.js'

/** The server sends a frame at least every two seconds. */
const SILENCE_MS = 5_000
/** By this time, the server has closed a socket that acknowledges nothing. */
const ABSENCE_MS = 15_000
/** The value of `WebSocket.CLOSING`, written out because a runtime may have no global `WebSocket`. */
const CLOSING = 2

interface LinkEvents {
  onMessage(message: ServerMessage): void
  /** The socket has closed or fallen silent. It is not called after `close`. */
  onLost(): void
}

/** One socket of a client. It frames messages, acknowledges the server's frames, and detects silence. */
export class Link {
  readonly #ports: ClientPorts
  readonly #socket: ClientSocket
  readonly #events: LinkEvents
  readonly #reader = new FrameReader()
  #received = 0
  /** The cluster's time minus the monotonic clock. */
  #offsetMs = 0
  /** Null unless a flush is due. */
  #outgoing: string | null = null
  #isClosed = false
  /** The wall time of the last frame. */
  #heardAtMs: number | undefined
  #cancelSilence = () => {}

  constructor(ports: ClientPorts, protocols: string[], events: LinkEvents) {
    this.#ports = ports
    this.#events = events
    this.#socket = ports.openSocket(protocols)
    this.#socket.onmessage = ({ data }) => this.#onFrame(String(data))
    this.#socket.onclose = this.#lose
    this.#socket.onerror = this.#lose
  }

  /** The cluster's time. It lags by the network's delay, and does not depend on the user's wall clock. */
  nowMs(): number {
    return Math.floor(this.#ports.clock.monotonicMs() + this.#offsetMs)
  }

  send(message: ClientMessage): void {
    this.#write(`${JSON.stringify(message)}\n`)
  }

  /**
   * Gives up the socket if the page has been asleep or frozen. Timers and the monotonic clock may have stood still, so the
   * socket would seem alive, and a change would get a key that is too old for any server.
   */
  loseIfAbsent(): void {
    const nowMs = this.#ports.clock.wallMs?.() ?? 0
    if (nowMs - (this.#heardAtMs ?? nowMs) > ABSENCE_MS) this.#lose()
  }

  close(code: number): void {
    if (this.#isClosed) return
    this.#flush()
    this.#isClosed = true
    this.#cancelSilence()
    this.#socket.close(code)
  }

  readonly #lose = (): void => {
    if (this.#isClosed) return
    this.#outgoing = null
    this.close(CLOSE_CODES.reconnect)
    this.#events.onLost()
  }

  #onFrame(text: string): void {
    this.loseIfAbsent()
    if (this.#isClosed) return
    const { clock } = this.#ports
    this.#heardAtMs = clock.wallMs?.()
    this.#cancelSilence()
    this.#cancelSilence = clock.setTimer(SILENCE_MS, this.#lose)
    this.#received++
    try {
      const { header, lines } = this.#reader.read(text)!
      if (header > 0) {
        this.#offsetMs = header - clock.monotonicMs()
        this.#write('')
      }
      for (const line of lines) if (!this.#isClosed) this.#events.onMessage(JSON.parse(line))
    } catch (error) {
      // Later patches would build on the one that has failed. A new socket starts from whole values.
      console.error(error)
      this.#lose()
    }
  }

  /** Batches in a microtask, because hidden tabs throttle timers. */
  #write(text: string): void {
    if (this.#outgoing === null) void Promise.resolve().then(() => this.#flush())
    this.#outgoing = (this.#outgoing ?? '') + text
  }

  #flush(): void {
    const text = this.#outgoing
    this.#outgoing = null
    if (text === null || this.#isClosed) return
    // Browsers log an error for a send on a closing socket. Open requests are sent again after the reconnect.
    if ((this.#socket.readyState ?? 0) >= CLOSING) return
    for (const frame of toFrames(this.#received, text)) this.#socket.send(frame)
  }
}
