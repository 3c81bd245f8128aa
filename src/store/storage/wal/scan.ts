import type { Logger } from '../../../common/base/ports.js'
import type { WalFile } from '../files.js'
import { WalDataLossError } from './data-loss-error.js'
import {
  type Flaw,
  type FoundBatch,
  fitsAnotherBatch,
  hasSuccessor,
  inspectBatch,
  type SegmentImage,
} from './inspect.js'
import { ANY_REACH, BLOCK_BYTES, isZero, RECORD_HEADER_BYTES, readHeader } from './layout.js'
import { mend } from './repair-batch.js'
import { LogContents } from './contents.js'
import { SegmentReader } from './read-segment.js'
import type { Segment } from './segments.js'

interface Found {
  readonly image: SegmentImage
  readonly segment: Segment
  readonly at: number
  readonly batch: FoundBatch
}

export interface LastBatch {
  readonly segment: Segment
  readonly at: number
  readonly length: number
  readonly number: number
  /** See BatchHeader. */
  readonly reach: number
}

/** Bytes that repair a damaged batch when written in its place. */
export interface Mending {
  readonly segment: Segment
  readonly at: number
  readonly bytes: Uint8Array
}

/** Reads segments in order and collects what is needed to judge the end of the log. */
export class LogScan {
  readonly contents = new LogContents()
  readonly segments: Segment[] = []
  readonly mendings: Mending[] = []
  last: LastBatch | null = null
  /** Spare segments, which contain only zeros. */
  readonly #empty = new Set<number>()
  /**
   * A batch that was not written completely. If nothing follows, its write was interrupted. If another batch follows,
   * it had been synced before that one was written, so it is damaged.
   */
  #suspect: Found | null = null
  /** Positions after the last batch without a valid batch. */
  #flaws: { readonly path: string; readonly flaw: Flaw }[] = []
  /** From the last batch found, whether intact or not. */
  #reach = ANY_REACH
  readonly #logger: Logger
  readonly #pieceBytes: number

  /** `pieceBytes`: the amount read at once. */
  constructor(logger: Logger, pieceBytes: number) {
    this.#logger = logger
    this.#pieceBytes = pieceBytes
  }

  segment(sequence: number, path: string, file: WalFile): void {
    const image = new SegmentReader({ segment: sequence, path, file, pieceBytes: this.#pieceBytes })
    let segment: Segment = { sequence, path, file, bytes: file.size }
    this.segments.push(segment)
    for (let at = 0; at === 0 || fitsAnotherBatch(segment.bytes, at); ) {
      this.#read(image, at)
      const batch = inspectBatch(image, at)
      if (batch.kind === 'flaw') return this.#takeFlaw(image, batch)
      this.#reach = batch.header.reach
      // A file that was truncated gets its original length back.
      segment = { ...segment, bytes: Math.max(segment.bytes, batch.header.segmentBytes) }
      this.segments[this.segments.length - 1] = segment
      this.#found({ image, segment, at, batch })
      at += batch.header.length
    }
  }

  /**
   * Reads everything that a batch at `at` may take up, and the start of the next one. If there is no header with its
   * length, the previous batch gives the maximum.
   */
  #read(image: SegmentReader, at: number): void {
    const { length } = image.unreadable
    image.readTo(at + BLOCK_BYTES)
    const bytes = readHeader(image.view, at)?.length ?? 2 ** this.#reach
    image.readTo(at + bytes + BLOCK_BYTES)
    if (image.unreadable.length === length) return
    const blocks = { path: image.path, at: image.unreadable[0], blocks: image.unreadable.length }
    this.#logger.log('warn', 'a part of the log cannot be read', blocks)
  }

  isEmpty(segment: Segment): boolean {
    return this.#empty.has(segment.sequence)
  }

  /**
   * Throws if an acknowledged batch may be missing at the end of the log. Returns the position of an incomplete batch
   * to be dropped; null if there is none.
   */
  checkEnd(): string | null {
    const oldest = this.segments[0]
    for (const { path, flaw } of this.#flaws) if (!flaw.unwritten) throw forgot(path, flaw.at, flaw.what)
    // An older segment is deleted only when a later one has a batch.
    if (this.last === null && oldest !== undefined && oldest.sequence > 1) {
      throw forgot(oldest.path, 0, 'holds nothing, though older segments were freed')
    }
    if (this.#suspect !== null) return `${this.#suspect.segment.path} at offset ${this.#suspect.at}`
    const first = this.#flaws[0]
    return first === undefined ? null : `${first.path} at offset ${first.flaw.at}`
  }

  #found(found: Found): void {
    const suspect = this.#suspect
    this.#suspect = null
    if (suspect !== null) this.#takeBatch(suspect)
    this.#checkNumber(found)
    if (found.batch.unwritten) this.#suspect = found
    else this.#takeBatch(found)
  }

  #checkNumber({ segment, at, batch }: Found): void {
    const { number } = batch.header
    const flaw = this.#flaws[0]
    // The log may begin with any number, as older segments are deleted; but not after a position without a valid batch.
    const due = this.last !== null ? this.last.number + 1 : flaw !== undefined ? 1 : number
    if (number === due) return
    if (flaw !== undefined) throw forgot(flaw.path, flaw.flaw.at, flaw.flaw.what)
    throw forgot(segment.path, at, `holds batch ${number} where batch ${due} is due`)
  }

  #takeBatch({ image, segment, at, batch }: Found): void {
    const { number, length, reach } = batch.header
    for (const [position, row] of batch.rows.entries()) {
      const from = at + row.offset + RECORD_HEADER_BYTES
      const body = batch.damaged.has(position) ? null : image.bytes.subarray(from, from + row.length)
      this.contents.apply(row, body, { segment: segment.sequence, offset: at + row.offset })
    }
    this.last = { segment, at, length, number, reach }
    this.#flaws = []
    if (batch.fault === null) return
    const { what } = batch.fault
    const lost = batch.damaged.size
    this.#logger.log('warn', 'the log was damaged', { path: segment.path, at: batch.fault.at, what, recordsLost: lost })
    this.mendings.push({ segment, at, bytes: mend(image, at, batch) })
  }

  #takeFlaw(image: SegmentReader, flaw: Flaw): void {
    const { path, bytes } = image
    image.readTo(flaw.at + 2 ** this.#reach + BLOCK_BYTES)
    if (hasSuccessor(image, flaw.at)) throw forgot(path, flaw.at, flaw.what)
    if (flaw.at === 0 && bytes.length > 0 && isZero(bytes, 0, image.end)) this.#empty.add(image.segment)
    this.#flaws.push({ path, flaw })
    this.#logger.log('debug', 'a log segment ends', { path, at: flaw.at, because: flaw.what })
  }
}

function forgot(path: string, offset: number, what: string): WalDataLossError {
  return new WalDataLossError({ path, offset, what })
}
