import { crc32 } from 'node:zlib'
import { assert } from '../../../common/base/assert.js'
import type { EntryKind } from '../../raft/types.js'

/**
 * Byte layout of the WAL (docs/internals/decisions/0001-disk-layout.md). All integers are little-endian.
 *
 * The WAL is a series of segment files, which hold batches. A batch is a multiple of BLOCK_BYTES long. It consists of a
 * table of contents (TOC: a header and one row per record), the records, padding, and a second ("back") copy of the TOC
 * at the start of a later block.
 *
 * Segments are zero-filled in advance, so recovery takes a sector of zeros inside a batch for a torn write, and any
 * other damage for corruption. Padding is therefore non-zero. Sectors whose real content is zeros are called "sparse",
 * and the back TOC lists them as exceptions.
 *
 * The front TOC begins at a block boundary, and each record repeats its row before its body. The back TOC is followed
 * by the runs of sparse sectors, each a first sector and a count, and by padding. A batch is written only after the
 * previous one is synced, and one that is too large for an ordinary segment gets a larger one. `writeHeader` has the
 * order of the fields.
 */
export const BLOCK_BYTES = 4096
export const SECTOR_BYTES = 512
export const HEADER_BYTES = 56
export const ROW_BYTES = 44
/** A record is a header followed by a body. The header repeats the TOC row, with a checksum in place of the offset. */
export const RECORD_HEADER_BYTES = ROW_BYTES
export const SPARSE_RUN_BYTES = 8
export const BATCH_BYTES_MIN = 2 * BLOCK_BYTES
export const PADDING = 0xff

const MAGIC = 0x424c4648 // 'HFLB'
export const WAL_FORMAT = 4

export const FRONT = 1
export const BACK = 2

/** The value of `BatchHeader.nextSizeLog2` that sets no limit. */
export const UNLIMITED_SIZE_LOG2 = 32

export interface BatchHeader {
  /** Which table of contents this header starts: FRONT or BACK. */
  readonly copy: number
  /**
   * The next batch, in this segment or the following one, is at most 2^nextSizeLog2 bytes long. This bounds how far
   * past the last batch recovery must look for the remains of a torn write.
   */
  readonly nextSizeLog2: number
  /** Batches are numbered consecutively from 1. */
  readonly number: number
  readonly segment: number
  /** Offset of the batch in its segment. */
  readonly offset: number
  readonly length: number
  readonly rows: number
  /** End of the last record, relative to the batch. Padding follows up to `backAt`. */
  readonly recordsEnd: number
  /** Offset of the back TOC, relative to the batch. */
  readonly backAt: number
  /** The number of runs of sparse sectors listed in the back TOC (see `isSparse`). */
  readonly sparseRuns: number
  /** Size of the segment file. */
  readonly segmentBytes: number
  /** Checksum of what follows the header in this copy. */
  readonly contentsCrc: number
}

export type RecordType = 'entry' | 'hardState' | 'checkpoint' | 'node' | 'tombstone' | 'repair' | 'lineage' | 'merges'
const recordTypes: readonly RecordType[] = [
  'entry',
  'hardState',
  'checkpoint',
  'node',
  'tombstone',
  'repair',
  'lineage',
  'merges',
]
const entryKinds: readonly EntryKind[] = ['noop', 'commands', 'configuration']

/**
 * A record's row in the table of contents. The fields are named after those of a Raft entry; records.ts describes how
 * other record types reuse them. Unused fields are 0, or null for `kind`.
 */
export interface TocRow {
  readonly type: RecordType
  readonly kind: EntryKind | null
  readonly range: number
  readonly index: number
  readonly term: number
  readonly timestamp: number
  /** Size of the body, without the record's header. */
  readonly length: number
}

export interface LocatedTocRow extends TocRow {
  /** Offset of the record's header from the start of the batch. */
  readonly offset: number
}

