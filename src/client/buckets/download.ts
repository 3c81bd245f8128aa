import { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import { formatArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Codec } from '../../common/protocol/codecs.js'
import type { Entry } from '../data/entries.js'
import type { Snapshot, SnapshotHandle } from '../transactions/types.js'
import type { CallOptions } from '../types.js'
import { BUCKET_SETTINGS, type BucketContext } from './context.js'
import { type BucketLayout, type Head, type PartsHead, type RowSpan, spanOfRow } from './layout.js'
import type { BucketInfo, BucketKey, BucketStream } from './types.js'

export function infoOf(key: BucketKey, { value: head, version, expiresAt }: Entry<Head>): BucketInfo {
  const size = 'id' in head ? head.size : head.bytes.length
  return { key, size, version, codec: head.codec, ...(expiresAt !== undefined && { expiresAt }) }
}

/**
 * Opens the value whose head was just read, or a later one. Returns undefined if the key has been deleted since.
 *
 * A sweep deletes parts only after it has seen that their head is gone, and so at a higher version. A snapshot that has
 * a head therefore has all its parts, and keeps them for as long as it is open.
 */
export async function openValue(
  context: BucketContext,
  key: BucketKey,
  head: Entry<Head>,
  call: CallOptions,
): Promise<BucketStream | undefined> {
  const { layout } = context
  if (!('id' in head.value)) return new Download(context, key, head, null)
  const first = await openInSnapshot(context, key, layout.parts(head.value.id), call)
  if (first === undefined || first.id === head.value.id || first.id === null) return first
  await first.close()
  // The value was replaced. Covering the parts of all values can involve many ranges, but cannot lose the race again.
  return openInSnapshot(context, key, layout.parts(), call)
}

async function openInSnapshot(context: BucketContext, key: BucketKey, parts: RowSpan, call: CallOptions) {
  const row = context.layout.head(key)
  const snapshot = await context.db.openSnapshot([spanOfRow(row), parts], call)
  let download: Download | undefined
  try {
    const head = await snapshot.getEntry<Head>(row)
    download = head && new Download(context, key, head, snapshot)
    return download
  } finally {
    if (download === undefined) await snapshot.close()
  }
}

/** Opens a value in a snapshot that has its parts, if it has any, and leaves that snapshot open. */
export function openListed(
  context: DownloadContext,
  key: BucketKey,
  head: Entry<Head>,
  snapshot: Snapshot | null,
): BucketStream {
  const borrowed: PartSource | null = snapshot && {
    getMany: (keys, options) => snapshot.getMany(keys, options),
    close: async () => {},
  }
  return new Download(context, key, head, borrowed)
}

/** Reads the bytes of a value as of a snapshot that covers its bucket, and leaves that snapshot open. */
export async function readInSnapshot(
  snapshot: Snapshot,
  layout: BucketLayout,
  key: BucketKey,
): Promise<Uint8Array | undefined> {
  const head = await snapshot.getEntry<Head>(layout.head(key))
  if (head === undefined) return undefined
  const download = openListed({ layout, settings: BUCKET_SETTINGS }, key, head, snapshot)
  return Buffer.concat(await Array.fromAsync(download))
}

type DownloadContext = Pick<BucketContext, 'layout' | 'settings'>
type PartSource = Pick<SnapshotHandle, 'getMany' | 'close'>

class Download implements BucketStream {
  declare readonly key: BucketKey
  declare readonly size: number
  declare readonly version: number
  declare readonly codec: Codec
  readonly #context: DownloadContext
  readonly #head: Head
  readonly #snapshot: PartSource | null
  #isUsed = false

  constructor(context: DownloadContext, key: BucketKey, head: Entry<Head>, snapshot: PartSource | null) {
    Object.assign(this, infoOf(key, head))
    this.#context = context
    this.#head = head.value
    this.#snapshot = snapshot
  }

  /** The id of the value's parts, if it has any. */
  get id(): string | null {
    return 'id' in this.#head ? this.#head.id : null
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array, void> {
    if (this.#isUsed)
      throw new HoldfastError('INVALID_ARGUMENT', 'the stream was already read or closed; call getStream again')
    this.#isUsed = true
    try {
      if ('id' in this.#head) yield* this.#readParts(this.#head)
      else if (this.size > 0) yield this.#head.bytes
    } finally {
      await this.close()
    }
  }

  toReadableStream(): ReadableStream<Uint8Array> {
    const chunks = this[Symbol.asyncIterator]()
    return new ReadableStream({
      async pull(controller) {
        const next = await chunks.next()
        if (next.done) controller.close()
        else controller.enqueue(next.value)
      },
      cancel: () => this.close(),
    })
  }

  async close(): Promise<void> {
    this.#isUsed = true
    await this.#snapshot?.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async *#readParts({ id, parts, sha256 }: PartsHead): AsyncGenerator<Uint8Array, void> {
    const { layout, settings } = this.#context
    const hash = createHash('sha256')
    let bytes = 0
    for (let from = 0; from < parts; from += settings.partsPerRequest) {
      const count = Math.min(settings.partsPerRequest, parts - from)
      const keys = Array.from({ length: count }, (_, offset) => layout.part(id, from + offset))
      const page = await this.#snapshot!.getMany<Uint8Array>(keys, { raw: true })
      for (const [offset, part] of page.entries()) {
        if (part === undefined) throw this.#damaged(`part ${from + offset} of ${parts} is missing`)
        hash.update(part)
        bytes += part.length
      }
      // Check before the last bytes are passed on, so that a damaged value never arrives at its full length.
      const isAtEnd = from + count === parts || bytes >= this.size
      if (isAtEnd && hash.copy().digest('hex') !== sha256) throw this.#damaged('its checksum does not match')
      yield* page as Uint8Array[]
    }
  }

  #damaged(problem: string): HoldfastError {
    const cause = "rows under the bucket's prefix were changed or lost; store the value again"
    const message = `the value of ${formatArgument(this.key)} is damaged, because ${problem}: ${cause}`
    return new HoldfastError('DATA_LOSS', message, { mayHaveBeenApplied: false })
  }
}
