import { decodeKey, encodeKey, isStoredKey } from '../../src/client/data/keys.js'
import type { Codec, Holdfast } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { readRows } from '../input/json-rows.js'
import { ImportPipeline } from './import-pipeline.js'
import { ImportWriter } from './import-writer.js'
import { parseRow } from './rows.js'

export const IMPORT_CONCURRENCY_DEFAULT = 2_000
/** Number of keys that are remembered to detect duplicates; about 100 bytes each. */
const KEYS_COMPARED_MAX = 1_000_000

export interface ImportOptions {
  /** Names the input in errors. */
  readonly name: string
  readonly codec: Codec
  /** Maximum number of rows that are being written at once. */
  readonly concurrency: number
  readonly onProgress: (done: { readonly bytes: number; readonly rows: number }) => void
}

export interface ImportResult {
  readonly rows: number
  /** Number of rows that replaced an earlier row with the same key. */
  readonly replaced: number
  /** Number of locks and index entries, which are not copied. */
  readonly skipped: number
  /** Number of rows whose deadline had passed, which leaves their keys without a value. */
  readonly expired: number
}

/**
 * Writes all rows of a stream of JSON in batches. After the first failure it sends no more rows, waits for the batches
 * in flight, and throws that failure with its line number. An import is safe to repeat.
 */
export async function importRows(
  db: Holdfast,
  input: AsyncIterable<Uint8Array>,
  options: ImportOptions,
): Promise<ImportResult> {
  const keys = new DuplicateCounter()
  const pipeline = new ImportPipeline(options.concurrency)
  const writers = new ImportWriter(db)
  let skipped = 0
  let expired = 0
  let bytes = 0
  let inputFailure: unknown = null
  const counted = countBytes(input, (count) => {
    // A pipe may now pause for any time, so the rows must not wait for more.
    pipeline.flush()
    bytes += count
    options.onProgress({ bytes, rows: pipeline.written })
  })
  try {
    for await (const source of readRows(counted, options.name)) {
      if (pipeline.hasFailed) break
      const parsed = parseRow(source, options.codec)
      const key = encodeKey(parsed.key)
      // A tuple may have been given as its stored bytes.
      const row = isStoredKey(parsed.key) ? { ...parsed, key: decodeKey(key) } : parsed
      const writer = writers.writerOf(row, key)
      if (writer === null) {
        skipped += 1
        continue
      }
      keys.add(key)
      if (row.expiresAt !== undefined && row.expiresAt <= Date.now()) expired += 1
      while (!pipeline.maybeAdd({ row, key, line: source.line, writer })) await pipeline.makeRoom()
      if (writer.isOrdered) await pipeline.drain()
    }
    writers.finish()
  } catch (error) {
    inputFailure = error
  }
  await pipeline.drain()
  const failure = pipeline.failure ?? inputFailure
  if (failure !== null) throw withProgress(failure, pipeline.written)
  return { rows: pipeline.written, replaced: keys.duplicates, skipped, expired }
}

class DuplicateCounter {
  readonly #keys = new Set<string>()
  duplicates = 0

  add(key: string): void {
    if (this.#keys.has(key)) this.duplicates += 1
    else if (this.#keys.size < KEYS_COMPARED_MAX) this.#keys.add(key)
  }
}

async function* countBytes(
  chunks: AsyncIterable<Uint8Array>,
  count: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    yield chunk
    count(chunk.length)
  }
}

function withProgress(error: unknown, rows: number): unknown {
  if (!(error instanceof HoldfastError)) return error
  return new HoldfastError(error.code, `${error.message}. ${rows} rows were written before the import stopped`, {
    cause: error,
  })
}