export function dataView(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

export function roundUp(value: number, step: number): number {
  return Math.ceil(value / step) * step
}

/** The fields in which the two headers of a batch differ. */
type PerCopyFields = Pick<BatchHeader, 'copy' | 'contentsCrc'>

function writeHeader(
  view: DataView,
  offset: number,
  header: Omit<BatchHeader, keyof PerCopyFields>,
  perCopy: PerCopyFields,
): void {
  view.setUint32(offset, MAGIC, true)
  view.setUint16(offset + 4, WAL_FORMAT, true)
  view.setUint8(offset + 6, perCopy.copy)
  view.setUint8(offset + 7, header.nextSizeLog2)
  setU64(view, offset + 8, header.number)
  view.setUint32(offset + 16, header.segment, true)
  view.setUint32(offset + 20, header.offset, true)
  view.setUint32(offset + 24, header.length, true)
  view.setUint32(offset + 28, header.rows, true)
  view.setUint32(offset + 32, header.recordsEnd, true)
  view.setUint32(offset + 36, header.backAt, true)
  view.setUint32(offset + 40, header.sparseRuns, true)
  view.setUint32(offset + 44, header.segmentBytes, true)
  view.setUint32(offset + 48, perCopy.contentsCrc, true)
  view.setUint32(offset + 52, headerCrc(view, offset), true)
}

/** Returns null if there is no valid header at `offset`. The caller must check `format`. */
export function readHeader(view: DataView, offset: number): (BatchHeader & { readonly format: number }) | null {
  if (offset + HEADER_BYTES > view.byteLength) return null
  if (view.getUint32(offset, true) !== MAGIC) return null
  if (view.getUint32(offset + 52, true) !== headerCrc(view, offset)) return null
  return {
    format: view.getUint16(offset + 4, true),
    copy: view.getUint8(offset + 6),
    nextSizeLog2: view.getUint8(offset + 7),
    number: getU64(view, offset + 8),
    segment: view.getUint32(offset + 16, true),
    offset: view.getUint32(offset + 20, true),
    length: view.getUint32(offset + 24, true),
    rows: view.getUint32(offset + 28, true),
    recordsEnd: view.getUint32(offset + 32, true),
    backAt: view.getUint32(offset + 36, true),
    sparseRuns: view.getUint32(offset + 40, true),
    segmentBytes: view.getUint32(offset + 44, true),
    contentsCrc: view.getUint32(offset + 48, true),
  }
}

/** Writes a TOC row, whose first word is the record's offset, or a record header, whose first word is its checksum. */
export function writeRow(view: DataView, offset: number, firstWord: number, row: TocRow): void {
  view.setUint32(offset, firstWord, true)
  view.setUint32(offset + 4, row.length, true)
  setU64(view, offset + 8, row.range)
  setU64(view, offset + 16, row.index)
  setU64(view, offset + 24, row.term)
  setU64(view, offset + 32, row.timestamp)
  view.setUint8(offset + 40, recordTypes.indexOf(row.type) + 1)
  view.setUint8(offset + 41, row.kind === null ? 0 : entryKinds.indexOf(row.kind) + 1)
  view.setUint16(offset + 42, 0, true)
}

/** Call this only for bytes whose checksum is correct. */
export function readRow(view: DataView, offset: number): LocatedTocRow {
  const type = recordTypes[view.getUint8(offset + 40) - 1]
  const kindCode = view.getUint8(offset + 41)
  const kind = kindCode === 0 ? null : entryKinds[kindCode - 1]
  assert(type !== undefined && kind !== undefined, 'unknown WAL record type', view.getUint16(offset + 40, true))
  return {
    type,
    kind,
    offset: view.getUint32(offset, true),
    length: view.getUint32(offset + 4, true),
    range: getU64(view, offset + 8),
    index: getU64(view, offset + 16),
    term: getU64(view, offset + 24),
    timestamp: getU64(view, offset + 32),
  }
}

/**
 * Writes both headers of the batch in `bytes`. The TOC rows must already be in place, because the headers contain their
 * checksums.
 */
export function writeHeaders(bytes: Uint8Array, view: DataView, header: Omit<BatchHeader, keyof PerCopyFields>): void {
  const { rows, backAt, sparseRuns } = header
  const frontEnd = HEADER_BYTES + rows * ROW_BYTES
  const frontCrc = checksum(bytes, HEADER_BYTES, frontEnd)
  writeHeader(view, 0, header, { copy: FRONT, contentsCrc: frontCrc })
  const backCrc = checksum(bytes, backAt + HEADER_BYTES, backAt + frontEnd + sparseRuns * SPARSE_RUN_BYTES)
  writeHeader(view, backAt, header, { copy: BACK, contentsCrc: backCrc })
}

/** Checksum of the record at `offset`, over everything after the checksum itself. */
export function recordCrc(bytes: Uint8Array, offset: number, bodyBytes: number): number {
  return crc32(bytes.subarray(offset + 4, offset + RECORD_HEADER_BYTES + bodyBytes))
}

export function checksum(bytes: Uint8Array, from: number, to: number): number {
  return crc32(bytes.subarray(from, to))
}

/**
 * Whether the sector has at most one non-zero byte. Such a sector looks unwritten, or would after a single corrupt
 * byte.
 */
export function isSparse(bytes: Uint8Array, offset: number): boolean {
  let written = 0
  for (let position = offset; position < offset + SECTOR_BYTES; position += 1) {
    if (bytes[position] !== 0) written += 1
    if (written === 2) return false
  }
  return true
}

const zeros = new Uint8Array(64 * 1024)

export function isZero(bytes: Uint8Array, from: number, to: number): boolean {
  for (let offset = from; offset < to; offset += zeros.length) {
    const chunk = bytes.subarray(offset, Math.min(to, offset + zeros.length))
    if (Buffer.compare(chunk, zeros.subarray(0, chunk.length)) !== 0) return false
  }
  return true
}

function headerCrc(view: DataView, offset: number): number {
  return crc32(new Uint8Array(view.buffer, view.byteOffset + offset, HEADER_BYTES - 4))
}

export function setU64(view: DataView, offset: number, value: number): void {
  view.setUint32(offset, value >>> 0, true)
  view.setUint32(offset + 4, Math.floor(value / 2 ** 32), true)
}

export function getU64(view: DataView, offset: number): number {
  return view.getUint32(offset + 4, true) * 2 ** 32 + view.getUint32(offset, true)
}
