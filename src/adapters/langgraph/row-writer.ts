import { createHash, randomUUID } from 'node:crypto'
import type { SerializerProtocol } from '@langchain/langgraph-checkpoint'
import type { BatchOperation, Holdfast } from '../../client/index.js'
import type { Layout, StoredValue } from './layout.js'

/** A list that grows at its end keeps all its chunks except the last, so each step stores up to this much again. */
const CHUNK_BYTES = 32 * 1024
/** This leaves half of a batch for the keys and the row. */
const CHUNKS_PER_BATCH = 64
const INLINE_VALUE_BYTES_MAX = 2 * 1024
const INLINE_ROW_BYTES_MAX = 128 * 1024

export interface SaverContext {
  readonly db: Holdfast
  readonly layout: Layout
  readonly serde: SerializerProtocol
}

/** Collects the values of one row, and then writes the row together with their chunks. */
export class RowWriter {
  readonly #context: SaverContext
  readonly #threadId: string
  readonly #existing: ReadonlySet<string>
  readonly #chunks = new Map<string, Uint8Array>()
  #inlineBytes = 0

  /** The chunks of the `existing` values are not written again. The caller's conditions must ensure that they exist. */
  constructor(context: SaverContext, threadId: string, existing: readonly StoredValue[] = []) {
    this.#context = context
    this.#threadId = threadId
    this.#existing = new Set(existing.flatMap((value) => ('chunks' in value ? value.chunks : [])))
  }

  /** Serializes a value, and returns what the row must hold for it. */
  async add(value: unknown): Promise<StoredValue> {
    const [type, bytes] = await this.#context.serde.dumpsTyped(value)
    if (bytes.length <= INLINE_VALUE_BYTES_MAX && this.#inlineBytes + bytes.length <= INLINE_ROW_BYTES_MAX) {
      this.#inlineBytes += bytes.length
      return { type, bytes: new Uint8Array(bytes) }
    }
    const chunks: string[] = []
    for (let start = 0; start < bytes.length; start += CHUNK_BYTES) {
      const chunk = bytes.subarray(start, start + CHUNK_BYTES)
      const hash = createHash('sha256').update(chunk).digest('base64url')
      // The bytes may be the caller's own, which could change after they were hashed.
      if (!this.#existing.has(hash)) this.#chunks.set(hash, new Uint8Array(chunk))
      chunks.push(hash)
    }
    return { type, chunks }
  }

  /**
   * Executes `operations` atomically, once all chunks exist.
   *
   * @throws ConditionFailedError if one of their conditions does not hold, or the thread was deleted meanwhile.
   */
  async commit(operations: readonly BatchOperation[]): Promise<void> {
    const { db, layout } = this.#context
    const puts = [...this.#chunks].map(([hash, value]) => {
      return { put: layout.key('chunks', this.#threadId, hash), value, codec: 'bytes' } as const
    })
    const send = (batch: readonly BatchOperation[]) => db.batch(batch, { codec: 'msgpack' })
    if (puts.length <= CHUNKS_PER_BATCH) {
      await send([...puts, ...operations])
      return
    }
    // Deleting the thread removes this marker before any chunk. While it exists, so do the chunks that followed it.
    const marker = layout.key('uploads', this.#threadId, randomUUID())
    await send([{ put: marker, value: true }])
    try {
      while (puts.length > 0) await send([{ check: marker, ifValue: true }, ...puts.splice(0, CHUNKS_PER_BATCH)])
      await send([{ delete: marker, ifValue: true }, ...operations])
    } catch (error) {
      // A marker that stays behind is deleted with its thread.
      db.delete(marker).catch(() => {})
      throw error
    }
  }
}
