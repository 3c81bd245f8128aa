import { writeInHalves } from '../../src/client/in-halves.js'
import { type ErrorCode, HoldfastError } from '../../src/common/base/errors.js'
import type { Key } from '../../src/common/base/ids.js'
import type { RowWriter } from './import-writer.js'
import type { StoredRow } from './rows.js'

const ROUND_BYTES_MAX = 8 * 1024 * 1024
/** A batch stays well below the limits of one write, even with the index entries of its rows. */
const BATCH_ROWS_MAX = 1_000
const BATCH_BYTES_MAX = 512 * 1024
/** The errors that one row of a batch, or its size, can cause. Any other is reported at the batch's first line. */
const ROW_ERRORS: readonly ErrorCode[] = [
  'CONDITION_FAILED',
  'CONFLICT',
  'INVALID_ARGUMENT',
  'PERMISSION_DENIED',
  'TOO_LARGE',
]

export interface PendingRow {
  readonly row: StoredRow
  readonly key: Key
  readonly line: number
  readonly writer: RowWriter
}

/**
 * Writes rows in rounds, and collects the next round while one is running. The rows of a round have different keys,
 * and are written in concurrent batches. Rounds do not overlap, so the last row with a key wins. Only one caller may
 * wait on it at a time.
 */
export class ImportPipeline {
  /** The number of rows that have been stored. */
  written = 0
  readonly #rowsMax: number
  #next = new Map<Key, PendingRow>()
  #nextBytes = 0
  #running: Promise<void> | null = null
  #failure: { readonly line: number; readonly error: unknown } | null = null

  /** `rowsMax` is the size of a round. */
  constructor(rowsMax: number) {
    this.#rowsMax = rowsMax
  }

  /** The error of the first line that could not be written. No round begins after it. */
  get failure(): unknown {
    return this.#failure && atLine(this.#failure.error, this.#failure.line)
  }

  get hasFailed(): boolean {
    return this.#failure !== null
  }

  /** Adds a row to the next round, unless that must begin first. */
  maybeAdd(pending: PendingRow): boolean {
    const isFull = this.#next.size >= this.#rowsMax || this.#nextBytes >= ROUND_BYTES_MAX
    if (isFull || this.#next.has(pending.key)) return false
    this.#next.set(pending.key, pending)
    this.#nextBytes += bytesOf(pending)
    return true
  }

  /** Waits until the collected rows are being written. */
  async makeRoom(): Promise<void> {
    await this.#running
    this.flush()
  }

  /** Begins the next round if none is running. Otherwise it begins when that one ends. */
  flush(): void {
    if (this.#running !== null || this.#next.size === 0) return
    const batches = this.hasFailed ? [] : batchesOf(this.#next.values())
    this.#next = new Map()
    this.#nextBytes = 0
    this.#running = Promise.all(batches.map((batch) => this.#write(batch))).then(() => {
      this.#running = null
      this.flush()
    })
  }

  async drain(): Promise<void> {
    this.flush()
    while (this.#running !== null) await this.#running
  }

  async #write(batch: readonly PendingRow[]): Promise<void> {
    const { writer } = batch[0]!
    let done = 0
    try {
      await writeInHalves(batch, ROW_ERRORS, async (part) => {
        await writer.write(part.map(({ row }) => row))
        done += part.length
        this.written += part.length
      })
    } catch (error) {
      const { line } = batch[done]!
      if (this.#failure === null || line < this.#failure.line) this.#failure = { line, error }
    }
  }
}

/** Groups the rows that have the same writer, in the order of their lines. */
function batchesOf(rows: Iterable<PendingRow>): PendingRow[][] {
  const batches: PendingRow[][] = []
  for (const group of Map.groupBy(rows, ({ writer }) => writer).values()) {
    let batch: PendingRow[] = []
    let bytes = 0
    for (const row of group) {
      if (batch.length === BATCH_ROWS_MAX || bytes >= BATCH_BYTES_MAX) {
        batches.push(batch)
        batch = []
        bytes = 0
      }
      batch.push(row)
      bytes += bytesOf(row)
    }
    batches.push(batch)
  }
  return batches
}

function bytesOf({ key, row }: PendingRow): number {
  return key.length + row.value.length
}

function atLine(error: unknown, line: number): unknown {
  if (!(error instanceof HoldfastError)) return error
  return new HoldfastError(error.code, `line ${line}: ${error.message}`, { cause: error })
}
