import { crc32 } from 'node:zlib'
import { HoldfastError } from '../../../common/base/errors.js'
import {
  BACK,
  BATCH_BYTES_MIN,
  type BatchHeader,
  BLOCK_BYTES,
  checksum,
  dataView,
  FRONT,
  HEADER_BYTES,
  isZero,
  type LocatedTocRow,
  PADDING,
  RECORD_HEADER_BYTES,
  ROW_BYTES,
  readHeader,
  readRow,
  recordCrc,
  SECTOR_BYTES,
  SPARSE_RUN_BYTES,
  WAL_FORMAT,
  writeRow,
} from './layout.js'

// Verifies WAL batches at startup, and tells a torn write from corruption. A torn batch was never acknowledged and can
// be dropped, whereas a corrupt one may hold acknowledged writes.
//
// Segments are zero-filled in advance, so a sector that is still zero indicates a torn write. Each batch has a table of
// contents (TOC) at its front and a copy at its back. The back copy also lists the "sparse" sectors, whose real content
// is zeros. `at` and `…At` are byte offsets.

/** The content of a segment file. */
export interface SegmentImage {
  readonly segment: number
  readonly path: string
  /** May be shorter than the segment originally was. */
  readonly bytes: Uint8Array
  readonly view: DataView
  /** How far the file has been read. Everything beyond is treated as never written. */
  readonly end: number
  /** Offsets of blocks that could not be read; `bytes` contains a placeholder for them. */
  readonly unreadable: readonly number[]
}

interface Fault {
  /** Offset in the segment. */
  readonly at: number
  readonly problem: string
}

/** A batch with at least one intact table of contents (TOC). */
export interface InspectedBatch {
  readonly kind: 'batch'
  /** The header of an intact TOC. Both copies describe the same batch. */
  readonly header: BatchHeader
  readonly rows: readonly LocatedTocRow[]
  /** The first problem found, or null if the batch is fully intact. */
  readonly fault: Fault | null
  /** Indexes into `rows` of the records whose bodies are corrupt. */
  readonly corruptRows: ReadonlySet<number>
  /** Whether the back TOC is intact, including its list of sparse sectors. */
  readonly hasBackToc: boolean
  /**
   * A sector that should have content is still zero. If this is the last batch, its write was interrupted, so it was
   * never acknowledged.
   */
  readonly isTorn: boolean
}

/**
 * An offset without a valid TOC: nothing was written there, the write was torn, or both copies of the TOC are corrupt.
 */
export interface InvalidBatch extends Fault {
  readonly kind: 'invalid'
  /**
   * The bytes look like an interrupted write or no write at all. Unless another batch follows, nothing here was
   * acknowledged.
   */
  readonly isTorn: boolean
}

/** Verifies every byte of the batch at offset `at` of a segment. Throws INTERNAL if it has another WAL format. */
export function inspectBatch(image: SegmentImage, at: number): InspectedBatch | InvalidBatch {
  const front = headerAt(image, at, { copy: FRONT, offset: at })
  const back = front === null ? findBackToc(image, at) : matchingBackToc(image, at, front)
  if (front !== null && isFrontTocIntact(image, at, front)) return batchAt(image, at, front, at, back !== null)
  if (back !== null) return batchAt(image, at, back, at + back.backAt, true)
  if (front === null) return classifyMissingToc(image, at)
  return { kind: 'invalid', at, problem: CORRUPT_TOC, isTorn: hasUnwrittenSector(image, at, front, null) }
}

const CORRUPT_TOC = 'has a corrupt table of contents'

/** Whether another batch begins after `at`. */
export function hasSuccessor(image: SegmentImage, at: number): boolean {
  for (let block = at + BLOCK_BYTES; block + HEADER_BYTES <= image.end; block += BLOCK_BYTES) {
    const header = readHeader(image.view, block)
    if (header !== null && header.segment === image.segment && header.offset > at) return true
  }
  return false
}

/** Verifies the batch at `at` against its intact TOC, which is at `tocAt`. */
function batchAt(
  image: SegmentImage,
  at: number,
  header: BatchHeader,
  tocAt: number,
  hasBackToc: boolean,
): InspectedBatch {
  const rows = rowsAt(image, tocAt, header)
  const { fault, corruptRows } = checkRecords(image, at, rows)
  const first = unreadableIn(image, at, header) ?? framingFault(image, at, { header, tocAt, hasBackToc }) ?? fault
  if (first === null) return { kind: 'batch', header, rows, fault: null, corruptRows, hasBackToc, isTorn: false }
  const sparse = hasBackToc ? sparseSectors(image, at, header) : null
  const isTorn = hasUnwrittenSector(image, at, header, sparse)
  return { kind: 'batch', header, rows, fault: first, corruptRows, hasBackToc, isTorn }
}

