import { Packr } from 'msgpackr'
import { keepingByteOrderMarks } from '../../../client/data/byte-order-marks.js'
import { isSafeMsgpack } from '../../../common/base/msgpack.js'
import { messageOf } from '../../model/entity/calls/outcome.js'
import type { Envelope } from '../base/messages.js'
import type { AppPorts, HostConnection, HostConnectionEvents } from '../base/ports.js'
import { type ReceivedEnvelope, toReceivedEnvelope } from './frame-validation.js'

/** With msgpackr's record extension, field names are encoded only once per frame. */
const packr = new Packr({ useRecords: true })

interface ChannelEvents {
  /** Handles a received envelope. Throwing closes the connection. */
  onEnvelope(envelope: ReceivedEnvelope): void
  onClose(reason: string): void
  /** Called when a received frame causes the connection to be closed. By default a warning is logged. */
  readonly onProtocolError?: ((error: unknown) => void) | undefined
}

/**
 * Sends and receives *envelopes*, the messages of the host protocol, on one connection. Envelopes that are sent in the
 * same event loop tick are batched into one frame.
 */
export class Channel implements HostConnectionEvents {
  /**
   * The number of ping intervals since the last received frame, incremented by the channel's owner. Counting ticks
   * instead of time avoids blaming the peer when this process was paused.
   */
  silentTicks = 0
  readonly #ports: AppPorts
  readonly #events: ChannelEvents
  readonly #connection: HostConnection
  /**
   * The fields of inbound envelopes are validated, because anyone may connect. The fields of a host's replies are not
   * validated.
   */
  readonly #isInbound: boolean
  #unsent: Envelope[] = []
  #unsentBytes = 0
  #lastSentVersion = 0
  #isClosed = false

  /** `to` is an address to dial, or an accepted connection. */
  constructor(ports: AppPorts, to: string | HostConnection, events: ChannelEvents) {
    this.#ports = ports
    this.#events = events
    this.#isInbound = typeof to !== 'string'
    this.#connection = typeof to === 'string' ? ports.network.connect(to, this) : to
  }

  send(envelope: Envelope, bytes = 0): void {
    if (this.#isClosed) return
    if (this.#ports.limits.exceeds('messageBytesTarget', this.#unsentBytes + bytes)) this.#flush()
    this.#unsent.push(envelope)
    if (this.#unsent.length === 1) this.#ports.clock.defer(() => this.#flush())
    this.#unsentBytes += bytes
  }

  /**
   * Sends an envelope preceded by the highest store version (a timestamp) that this host has seen. Whatever the peer
   * writes afterward gets a higher version, regardless of clock skew between nodes.
   *
   * This keeps backups consistent, since a backup has all writes up to one version. If it has the receiver's commit of
   * a message between entities, it also has the commit that sent the message. If it has the sender's note that the
   * message was delivered, it also has the receiver's commit.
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
      const decoded = decodeFrame(frame)
      const envelopes = this.#isInbound ? decoded.map(toReceivedEnvelope) : (decoded as Envelope[])
      for (const envelope of envelopes) if (!this.#isClosed) this.#events.onEnvelope(envelope)
    } catch (error) {
      this.fail(error)
    }
  }

  /** Closes the connection, because something that it has received could not be handled. */
  fail(error: unknown): void {
    const { onProtocolError } = this.#events
    if (onProtocolError !== undefined) onProtocolError(error)
    else
      this.#ports.logger.log('warn', `closing a connection after an invalid frame: ${messageOf(error)}`, {
        error,
      })
    this.close(messageOf(error))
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

/**
 * Decodes the envelopes of a frame, in time and memory that are linear in its size. Replies need that as much as
 * requests, because the console and the CLI call the hosts of any app (decision 0232).
 */
export function decodeFrame(frame: Uint8Array): unknown[] {
  // Avoid `unpack`: on trailing bytes it serializes everything decoded into its error message, repeating every field
  // name, so a small frame could produce a huge string.
  const [envelopes, ...more]: unknown[] = isSafeMsgpack(frame, 'frame')
    ? packr.unpackMultiple(keepingByteOrderMarks(frame, 'frame'))
    : []
  if (more.length === 0 && Array.isArray(envelopes)) return envelopes
  throw new Error('its frame is malformed')
}
