import { HoldfastError } from '../../src/common/base/errors.js'
import { encodeKey } from '../../src/client/data/keys.js'
import type { Codec, Holdfast } from '../../src/client/index.js'
import { type Line, readLines } from '../input/lines.js'
import { parseRow, type StoredRow } from './rows.js'

const BYTES_IN_FLIGHT_MAX = 16 * 1024 * 1024
/** Number of keys that are remembered to detect duplicates; about 100 bytes each. */
const KEYS_COMPARED_MAX = 1_000_000

export interface ImportOptions {
  readonly codec: Codec
  /** Maximum number of concurrent puts. */
  readonly inFlight: number
  readonly onProgress: (done: { readonly bytes: number; readonly rows: number }) => void
}

export interface Imported {
  readonly rows: number
  /** Number of rows that replaced an earlier row with the same key. */
  readonly replaced: number
}

/**
 * Puts all rows, many at a time. After the first failure no more rows are sent; once the puts in flight have ended,
 * that failure is thrown with its line number. It is safe to repeat an import.
 */
export async function importRows(
  db: Pick<Holdfast, 'put'>,
  input: AsyncIterable<Uint8Array>,
  options: ImportOptions,
): Promise<Imported> {
  const keys = new KeysSeen()
  const window = new Window(options.inFlight)
  let rows = 0
  let bytes = 0
  let failure: unknown = null
  const put = async ({ codec, key, value }: StoredRow, stored: string, line: Line): Promise<void> => {
    try {
      await db.put(key, value, { codec, raw: true })
      rows += 1
    } catch (error) {
      failure ??= atLine(error, line)
    } finally {
      window.leave(stored, line.text.length)
    }
  }
  const counted = countBytes(input, (count) => {
    bytes += count
    options.onProgress({ bytes, rows })
  })
  try {
    for await (const line of readLines(counted)) {
      if (failure !== null) break
      const row = parseRow(line, options.codec)
      const stored = encodeKey(row.key)
      keys.see(stored)
      await window.enter(stored, line.text.length)
      void put(row, stored, line)
    }
  } catch (error) {
    failure ??= error
  }
  await window.empty()
  if (failure !== null) throw withProgress(failure, rows)
  return { rows, replaced: keys.twice }
}

class KeysSeen {
  readonly #keys = new Set<string>()
  twice = 0

  see(key: string): void {
    if (this.#keys.has(key)) this.twice += 1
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

function atLine(error: unknown, line: Line): unknown {
  if (!(error instanceof HoldfastError)) return error
  return new HoldfastError(error.code, `line ${line.number}: ${error.message}`, { cause: error })
}

function withProgress(error: unknown, rows: number): unknown {
  if (!(error instanceof HoldfastError)) return error
  return new HoldfastError(error.code, `${error.message}. ${rows} rows were written before`, { cause: error })
}

/**
 * Limits the number and size of concurrent puts, and allows one at a time per key, so that the last of several lines
 * wins. For one producer.
 */
class Window {
  readonly #keys = new Set<string>()
  readonly #countMax: number
  #bytes = 0
  #wake: (() => void) | null = null

  constructor(countMax: number) {
    this.#countMax = countMax
  }

  async enter(key: string, bytes: number): Promise<void> {
    while (!this.#hasRoom(key, bytes)) await this.#left()
    this.#keys.add(key)
    this.#bytes += bytes
  }

  #hasRoom(key: string, bytes: number): boolean {
    if (this.#keys.size === 0) return true
    return !this.#keys.has(key) && this.#keys.size < this.#countMax && this.#bytes + bytes <= BYTES_IN_FLIGHT_MAX
  }

  leave(key: string, bytes: number): void {
    this.#keys.delete(key)
    this.#bytes -= bytes
    const wake = this.#wake
    this.#wake = null
    wake?.()
  }

  async empty(): Promise<void> {
    while (this.#keys.size > 0) await this.#left()
  }

  #left(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }
}