function checkRecords(image: SegmentImage, at: number, rows: readonly LocatedTocRow[]) {
  const corruptRows = new Set<number>()
  let fault: Fault | null = null
  for (const [position, row] of rows.entries()) {
    const state = checkRecord(image, at, row)
    if (state === 'intact') continue
    fault ??= { at: at + row.offset, problem: `has a corrupt ${describe(row)}` }
    // A record without a body can be rebuilt from the TOC.
    if (state === 'corrupt' && row.length > 0) corruptRows.add(position)
  }
  return { fault, corruptRows }
}

/**
 * An unreadable block is a fault even if the placeholder happens to match the original content. The batch must be
 * rewritten so that later reads succeed.
 */
function unreadableIn({ unreadable }: SegmentImage, at: number, { length }: BatchHeader): Fault | null {
  const first = unreadable.find((block) => block >= at && block < at + length)
  return first === undefined ? null : { at: first, problem: 'cannot be read' }
}

/** Checks everything except the records: the batch's length, both TOCs and the padding. */
function framingFault(
  { bytes }: SegmentImage,
  at: number,
  { header, tocAt, hasBackToc }: { header: BatchHeader; tocAt: number; hasBackToc: boolean },
): Fault | null {
  const backAt = at + header.backAt
  if (at + header.length > bytes.length) return { at: bytes.length, problem: 'is truncated' }
  if (tocAt !== at) return { at, problem: CORRUPT_TOC }
  if (!hasBackToc) return { at: backAt, problem: 'has a corrupt second table of contents' }
  const backEnd = backAt + HEADER_BYTES + header.rows * ROW_BYTES + header.sparseRuns * SPARSE_RUN_BYTES
  if (!isPadding(bytes, at + header.recordsEnd, backAt)) {
    return { at: at + header.recordsEnd, problem: 'has corrupt padding after the last record' }
  }
  if (!isPadding(bytes, backEnd, at + header.length))
    return { at: backEnd, problem: 'has corrupt padding at the end of a batch' }
  return null
}

function headerAt(image: SegmentImage, at: number, expected: { copy: number; offset: number }): BatchHeader | null {
  const header = readHeader(image.view, at)
  if (header === null || header.segment !== image.segment) return null
  if (header.format !== WAL_FORMAT) {
    const problem = `has WAL format ${header.format}, but only format ${WAL_FORMAT} is supported`
    throw new HoldfastError('INTERNAL', `${image.path} at offset ${at} ${problem}: it was written by another version`)
  }
  return header.copy === expected.copy && header.offset === expected.offset ? header : null
}

function isFrontTocIntact({ bytes }: SegmentImage, at: number, { rows, contentsCrc }: BatchHeader): boolean {
  return checksum(bytes, at + HEADER_BYTES, at + HEADER_BYTES + rows * ROW_BYTES) === contentsCrc
}

/** Returns the header of the back TOC if that copy is intact and matches the front one. */
function matchingBackToc(image: SegmentImage, at: number, front: BatchHeader): BatchHeader | null {
  const back = backTocAt(image, at, at + front.backAt)
  return back !== null && back.number === front.number && back.length === front.length ? back : null
}

/** Without the front header the offset of the back TOC is unknown, so this tries the start of every block. */
function findBackToc(image: SegmentImage, at: number): BatchHeader | null {
  for (let block = at + BLOCK_BYTES; block + HEADER_BYTES <= image.end; block += BLOCK_BYTES) {
    const back = backTocAt(image, at, block)
    if (back !== null) return back
  }
  return null
}

/** Returns the header at `tocAt` if it starts an intact back TOC of the batch at `at`. */
function backTocAt(image: SegmentImage, at: number, tocAt: number): BatchHeader | null {
  const back = headerAt(image, tocAt, { copy: BACK, offset: at })
  if (back === null || at + back.backAt !== tocAt) return null
  const contentsAt = tocAt + HEADER_BYTES
  const contentsEnd = contentsAt + back.rows * ROW_BYTES + back.sparseRuns * SPARSE_RUN_BYTES
  return checksum(image.bytes, contentsAt, contentsEnd) === back.contentsCrc ? back : null
}

