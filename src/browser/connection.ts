import { backoffMs } from '../common/base/backoff.js'
import { ClientError, clientError, notify } from './errors.js'
import { Link } from './link.js'
import { BACKOFF, type ClientPorts } from './ports.js'
import { CLOSE_CODES, PROTOCOL, type Response, type ServerMessage, TOKEN_PREFIX } from './protocol.js'
import type { ClientOptions, ClientStatus } from './types.js'
import { toBase64 } from './values.js'

/** The time to get a token, open a socket and be greeted. A deployed app may have to wake up first. */
const OPEN_MS = 10_000
/** How often `token` is asked for a new value after a refusal. */
const TOKEN_POLL_MS = 3_000
/** A socket that breaks sooner than this counts as a failed attempt. */
const STABLE_MS = 3_000

/** What the connection needs from the requests that it carries. */
interface ConnectionUser {
  hasRequests(): boolean
  /** The current link is no longer used. `isMove` says that another one replaces it at once. */
  onDetached(isMove: boolean): void
  onAttached(): void
  onResponse(response: Response): void
  onRefused(error: ClientError): void
}

/** Keeps a socket open while there are requests. It reconnects after failures, and moves when the server asks. */
export class Connection {
  status: ClientStatus = 'idle'
  /** The socket that carries requests. The server has greeted it. */
  link: Link | null = null
  /** Whom the last socket was authenticated as. Undefined if the next one may well be somebody else's. */
  caller: string | null | undefined
  readonly statusListeners = new Set<(status: ClientStatus) => void>()
  readonly #ports: ClientPorts
  readonly #getToken: ClientOptions['token']
  readonly #user: ConnectionUser
  /** The attempt to open a socket. It has no link while it waits for its token. */
  #attempt: { link?: Link; token?: string } | null = null
  /** The socket before a move. Its messages are ignored, but it keeps the caller present until the watches have moved. */
  #previous: Link | null = null
  /** The last socket that was greeted. It still tells the time after it has closed. */
  #newest: Link | null = null
  /** The token of the current socket. */
  #token = ''
  /** Whether a socket has had a named caller since the page last called `reconnect`. */
  #hadLogin = false
  #failures = 0
  #openMs = OPEN_MS
  #attachedMs = 0
  /** Cancels the timeout of the attempt, or the wait before the next one. */
  #cancelTimer = () => {}

  constructor(ports: ClientPorts, getToken: ClientOptions['token'], user: ConnectionUser) {
    this.#ports = ports
    this.#getToken = getToken
    this.#user = user
  }

  nowMs(): number | undefined {
    return this.#newest?.nowMs()
  }

  /** Makes sure that a socket is open, or will be. */
  demand(): void {
    this.link?.loseIfAbsent()
    if (this.status === 'idle' || this.status === 'refused') this.#connect()
  }

  reconnect(): void {
    if (this.status === 'closed') return
    this.#hadLogin = false
    this.#disconnect()
    this.#connect()
  }

  close(): void {
    this.#disconnect()
    this.#setStatus('closed')
  }

