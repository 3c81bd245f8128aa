import { assert } from '../../../common/base/assert.js'
import {
  BLOCK_BYTES,
  dataView,
  HEADER_BYTES,
  isSparse,
  PADDING,
  RECORD_HEADER_BYTES,
  ROW_BYTES,
  recordCrc,
  roundUp,
  SECTOR_BYTES,
  SPARSE_RUN_BYTES,
  writeHeaders,
  writeRow,
} from './layout.js'
import type { WalRecord } from './records.js'

/**
 * A batch encoded in the staging buffer. Its headers are added later by `seal`, because they contain its position in
 * the WAL.
 */
export interface EncodedWalBatch {
  readonly length: number
  readonly records: readonly WalRecord[]
  /** Offset of each record's header from the start of the batch. */
  readonly offsets: readonly number[]
  readonly recordsEnd: number
  readonly backAt: number
  readonly sparseRuns: number
}

export interface BatchLocation {
  readonly number: number
  readonly segment: number
  readonly offset: number
  readonly segmentBytes: number
  /** The next batch is at most 2^nextSizeLog2 bytes long, which bounds recovery's search for a torn write. */
  readonly nextSizeLog2: number
}

const STAGING_BYTES = 256 * 1024
const SMALL_BATCHES_BEFORE_SHRINK = 256

/**
 * Encodes WAL batches directly into memory shared with the sync thread, so that each payload is copied only once. Each
 * `encode` overwrites the previous batch. Oversized batches use an ordinary buffer instead, which can be freed promptly
 * (see SyncThread.write).
 *
 * A batch consists of a table of contents, the records, and a second ("back") copy of the table at offset `backAt`. The
 * back copy also lists the "sparse" sectors, whose real content is zeros, so that recovery does not mistake them for a
 * torn write. See layout.ts.
 */
export class BatchEncoder {
  readonly #shared = new Uint8Array(new SharedArrayBuffer(STAGING_BYTES))
  #staging: Uint8Array = this.#shared
  #view = dataView(this.#staging)
  #smallBatches = 0
  readonly #padding = new Uint8Array(BLOCK_BYTES).fill(PADDING)

  encode(records: readonly WalRecord[]): EncodedWalBatch {
    const recordsAt = HEADER_BYTES + records.length * ROW_BYTES
    let recordsEnd = recordsAt
    for (const record of records) recordsEnd += RECORD_HEADER_BYTES + record.length
    const backAt = Math.max(BLOCK_BYTES, roundUp(recordsEnd, BLOCK_BYTES))
    this.#reserve(backAt, recordsAt)
    const offsets = this.#writeRecords(records, recordsAt)
    this.#pad({ from: recordsEnd, to: backAt })
    this.#staging.copyWithin(backAt + HEADER_BYTES, HEADER_BYTES, recordsAt)
    const runsAt = backAt + recordsAt
    const sparseRuns = this.#writeSparseRuns({ from: recordsAt, to: backAt, at: runsAt })
    const end = runsAt + sparseRuns * SPARSE_RUN_BYTES
    const length = roundUp(end, BLOCK_BYTES)
    this.#pad({ from: end, to: length })
    return { length, records, offsets, recordsEnd, backAt, sparseRuns }
  }

  /** Writes both headers. The bytes are valid until the next `encode`. */
  seal(batch: EncodedWalBatch, location: BatchLocation): Uint8Array {
    const { length, recordsEnd, backAt, sparseRuns } = batch
    const rows = batch.records.length
    const { number, segment, offset, segmentBytes, nextSizeLog2 } = location
    const header = { number, segment, offset, segmentBytes, nextSizeLog2, length, rows, recordsEnd, backAt, sparseRuns }
    writeHeaders(this.#staging, this.#view, header)
    return this.#staging.subarray(0, length)
  }

  /** Most of a small batch is padding. V8 fills shared memory one byte at a time, but copies into it by the word. */
  #pad({ from, to }: { from: number; to: number }): void {
    // Source and target both end at a block boundary, so they are aligned alike.
    this.#staging.set(this.#padding.subarray(BLOCK_BYTES - (to - from)), from)
  }

  /** Makes the staging buffer large enough for the batch, assuming the longest possible list of sparse sectors. */
  #reserve(backAt: number, tocBytes: number): void {
    const runsMax = Math.ceil(backAt / SECTOR_BYTES)
    const needed = roundUp(backAt + tocBytes + runsMax * SPARSE_RUN_BYTES, BLOCK_BYTES)
    if (needed > this.#staging.length) {
      return this.#allocate(Math.max(STAGING_BYTES, 2 ** Math.ceil(Math.log2(needed))))
    }
    // Release an oversized buffer after a long run of small batches.
    this.#smallBatches = needed <= STAGING_BYTES ? this.#smallBatches + 1 : 0
    if (this.#smallBatches >= SMALL_BATCHES_BEFORE_SHRINK && this.#staging.length > STAGING_BYTES) {
      this.#allocate(STAGING_BYTES)
    }
  }

  #allocate(bytes: number): void {
    this.#staging = bytes > STAGING_BYTES ? new Uint8Array(bytes) : this.#shared
    this.#view = dataView(this.#staging)
    this.#smallBatches = 0
  }

  #writeRecords(records: readonly WalRecord[], recordsAt: number): number[] {
    const offsets: number[] = []
    let offset = recordsAt
    let rowAt = HEADER_BYTES
    for (const record of records) {
      assert(record.length === record.body.length, 'record length differs from the length of its body')
      writeRow(this.#view, offset, 0, record)
      this.#staging.set(record.body, offset + RECORD_HEADER_BYTES)
      this.#view.setUint32(offset, recordCrc(this.#staging, offset, record.length), true)
      writeRow(this.#view, rowAt, offset, record)
      offsets.push(offset)
      offset += RECORD_HEADER_BYTES + record.length
      rowAt += ROW_BYTES
    }
    return offsets
  }

  /**
   * Lists the record sectors whose real content is (nearly) all zeros, as (first sector, count) runs. Returns the
   * number of runs.
   */
  #writeSparseRuns(area: { from: number; to: number; at: number }): number {
    let runs = 0
    let start = -1
    const last = area.to / SECTOR_BYTES
    // The loop goes one sector past the area, to close a run that reaches its end.
    for (let sector = Math.floor(area.from / SECTOR_BYTES); sector <= last; sector += 1) {
      const sparse = sector < last && isSparse(this.#staging, sector * SECTOR_BYTES)
      if (sparse && start < 0) start = sector
      if (sparse || start < 0) continue
      const offset = area.at + runs * SPARSE_RUN_BYTES
      this.#view.setUint32(offset, start, true)
      this.#view.setUint32(offset + 4, sector - start, true)
      runs += 1
      start = -1
    }
    return runs
  }
}