/** Decides whether an offset with neither a front header nor a back TOC looks torn or corrupt. */
function classifyMissingToc({ bytes, end }: SegmentImage, at: number): InvalidBatch {
  if (at + SECTOR_BYTES > bytes.length) return { kind: 'invalid', at, problem: 'is truncated', isTorn: false }
  if (isZero(bytes, at, at + SECTOR_BYTES)) {
    return { kind: 'invalid', at, problem: 'has no table of contents', isTorn: true }
  }
  // The back TOC would be in a later block of this segment. If all of those are zero, it was never written.
  const isTorn = at + BLOCK_BYTES < bytes.length && isZero(bytes, at + BLOCK_BYTES, end)
  return { kind: 'invalid', at, problem: CORRUPT_TOC, isTorn }
}

function describe(row: LocatedTocRow): string {
  if (row.type === 'node') return 'node record'
  return row.type === 'entry' ? `entry ${row.index} of range ${row.range}` : `${row.type} record of range ${row.range}`
}

function rowsAt({ view }: SegmentImage, tocAt: number, header: BatchHeader): LocatedTocRow[] {
  const rows: LocatedTocRow[] = []
  for (let row = 0; row < header.rows; row += 1) rows.push(readRow(view, tocAt + HEADER_BYTES + row * ROW_BYTES))
  return rows
}

/**
 * Verifies one record. 'corruptHeader' means that the body is intact, so the record can be rebuilt from its TOC row.
 */
function checkRecord(image: SegmentImage, at: number, row: LocatedTocRow): 'intact' | 'corruptHeader' | 'corrupt' {
  const { bytes, view } = image
  const recordAt = at + row.offset
  const bodyAt = recordAt + RECORD_HEADER_BYTES
  if (bodyAt + row.length > bytes.length) return 'corrupt'
  const stored = view.getUint32(recordAt, true)
  if (stored === recordCrc(bytes, recordAt, row.length) && isSameRow(readRow(view, recordAt), row)) return 'intact'
  // Rebuild the header from the TOC row. If the stored checksum matches then, only the header was damaged.
  const expected = new Uint8Array(RECORD_HEADER_BYTES)
  writeRow(dataView(expected), 0, stored, row)
  const crc = crc32(bytes.subarray(bodyAt, bodyAt + row.length), crc32(expected.subarray(4)))
  return stored === crc ? 'corruptHeader' : 'corrupt'
}

function isSameRow(a: LocatedTocRow, b: LocatedTocRow): boolean {
  return a.type === b.type && a.range === b.range && a.index === b.index && a.term === b.term && a.length === b.length
}

function isPadding(bytes: Uint8Array, from: number, to: number): boolean {
  for (let at = from; at < to; at += 1) if (bytes[at] !== PADDING) return false
  return true
}

/**
 * Detects a torn write. Every sector of a batch is non-zero, except the sparse ones listed in the back TOC. If that
 * list is unavailable (`sparse` is null), sectors that hold records cannot be checked.
 */
function hasUnwrittenSector(
  image: SegmentImage,
  at: number,
  header: BatchHeader,
  sparse: ReadonlySet<number> | null,
): boolean {
  const recordsFrom = HEADER_BYTES + header.rows * ROW_BYTES
  for (let sector = 0; (sector + 1) * SECTOR_BYTES <= header.length; sector += 1) {
    const from = sector * SECTOR_BYTES
    if (at + from + SECTOR_BYTES > image.bytes.length) return false
    const amongRecords = from + SECTOR_BYTES > recordsFrom && from < header.recordsEnd
    if (amongRecords && (sparse === null || sparse.has(sector))) continue
    if (isZero(image.bytes, at + from, at + from + SECTOR_BYTES)) return true
  }
  return false
}

function sparseSectors({ view }: SegmentImage, at: number, header: BatchHeader): Set<number> {
  const sectors = new Set<number>()
  const runsAt = at + header.backAt + HEADER_BYTES + header.rows * ROW_BYTES
  for (let run = 0; run < header.sparseRuns; run += 1) {
    const start = view.getUint32(runsAt + run * SPARSE_RUN_BYTES, true)
    const count = view.getUint32(runsAt + run * SPARSE_RUN_BYTES + 4, true)
    for (let sector = start; sector < start + count; sector += 1) sectors.add(sector)
  }
  return sectors
}

export function fitsAnotherBatch(segmentBytes: number, at: number): boolean {
  return at + BATCH_BYTES_MIN <= segmentBytes
}