  /**
   * If the socket is anonymous although the page has a token or had a login, the token has probably expired. This then
   * waits for a new one, and returns true.
   */
  maybeAwaitLogin(): boolean {
    if (this.caller !== null || (this.#token === '' && !this.#hadLogin)) return false
    if (this.#attempt === null) this.#pollToken(this.#token)
    return true
  }

  finishMove(): void {
    this.#previous?.close(CLOSE_CODES.normal)
    this.#previous = null
  }

  #connect(): void {
    void this.#open()
    this.#setStatus('connecting')
  }

  /** Opens a socket, unless the token is still `refusedToken`. */
  async #open(refusedToken?: string): Promise<void> {
    this.#abandonAttempt()
    const attempt: { link?: Link; token?: string } = {}
    this.#attempt = attempt
    this.#setTimer(this.#openMs, () => {
      // The server may be working through a crowd, and each new attempt joins the end of its queue.
      this.#openMs = 2 * OPEN_MS
      this.#retry()
    })
    try {
      attempt.token = (await this.#getToken?.()) ?? ''
    } catch (error) {
      console.error(error)
    }
    if (this.#attempt !== attempt) return
    const { token } = attempt
    if (!this.#user.hasRequests()) return this.#rest()
    if (token === undefined) return this.#retry()
    // An anonymous socket may have been lost while it waited for a new token, and must then be replaced anyway.
    if (token === refusedToken && this.status !== 'connecting') return this.#pollToken(token)
    try {
      const link: Link = new Link(this.#ports, protocolsFor(token), {
        onMessage: (message) => this.#onMessage(link, token, message),
        onLost: () => this.#onLost(link),
      })
      attempt.link = link
    } catch (error) {
      this.#refuse(clientError('INVALID_ARGUMENT', (error as Error).message), token)
    }
  }

  /** A later version of the server may send further kinds of messages, which are ignored. */
  #onMessage(link: Link, token: string, message: ServerMessage): void {
    if (link === this.#previous) return
    if (message.op === 'hello') this.#attach(link, token, message.caller)
    else if (message.op === 'move') void this.#open()
    else if (message.op === 'reply' || message.op === 'update' || message.op === 'error') this.#user.onResponse(message)
    else if (message.op !== 'refused') return
    else if (message.error.isRetryable) this.#retry()
    else this.#refuse(new ClientError(message.error), token)
  }

  #attach(link: Link, token: string, caller: string | null): void {
    this.#attempt = null
    this.#cancelTimer()
    this.finishMove()
    this.#previous = this.link
    this.link = null
    this.#user.onDetached(true)
    this.link = link
    this.#newest = link
    this.#openMs = OPEN_MS
    this.caller = caller
    this.#token = token
    this.#hadLogin ||= caller !== null
    if (this.#hadLogin) this.maybeAwaitLogin()
    this.#attachedMs = this.#ports.clock.monotonicMs()
    this.#user.onAttached()
    this.#setStatus('connected')
  }

  #onLost(link: Link): void {
    if (link === this.#attempt?.link) this.#retry()
    if (link !== this.link) return
    this.link = null
    if (this.#ports.clock.monotonicMs() - this.#attachedMs > STABLE_MS) this.#failures = 0
    if (!this.#user.hasRequests()) return this.#rest()
    if (this.#attempt === null) this.#retry()
    this.#setStatus('connecting')
    this.#user.onDetached(false)
  }

  #retry(): void {
    this.#abandonAttempt()
    this.#setTimer(backoffMs(this.#ports.random, this.#failures, BACKOFF), () => void this.#open())
    this.#failures++
  }

  #refuse(error: ClientError, token: string): void {
    this.#disconnect()
    this.#pollToken(token)
    this.#setStatus('refused')
    this.#user.onRefused(error)
  }

  #pollToken(refusedToken: string): void {
    this.#abandonAttempt()
    if (this.#getToken !== undefined) this.#setTimer(TOKEN_POLL_MS, () => void this.#open(refusedToken))
  }

  /** Stays without a socket until the next request. */
  #rest(): void {
    this.#disconnect()
    if (this.status !== 'refused') this.#setStatus('idle')
  }

  #disconnect(): void {
    this.#abandonAttempt()
    this.finishMove()
    this.link?.close(CLOSE_CODES.normal)
    this.link = null
    this.caller = undefined
    this.#failures = 0
    this.#user.onDetached(false)
  }

  #abandonAttempt(): void {
    this.#cancelTimer()
    this.#attempt?.link?.close(CLOSE_CODES.reconnect)
    this.#attempt = null
  }

  #setTimer(delayMs: number, action: () => void): void {
    this.#cancelTimer()
    this.#cancelTimer = this.#ports.clock.setTimer(delayMs, action)
  }

  #setStatus(status: ClientStatus): void {
    if (status === this.status) return
    this.status = status
    for (const listener of this.statusListeners) notify(listener, status)
  }
}

function protocolsFor(token: string): string[] {
  if (token === '') return [PROTOCOL]
  const base64 = toBase64(new TextEncoder().encode(token))
  return [PROTOCOL, TOKEN_PREFIX + base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')]
}
