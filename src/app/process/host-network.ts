/**
 * Carries the calls between an app's processes over gRPC. Each frame is a protobuf message with one field. That field
 * holds envelopes, which the runtime has already encoded.
 */
import type { Writable } from 'node:stream'
import type grpc from '@grpc/grpc-js'
import type { Logger } from '../../common/base/ports.js'
import { principalOf } from '../../common/grpc/auth-interceptor.js'
import type { Dialer } from '../../common/grpc/dialer.js'
import { listen } from '../../common/grpc/listener.js'
import { hostMethods } from '../../common/grpc/methods.js'
import { simplifyDetails } from '../../common/grpc/statuses.js'
import { listenOnPort, type PortRange } from '../../common/process/port-range.js'
import { Reader } from '../../common/protocol/wire/reader.js'
import { bytes, Writer } from '../../common/protocol/wire/writer.js'
import type { ListenerTls } from '../../common/security/acceptor.js'
import type { Authenticate } from '../../common/security/credentials.js'
import type { HostConnection, HostConnectionEvents, HostListener, HostNetwork } from '../runtime/base/ports.js'

/** The protobuf tag of a frame's only field, which has the number 1 and the type `bytes`. */
const ENVELOPES = bytes(1)
/** A connection is aborted if its peer leaves this many bytes unread. Its requests are then retried. */
const UNSENT_BYTES_MAX = 512 * 1024 * 1024
/** How long a closed connection may take to flush its last frames. */
const LINGER_MS = 1_000

const writer = new Writer()

interface Options {
  /** The interface to listen on. */
  readonly host: string
  readonly port: number | PortRange
  /** Returns the address to advertise, given the port that was bound. */
  addressOf(port: number): string
  readonly logger: Logger
  readonly dialer: Dialer
  readonly tls: ListenerTls | null
  readonly admit: Authenticate
}

/** The production `HostNetwork`. Each connection is one bidirectional gRPC stream on its own HTTP/2 connection. */
export class GrpcHostNetwork implements HostNetwork {
  readonly #options: Options

  constructor(options: Options) {
    this.#options = options
  }

  async listen(accept: Parameters<HostNetwork['listen']>[0]): Promise<HostListener> {
    const connect = (call: grpc.ServerDuplexStream<Buffer, Buffer>) => {
      const peer = call.getPeer()
      const stream = new FrameStream(call, () => listener.disconnect(peer))
      stream.start(accept(stream, principalOf(call)))
    }
    const addServices = (server: grpc.Server) => server.addService(hostMethods, { connect })
    const listener = await listenOnPort(this.#options.port, (port) => listen({ ...this.#options, port, addServices }))
    return { address: this.#options.addressOf(listener.port), close: () => listener.close(LINGER_MS) }
  }

  connect(address: string, events: HostConnectionEvents): HostConnection {
    const { dialer } = this.#options
    const client = dialer.client(address)
    const { path, requestSerialize, responseDeserialize } = hostMethods.connect
    const call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, dialer.metadata())
    call.on('status', () => client.close())
    const stream = new FrameStream(call, () => call.cancel())
    stream.start(events)
    return stream
  }
}

/** Either end of one connection. `abort` drops the connection without flushing it. */
class FrameStream implements HostConnection {
  readonly #call: Writable
  readonly #abort: () => void
  #unsentBytes = 0
  #isClosed = false

  constructor(call: Writable, abort: () => void) {
    this.#call = call
    this.#abort = abort
  }

  start(events: HostConnectionEvents): void {
    const fail = (reason: string) => {
      if (this.#isClosed) return
      this.close()
      events.onClose(new Error(reason))
    }
    this.#call.on('data', (frame: Buffer) => {
      const envelopes = envelopesOf(frame)
      if (envelopes === null) fail('a frame is malformed')
      else if (!this.#isClosed) events.onFrame(envelopes)
    })
    this.#call.on('error', (error: grpc.ServiceError) => fail(simplifyDetails(error.details ?? error.message)))
    for (const event of ['end', 'cancelled']) this.#call.on(event, () => fail('the connection has ended'))
  }

  send(envelopes: Uint8Array): void {
    if (this.#isClosed) return
    if (this.#unsentBytes > UNSENT_BYTES_MAX) return this.#abort()
    writer.bytes(ENVELOPES, envelopes)
    const frame = writer.take()
    this.#unsentBytes += frame.length
    this.#call.write(frame, () => {
      this.#unsentBytes -= frame.length
    })
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#call.end()
    setTimeout(this.#abort, LINGER_MS).unref()
  }
}

function envelopesOf(frame: Buffer): Uint8Array | null {
  try {
    const reader = new Reader(frame)
    return reader.next() === ENVELOPES ? reader.view() : null
  } catch {
    return null
  }
}
