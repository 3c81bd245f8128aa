/**
 * Keeps a `Buffer` apart from a `Uint8Array`. Neither can stand in for the other: `toString('base64')`
 * works only on a Buffer, and `slice` copies only a Uint8Array.
 *
 * A Buffer is MessagePack extension 73. A new tag of extension 72, which has maps and sets, would be read as a Set by
 * older clients, whereas an unknown extension is refused.
 */
import { Buffer } from 'node:buffer'
import { addExtension } from 'msgpackr'
import { BUFFER_EXTENSION } from '../../common/base/msgpack.js'

/** Replaces a Buffer for the encoder. Extensions are global, so one for `Buffer` itself would affect other libraries. */
export class EncodableBuffer {
  readonly bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }
}

addExtension({
  Class: EncodableBuffer,
  type: BUFFER_EXTENSION,
  pack: ({ bytes }: EncodableBuffer) => bytes,
  unpack: copyToBuffer,
})

export function isBuffer(value: unknown): boolean {
  return Buffer.isBuffer(value)
}

/** Unlike `Buffer.from`, this never uses Node's shared pool, so the copy's `buffer` holds nothing else. */
export function copyToBuffer(bytes: Uint8Array): Uint8Array {
  return Buffer.from(new Uint8Array(bytes).buffer)
}

/** Copies a Buffer to a Buffer, and a Uint8Array to a Uint8Array. */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  return isBuffer(bytes) ? copyToBuffer(bytes) : new Uint8Array(bytes)
}

/** Returns zeroed bytes of the same class as `model`. */
export function allocateLike(model: Uint8Array, length: number): Uint8Array {
  return isBuffer(model) ? Buffer.alloc(length) : new Uint8Array(length)
}
