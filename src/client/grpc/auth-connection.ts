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
  readonly #addresses: () => readonly string[]
  #channel: Channel | null = null
  #rotation = 0
  #isClosed = false

  constructor(dialer: Dialer, addresses: () => readonly string[]) {
    this.#dialer = dialer
    this.#addresses = addresses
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
      try {
        return await callOn(channel.client, channel.address, { ...call, timeoutMs: leftMs })
      } catch (thrown) {
        const error = thrown as HoldfastError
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
      }
    }
    throw new HoldfastError('CANCELLED', 'the client is closed')
  }

  close(): void {
    this.#isClosed = true
    this.#disconnect()
  }

  #connection(): Channel {
    if (this.#channel !== null) return this.#channel
    const addresses = this.#addresses()
    const address = addresses[this.#rotation % addresses.length]!
    this.#rotation++
    this.#channel = { address, client: this.#dialer.client(address), sinceMs: performance.now() }
    return this.#channel
  }

  #disconnect(): void {
    const { client } = this.#channel ?? {}
    this.#channel = null
    // Close only after concurrent calls have failed with their own errors, which show whether they were sent.
    setImmediate(() => client?.close())
  }
}
