import http2 from 'node:http2'
import { streamMethods } from '../../src/common/grpc/methods.js'

/**
 * A client stream over plain HTTP/2, which reads responses only after `read()`. grpc-js would read ahead, so it cannot
 * play a stalled client.
 */
export class RawStream {
  readonly #session: http2.ClientHttp2Session
  readonly #stream: http2.ClientHttp2Stream

  constructor(address: string) {
    this.#session = http2.connect(`http://${address}`).on('error', () => {})
    const headers = {
      ':method': 'POST',
      ':path': streamMethods.connect.path,
      'content-type': 'application/grpc',
      te: 'trailers',
    }
    this.#stream = this.#session.request(headers).on('error', () => {})
  }

  /** Reads and discards responses. */
  read(): void {
    this.#stream.resume()
  }

  /** Sends one or more messages encoded by `grpcFrame`. */
  send(frames: Buffer): Promise<void> {
    return new Promise((resolve) => this.#stream.write(frames, () => resolve()))
  }

  close(): void {
    this.#session.destroy()
  }
}

/** Adds gRPC's five-byte prefix to a message: a compression flag of 0, and the length. */
export function grpcFrame(message: Buffer): Buffer {
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(message.length, 1)
  return Buffer.concat([prefix, message])
}
