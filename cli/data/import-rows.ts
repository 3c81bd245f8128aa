import { decodeKey, encodeKey, isStoredKey } from '../../src/client/data/keys.js'
import type { Codec, Holdfast } from '../../src/client/index.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { type RowText, readRows } from '../input/json-rows.js'
import { type ImportWrite, ImportWriter } from './import-writer.js'
import { parseRow } from './rows.js'

const BYTES_IN_FLIGHT_MAX = 16 * 1024 * 1024
/** Number of keys that are remembered to detect duplicates; about 100 bytes each. */
const KEYS_COMPARED_MAX = 1_000_000

export interface ImportOptions {
  /** Names the input in errors. */
  readonly name: string
  readonly codec: Codec
  /** Maximum number of concurrent puts. */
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
 * Writes all rows of a stream of JSON with concurrent puts. After the first failure it sends no more rows, waits for
 * the puts in flight, and throws that failure with its line number. An import is safe to repeat.
 */
export async function importRows(
  db: Holdfast,
  input: AsyncIterable<Uint8Array>,
  options: ImportOptions,
): Promise<ImportResult> {
  const keys = new DuplicateCounter()
  const limiter = new PutLimiter(options.concurrency)
  const writer = new ImportWriter(db)
  let rows = 0
  let skipped = 0
  let expired = 0
  let bytes = 0
  let failure: unknown = null
  const put = async (write: ImportWrite, stored: string, source: RowText): Promise<void> => {
    try {
      await write.run()
      rows += 1
    } catch (error) {
      failure ??= atLine(error, source.line)
    } finally {
      limiter.release(stored, source.text.length)
    }
  }
  const counted = countBytes(input, (count) => {
    bytes += count
    options.onProgress({ bytes, rows })
  })
  try {
    for await (const source of readRows(counted, options.name)) {
      if (failure !== null) break
      const row = parseRow(source, options.codec)
      const stored = encodeKey(row.key)
      // A tuple may have been given as its stored bytes.
      const write = writer.writeOf(isStoredKey(row.key) ? { ...row, key: decodeKey(stored) } : row)
      if (write === null) {
        skipped += 1
        continue
      }
      keys.add(stored)
      if (row.expiresAt !== undefined && row.expiresAt <= Date.now()) expired += 1
      await limiter.acquire(stored, source.text.length)
      const written = put(write, stored, source)
      if (write.isOrdered) await written
    }
    writer.finish()
  } catch (error) {
    failure ??= error
  }
  await limiter.drain()
  if (failure !== null) throw withProgress(failure, rows)
  return { rows, replaced: keys.duplicates, skipped, expired }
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

function atLine(error: unknown, line: number): unknown {
  if (!(error instanceof HoldfastError)) return error
  return new HoldfastError(error.code, `line ${line}: ${error.message}`, { cause: error })
}

function withProgress(error: unknown, rows: number): unknown {
  if (!(error instanceof HoldfastError)) return error
  return new HoldfastError(error.code, `${error.message}. ${rows} rows were written before the import stopped`, {
    cause: error,
  })
}

/**
 * Limits the number and total size of concurrent puts. It admits only one put per key at a time, so that the last line
 * with a key wins. Only one caller may wait on it at a time.
 */
class PutLimiter {
  readonly #keys = new Set<string>()
  readonly #countMax: number
  #bytes = 0
  #onRelease: (() => void) | null = null

  constructor(countMax: number) {
    this.#countMax = countMax
  }

  async acquire(key: string, bytes: number): Promise<void> {
    while (!this.#hasCapacity(key, bytes)) await this.#nextRelease()
    this.#keys.add(key)
    this.#bytes += bytes
  }

  #hasCapacity(key: string, bytes: number): boolean {
    if (this.#keys.size === 0) return true
    return !this.#keys.has(key) && this.#keys.size < this.#countMax && this.#bytes + bytes <= BYTES_IN_FLIGHT_MAX
  }

  release(key: string, bytes: number): void {
    this.#keys.delete(key)
    this.#bytes -= bytes
    const onRelease = this.#onRelease
    this.#onRelease = null
    onRelease?.()
  }

  async drain(): Promise<void> {
    while (this.#keys.size > 0) await this.#nextRelease()
  }

  #nextRelease(): Promise<void> {
    return new Promise((resolve) => {
      this.#onRelease = resolve
    })
  }
}
