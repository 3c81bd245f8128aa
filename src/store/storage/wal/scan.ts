import type { Logger } from '../../../common/base/ports.js'
import type { WalFile } from '../files.js'
import { WalContents } from './contents.js'
import { WalDataLossError } from './data-loss-error.js'
import {
  fitsAnotherBatch,
  hasSuccessor,
  type InspectedBatch,
  type InvalidBatch,
  inspectBatch,
  type SegmentImage,
} from './inspect.js'
import { BLOCK_BYTES, isZero, RECORD_HEADER_BYTES, readHeader, UNLIMITED_SIZE_LOG2 } from './layout.js'
import { SegmentReader } from './read-segment.js'
import { repairBatch } from './repair-batch.js'
import type { Segment } from './segments.js'

interface LocatedBatch {
  readonly image: SegmentImage
  readonly segment: Segment
  readonly at: number
  readonly batch: InspectedBatch
}

export interface LastBatch {
  readonly segment: Segment
  readonly at: number
  readonly length: number
  readonly number: number
  /** The next batch is at most 2^nextSizeLog2 bytes long, which bounds the search for a torn write. */
  readonly nextSizeLog2: number
}

/** The bytes to write over a corrupt batch. */
export interface BatchRepair {
  readonly segment: Segment
  readonly at: number
  readonly bytes: Uint8Array
}

/**
 * The read phase of WAL recovery. Takes the segments in order, indexes their batches, and determines whether the WAL
 * ends normally or has lost data.
 */
export class WalScanner {
  readonly contents = new WalContents()
  readonly segments: Segment[] = []
  readonly repairs: BatchRepair[] = []
  last: LastBatch | null = null
  /** Spare segments, which contain only zeros. */
  readonly #empty = new Set<number>()
  /**
   * A batch that looks torn. If nothing follows, its write was interrupted and it is dropped. If another batch follows,
   * this one must have been synced first, so it is corrupt instead.
   */
  #tornBatch: LocatedBatch | null = null
  /** The offsets after the last accepted batch at which no valid batch was found. */
  #invalidBatches: { readonly path: string; readonly invalid: InvalidBatch }[] = []
  /** The size limit declared by the last batch found, whether or not that batch was intact. */
  #nextSizeLog2 = UNLIMITED_SIZE_LOG2
  readonly #logger: Logger
  readonly #chunkBytes: number

  /** `chunkBytes` is the granularity of reads. */
  constructor(logger: Logger, chunkBytes: number) {
    this.#logger = logger
    this.#chunkBytes = chunkBytes
  }

