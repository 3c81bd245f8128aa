import { setTimeout as sleep } from 'node:timers/promises'
import type grpc from '@grpc/grpc-js'
import { errorCatalogue, HoldfastError } from '../../common/base/errors.js'
import { callOn } from '../../common/grpc/calls.js'
import type { AuthPort } from '../../common/grpc/connector-port.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import { failureSource } from '../../common/grpc/statuses.js'
import {
  type AuthMethod,
  type AuthRequest,
  type AuthResponse,
  authService,
  changesPolicy,
} from '../../common/protocol/auth.js'

/** The pause between attempts. */
const PAUSE_MS = 50
/**
 * The minimum time allowed for a new connection, even if the call's timeout is shorter. A timeout closes the
 * connection, so a slow TLS handshake would otherwise be restarted forever.
 */
const OPENING_MS = 2_500
/** How often a call checks whether its node has been found to be down. */
const CHECK_INTERVAL_MS = 250
/** For this long after it has failed a call, a node is used only if all others have failed one too. */
const AVOID_MS = 10_000

/** What a client knows about the nodes from its other connections, which have keepalives. */
interface KnownNodes {
  /** Responsive nodes come first. */
  readonly addresses: readonly string[]
  /** Whether this node has stopped responding, while another one responds. */
  isDown(address: string): boolean
}

interface Channel {
  readonly address: string
  readonly client: grpc.Client
  readonly sinceMs: number
}

/**
 * Calls the cluster's authentication service over one persistent connection, and fails over to another node on errors.
 */
export class AuthConnection implements AuthPort {
  readonly #dialer: Dialer
  readonly #nodes: KnownNodes
  /** When each node last failed a call. */
  readonly #failedAtMs = new Map<string, number>()
  #channel: Channel | null = null
  #isClosed = false

  constructor(dialer: Dialer, nodes: KnownNodes) {
    this.#dialer = dialer
    this.#nodes = nodes
  }

  async call<Name extends AuthMethod>(
    name: Name,
    request: AuthRequest<Name>,
    timeoutMs: number,
  ): Promise<AuthResponse<Name>> {
    const call = { method: authService[name], request }
    for (const untilMs = performance.now() + timeoutMs; !this.#isClosed; await sleep(PAUSE_MS)) {
      const channel = this.#connection()
      const leftMs = Math.max(untilMs, channel.sinceMs + OPENING_MS) - performance.now()
      const down = new AbortController()
      const monitor = setInterval(() => this.#nodes.isDown(channel.address) && down.abort(), CHECK_INTERVAL_MS)
      try {
        return await callOn(channel.client, channel.address, { ...call, timeoutMs: leftMs, signal: down.signal })
      } catch (thrown) {
        const error = down.signal.aborted ? nodeDownError(channel.address) : (thrown as HoldfastError)
        // 'node' means that the node replied with this error, and 'call' that the request may have been sent but got no
        // reply.
        const who = failureSource(error)
        if (who === 'node' && errorCatalogue[error.code].retry !== 'sdk') throw error
        if (this.#channel === channel && error.code !== 'OVERLOADED') this.#disconnect()
        // Do not retry an unanswered change to users or roles. If the retry succeeded, the caller might make another
        // change, which this attempt could undo by arriving late.
        if (who === 'call' && changesPolicy(name)) {
          throw new HoldfastError('OUTCOME_UNKNOWN', `may have been applied: ${error.message}`, { cause: error })
        }
        if (performance.now() + 2 * PAUSE_MS >= untilMs) throw error
      } finally {
        clearInterval(monitor)
      }
    }
    throw new HoldfastError('CANCELLED', 'the client is closed')
  }

  close(): void {
    this.#isClosed = true
    this.#disconnect()
  }

  #connection(): Channel {
    if (this.#channel !== null && this.#nodes.isDown(this.#channel.address)) this.#disconnect()
    if (this.#channel !== null) return this.#channel
    const address = this.#chooseAddress()
    this.#channel = { address, client: this.#dialer.client(address), sinceMs: performance.now() }
    return this.#channel
  }

  /** Returns the first node that has not failed recently, or else the one whose failure is oldest. */
  #chooseAddress(): string {
    const forgottenMs = performance.now() - AVOID_MS
    const failedAtMs = (address: string) => Math.max(forgottenMs, this.#failedAtMs.get(address) ?? forgottenMs)
    const candidates = this.#nodes.addresses.filter((address) => !this.#nodes.isDown(address))
    return candidates.sort((a, b) => failedAtMs(a) - failedAtMs(b))[0]!
  }

  #disconnect(): void {
    if (this.#channel === null) return
    const { address, client } = this.#channel
    this.#channel = null
    this.#failedAtMs.set(address, performance.now())
    // Close only after concurrent calls have failed with their own errors, which show whether they were sent.
    setImmediate(() => client.close())
  }
}

function nodeDownError(address: string): HoldfastError {
  return new HoldfastError('UNAVAILABLE', `${address}: the node has stopped responding`)
}
