import http2 from 'node:http2'
import { streamMethods } from '../../src/common/grpc/methods.js'

/**
 * A client stream without the grpc library, which would read ahead by itself: it sends what it is given, and reads
 * replies only on request.
 */
export class RawStream {
  readonly #session: http2.ClientHttp2Session
  readonly #stream: http2.ClientHttp2Stream
  isClosed = false

  constructor(address: string) {
    this.#session = http2.connect(`http://${address}`).on('error', () => {})
    const headers = {
      ':method': 'POST',
      ':path': streamMethods.connect.path,
      'content-type': 'application/grpc',
      te: 'trailers',
    }
    this.#stream = this.#session.request(headers).on('error', () => {})
    this.#session.once('close', () => {
      this.isClosed = true
    })
  }

  /** Reads and discards replies. */
  read(): void {
    this.#stream.resume()
  }

  /** `framed`: a result of `framed()`, which may be sent on many streams. */
  send(framed: Buffer): Promise<void> {
    return new Promise((resolve) => this.#stream.write(framed, () => resolve()))
  }

  close(): void {
    this.#session.destroy()
  }
}

/** A gRPC message: uncompressed, with its length in front. */
export function framed(message: Buffer): Buffer {
  const head = Buffer.alloc(5)
  head.writeUInt32BE(message.length, 1)
  return Buffer.concat([head, message])
}
