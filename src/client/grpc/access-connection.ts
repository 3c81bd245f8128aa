import { setTimeout as sleep } from 'node:timers/promises'
import type grpc from '@grpc/grpc-js'
import { errorCatalogue, HoldfastError } from '../../common/base/errors.js'
import type { AuthPort } from '../../common/grpc/connector-port.js'
import { type AuthRequest, type AuthMethod, type AuthResponse, changesPolicy, shapesOf } from '../../common/protocol/access.js'
import { encode } from '../../common/protocol/wire/frames.js'
import { Reader } from '../../common/protocol/wire/reader.js'
import { callOn } from '../../common/grpc/calls.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import { authMethods } from '../../common/grpc/methods.js'
import { whoFailed } from '../../common/grpc/statuses.js'

const PAUSE_MS = 50
/** A new connection has this long. Else a host whose handshakes are slow would begin them for ever. */
const OPENING_MS = 2_500

interface Open {
  readonly address: string
  readonly client: grpc.Client
  readonly sinceMs: number
}

/** Calls the service Access over one standing connection, and turns to another node when that fails. */
export class AccessConnection implements AuthPort {
  readonly #dialer: Dialer
  readonly #addresses: () => readonly string[]
  #open: Open | null = null
  #turn = 0
  #isClosed = false

  constructor(dialer: Dialer, addresses: () => readonly string[]) {
    this.#dialer = dialer
    this.#addresses = addresses
  }

  async call<Name extends AuthMethod>(
    name: Name,
    asked: AuthRequest<Name>,
    deadlineMs: number,
  ): Promise<AuthResponse<Name>> {
    const [askedShape, resultShape] = shapesOf(name)
    const call = {
      method: authMethods[name],
      request: encode((writer) => askedShape.writeFields(writer, asked)),
      decode: (bytes: Buffer) => resultShape.readFields(new Reader(bytes)),
    }
    for (const untilMs = performance.now() + deadlineMs; !this.#isClosed; await sleep(PAUSE_MS)) {
      const open = this.#connection()
      const leftMs = Math.max(untilMs, open.sinceMs + OPENING_MS) - performance.now()
      try {
        return await callOn(open.client, open.address, { ...call, deadlineMs: leftMs })
      } catch (thrown) {
        const error = thrown as HoldfastError
        const who = whoFailed(error)
        if (who === 'node' && errorCatalogue[error.code].retry !== 'sdk') throw error
        if (this.#open === open && error.code !== 'OVERLOADED') this.#hangUp()
        // A second attempt could overtake this one, which would then undo a later change.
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
    this.#hangUp()
  }

  #connection(): Open {
    if (this.#open !== null) return this.#open
    const addresses = this.#addresses()
    const address = addresses[this.#turn++ % addresses.length]!
    this.#open = { address, client: this.#dialer.client(address), sinceMs: performance.now() }
    return this.#open
  }

  #hangUp(): void {
    const { client } = this.#open ?? {}
    this.#open = null
    // After the other calls have failed for their own reason, which tells whether they were sent.
    setImmediate(() => client?.close())
  }
}