  scanSegment(sequence: number, path: string, file: WalFile): void {
    const image = new SegmentReader({ segment: sequence, path, file, chunkBytes: this.#chunkBytes })
    let segment: Segment = { sequence, path, file, bytes: file.size }
    this.segments.push(segment)
    for (let at = 0; at === 0 || fitsAnotherBatch(segment.bytes, at);) {
      this.#read(image, at)
      const batch = inspectBatch(image, at)
      if (batch.kind === 'invalid') return this.#onInvalidBatch(image, batch)
      this.#nextSizeLog2 = batch.header.nextSizeLog2
      // The file may have been truncated. The header has its original size.
      segment = { ...segment, bytes: Math.max(segment.bytes, batch.header.segmentBytes) }
      this.segments[this.segments.length - 1] = segment
      this.#onBatch({ image, segment, at, batch })
      at += batch.header.length
    }
  }

  /**
   * Reads the batch at `offset` and one more block. If no valid header gives its length, the limit set by the previous
   * batch is used.
   */
  #read(image: SegmentReader, offset: number): void {
    const { length } = image.unreadable
    image.readTo(offset + BLOCK_BYTES)
    const bytes = readHeader(image.view, offset)?.length ?? 2 ** this.#nextSizeLog2
    image.readTo(offset + bytes + BLOCK_BYTES)
    if (image.unreadable.length === length) return
    const blocks = { path: image.path, at: image.unreadable[0], blocks: image.unreadable.length }
    this.#logger.log('warn', 'part of the WAL cannot be read', blocks)
  }

  isEmpty(segment: Segment): boolean {
    return this.#empty.has(segment.sequence)
  }

  /**
   * Throws WalDataLossError if an acknowledged batch may be missing at the end of the WAL. Otherwise describes, for
   * logging, where torn or unwritten data begins, or returns null if there is none.
   */
  checkEnd(): string | null {
    const oldest = this.segments[0]
    for (const { path, invalid } of this.#invalidBatches)
      if (!invalid.isTorn) throw dataLoss(path, invalid.at, invalid.problem)
    // Segment 1 is deleted only after a later segment has a batch. So if it is gone and no batch was found, data was
    // lost.
    if (this.last === null && oldest !== undefined && oldest.sequence > 1) {
      throw dataLoss(oldest.path, 0, 'is empty, although older segments were deleted')
    }
    if (this.#tornBatch !== null) return `${this.#tornBatch.segment.path} at offset ${this.#tornBatch.at}`
    const first = this.#invalidBatches[0]
    return first === undefined ? null : `${first.path} at offset ${first.invalid.at}`
  }

  #onBatch(found: LocatedBatch): void {
    const torn = this.#tornBatch
    this.#tornBatch = null
    if (torn !== null) this.#acceptBatch(torn)
    this.#checkNumber(found)
    if (found.batch.isTorn) this.#tornBatch = found
    else this.#acceptBatch(found)
  }

  #checkNumber({ segment, at, batch }: LocatedBatch): void {
    const { number } = batch.header
    const invalid = this.#invalidBatches[0]
    // Batch numbers are consecutive. The first batch found may have any number, because old segments are deleted. But
    // if invalid data precedes it, that data may be a lost batch, unless this is batch 1.
    const expected = this.last !== null ? this.last.number + 1 : invalid !== undefined ? 1 : number
    if (number === expected) return
    if (invalid !== undefined) throw dataLoss(invalid.path, invalid.invalid.at, invalid.invalid.problem)
    throw dataLoss(segment.path, at, `holds batch ${number}, expected batch ${expected}`)
  }

  #acceptBatch({ image, segment, at, batch }: LocatedBatch): void {
    const { number, length, nextSizeLog2 } = batch.header
    for (const [position, row] of batch.rows.entries()) {
      const from = at + row.offset + RECORD_HEADER_BYTES
      const body = batch.corruptRows.has(position) ? null : image.bytes.subarray(from, from + row.length)
      this.contents.apply(row, body, { segment: segment.sequence, offset: at + row.offset })
    }
    this.last = { segment, at, length, number, nextSizeLog2 }
    this.#invalidBatches = []
    if (batch.fault === null) return
    const { problem } = batch.fault
    const lost = batch.corruptRows.size
    this.#logger.log('warn', 'found corruption in the WAL', {
      path: segment.path,
      at: batch.fault.at,
      problem,
      recordsLost: lost,
    })
    this.repairs.push({ segment, at, bytes: repairBatch(image, at, batch) })
  }

  /**
   * Handles the offset at which a segment's valid batches end. If another batch follows in the segment, this one had
   * been synced and is lost. Otherwise `#checkNumber` or `checkEnd` decides later whether this is a normal end.
   */
  #onInvalidBatch(image: SegmentReader, invalid: InvalidBatch): void {
    const { path, bytes } = image
    image.readTo(invalid.at + 2 ** this.#nextSizeLog2 + BLOCK_BYTES)
    if (hasSuccessor(image, invalid.at)) throw dataLoss(path, invalid.at, invalid.problem)
    if (invalid.at === 0 && bytes.length > 0 && isZero(bytes, 0, image.end)) this.#empty.add(image.segment)
    this.#invalidBatches.push({ path, invalid })
    this.#logger.log('debug', 'found the end of a WAL segment', { path, at: invalid.at, reason: invalid.problem })
  }
}

function dataLoss(path: string, offset: number, problem: string): WalDataLossError {
  return new WalDataLossError({ path, offset, problem })
}
