import { Packr } from 'msgpackr'
import { messageOf } from '../../entity/outcome.js'
import type { Envelope } from '../messages.js'
import type { AppPorts, HostConnection, HostConnectionEvents } from '../ports.js'
import { isEnvelopeForHost, isPlain } from './well-formed.js'

/** Records: the names of fields stand once in each frame. */
const packr = new Packr({ useRecords: true })

interface ChannelEvents {
  /** Throws to end the connection. */
  onEnvelope(envelope: Envelope): void
  onClose(reason: string): void
  /** A frame ends the connection. Default: a warning is logged. */
  readonly onProtocolError?: ((error: unknown) => void) | undefined
}

/** Envelopes over a connection. Those of one tick travel in one frame. */
export class Channel implements HostConnectionEvents {
  /** Counted up by the owner of the channel, and reset by every frame. Not a time: this process may have been paused. */
  silentTicks = 0
  readonly #ports: AppPorts
  readonly #events: ChannelEvents
  readonly #connection: HostConnection
  /** Anybody may be at its other end. Who dials trusts the hosts of its app. */
  readonly #isInbound: boolean
  #unsent: Envelope[] = []
  #unsentBytes = 0
  #lastSentVersion = 0
  #isClosed = false

  /** `to`: an address, or a connection that was accepted. */
  constructor(ports: AppPorts, to: string | HostConnection, events: ChannelEvents) {
    this.#ports = ports
    this.#events = events
    this.#isInbound = typeof to !== 'string'
    this.#connection = typeof to === 'string' ? ports.network.connect(to, this) : to
  }

  send(envelope: Envelope, bytes = 0): void {
    if (this.#isClosed) return
    if (this.#ports.limits.exceeds('messageBytesTarget', this.#unsentBytes + bytes)) this.#flush()
    if (this.#unsent.push(envelope) === 1) this.#ports.clock.defer(() => this.#flush())
    this.#unsentBytes += bytes
  }

  /**
   * For hosts: whatever the other end writes after this envelope gets a higher version than all that this end has seen,
   * whatever the clocks of the nodes say. So no backup has a message delivered but not sent, or settled but not delivered.
   */
  sendCausally(envelope: Envelope, bytes: number): void {
    const { seen } = this.#ports.versions
    if (seen > this.#lastSentVersion) this.send(['seen', seen])
    this.#lastSentVersion = seen
    this.send(envelope, bytes)
  }

  close(reason: string): void {
    if (this.#isClosed) return
    this.#flush()
    this.#isClosed = true
    this.#connection.close()
    this.#events.onClose(reason)
  }

  onFrame(frame: Uint8Array): void {
    this.silentTicks = 0
    try {
      const envelopes = this.#isInbound ? decodeUntrustedFrame(frame) : (packr.unpack(frame) as Envelope[])
      for (const envelope of envelopes) if (!this.#isClosed) this.#events.onEnvelope(envelope)
    } catch (error) {
      const { onProtocolError } = this.#events
      if (onProtocolError !== undefined) onProtocolError(error)
      else
        this.#ports.logger.log('warn', `a connection is closed because of its last frame: ${messageOf(error)}`, {
          error,
        })
      this.close(messageOf(error))
    }
  }

  onClose(error: Error): void {
    this.#unsent = []
    this.close(error.message)
  }

  #flush(): void {
    if (this.#unsent.length === 0) return
    this.#connection.send(packr.pack(this.#unsent))
    this.#unsent = []
    this.#unsentBytes = 0
  }
}

function decodeUntrustedFrame(frame: Uint8Array): Envelope[] {
  // Not `unpack`, which for bytes behind the end puts all that it has read into a message, each name of a field each time.
  const [envelopes, ...more]: unknown[] = isPlain(frame, 'frame') ? packr.unpackMultiple(frame) : []
  if (more.length === 0 && Array.isArray(envelopes) && envelopes.every(isEnvelopeForHost)) return envelopes
  throw new Error('its frame is malformed')
}
