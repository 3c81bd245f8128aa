import { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import { HoldfastError } from '../../common/base/errors.js'
import { randomBelow } from '../../common/base/ports.js'
import type { Codec } from '../../common/protocol/codecs.js'
import { ConditionFailedError } from '../data/conditions.js'
import { encodeKey } from '../data/keys.js'
import type { BatchOperation } from '../types.js'
import { type BucketContext, callOf } from './context.js'
import type { Head } from './layout.js'
import type { BucketKey, BucketWriteOptions } from './types.js'

export const ID_LENGTH = 24
const LEASE_RENEWALS = 3

/** Returns the write that publishes a value, with the caller's conditions and TTL. */
export function putHead({ layout }: BucketContext, key: BucketKey, head: Head, options: BucketWriteOptions) {
  const { timeout: _timeout, signal: _signal, ...conditionsAndTtl } = options
  return { ...conditionsAndTtl, put: layout.head(key), value: head, codec: 'msgpack' } satisfies BatchOperation
}

/**
 * Writes one value in parts. The first batch also records the upload, so that a sweep can find every part, and the last
 * one also writes the head.
 *
 * If there are several batches, the first creates a lease, the last deletes it, and each in between renews it. All but
 * the first require that it exists. Once the lease is gone, no delayed request can therefore add a part or publish the
 * value, whatever any clock says.
 */
export class Upload {
  size = 0
  readonly #context: BucketContext
  readonly #key: BucketKey
  readonly #options: BucketWriteOptions
  readonly #id: string
  readonly #hash = createHash('sha256')
  /** The parts of the next batch. Only the last can have room left. */
  #buffered: { readonly bytes: Buffer; length: number }[] = []
  #partCount = 0
  #hasLease = false
  #renewedAtMs = 0

  constructor(context: BucketContext, key: BucketKey, options: BucketWriteOptions) {
    this.#context = context
    this.#key = key
    this.#options = options
    this.#id = Array.from({ length: ID_LENGTH }, () => randomBelow(context.core.random, 36).toString(36)).join('')
  }

  /** Adds bytes to the value. They are copied, so the caller may reuse its buffer afterwards. */
  async write(chunk: Uint8Array): Promise<void> {
    const { core, settings } = this.#context
    for (let offset = 0; offset < chunk.length;) {
      const part = await this.#partWithRoom()
      const piece = chunk.subarray(offset, offset + part.bytes.length - part.length)
      part.bytes.set(piece, part.length)
      part.length += piece.length
      offset += piece.length
      this.size += piece.length
    }
    // A slow source may not fill a batch before the lease expires.
    const leaseAgeMs = core.clock.monotonicMs() - this.#renewedAtMs
    if (this.#hasLease && leaseAgeMs > settings.leaseMs / LEASE_RENEWALS) await this.#flush()
  }

  /** Publishes the value, and returns its version. */
  async finish(codec: Codec): Promise<number> {
    const { layout, settings } = this.#context
    if (!this.#hasLease && this.size <= settings.inlineBytesMax) {
      const bytes = Buffer.concat(this.#buffered.map((part) => part.bytes.subarray(0, part.length)))
      return this.#send([putHead(this.#context, this.#key, { codec, bytes }, this.#options)])
    }
    const parts = this.#takeParts()
    const head = { codec, id: this.#id, size: this.size, parts: this.#partCount, sha256: this.#hash.digest('hex') }
    const release = { delete: layout.lease(this.#id), ifValue: true }
    const publish = putHead(this.#context, this.#key, head, this.#options)
    return this.#send([publish, this.#hasLease ? release : this.#record(), ...parts])
  }

  /** Lets the next sweep delete the parts. If this fails, the lease expires. */
  abandon(): void {
    const { db, layout } = this.#context
    if (this.#hasLease) db.delete(layout.lease(this.#id)).catch(() => {})
  }

  async #partWithRoom() {
    const { partBytes, partsPerRequest } = this.#context.settings
    const last = this.#buffered.at(-1)
    if (last !== undefined && last.length < partBytes) return last
    if (this.#buffered.length === partsPerRequest) await this.#flush()
    const part = { bytes: Buffer.allocUnsafe(partBytes), length: 0 }
    this.#buffered.push(part)
    return part
  }

  async #flush(): Promise<void> {
    const { core, layout, settings } = this.#context
    const lease = { put: layout.lease(this.#id), value: true, ttl: settings.leaseMs }
    const leaseWrites = this.#hasLease ? [{ ...lease, ifValue: true }] : [lease, this.#record()]
    this.#hasLease = true
    this.#renewedAtMs = core.clock.monotonicMs()
    await this.#send([...leaseWrites, ...this.#takeParts()]).catch((error: unknown) => {
      throw asDefinite(error, this.#options.signal)
    })
  }

  #record(): BatchOperation {
    return { put: this.#context.layout.upload(this.#id), value: this.#key }
  }

  #takeParts(): BatchOperation[] {
    const writes: BatchOperation[] = []
    for (const { bytes, length } of this.#buffered) {
      const value = bytes.subarray(0, length)
      this.#hash.update(value)
      writes.push({ put: this.#context.layout.part(this.#id, this.#partCount), value, codec: 'bytes' })
      this.#partCount++
    }
    this.#buffered = []
    return writes
  }

  async #send(operations: readonly BatchOperation[]): Promise<number> {
    const { db, layout, settings } = this.#context
    try {
      return (await db.batch(operations, { ...callOf(this.#options), codec: 'msgpack' })).version
    } catch (error) {
      const lease = encodeKey(layout.lease(this.#id))
      if (!(error instanceof ConditionFailedError && error.failed.some(({ key }) => encodeKey(key) === lease)))
        throw error
      const message = `the upload made no progress for ${settings.leaseMs} ms, and was given up; start it again`
      throw new HoldfastError('DEADLINE_EXCEEDED', message, { mayHaveBeenApplied: false })
    }
  }
}

/** Whether or not some parts were written, the value was certainly not stored. */
function asDefinite(error: unknown, signal: AbortSignal | undefined): unknown {
  if (!(error instanceof HoldfastError) || !error.mayHaveBeenApplied) return error
  const message = `the value was not stored, because the upload of a part did not finish: ${error.message}`
  return new HoldfastError(signal?.aborted ? 'CANCELLED' : 'UNAVAILABLE', message, {
    cause: error,
    mayHaveBeenApplied: false,
  })
}
