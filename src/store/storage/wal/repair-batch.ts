import type { InspectedBatch, SegmentImage } from './inspect.js'
import {
  dataView,
  HEADER_BYTES,
  PADDING,
  RECORD_HEADER_BYTES,
  ROW_BYTES,
  recordCrc,
  SECTOR_BYTES,
  SPARSE_RUN_BYTES,
  writeHeaders,
  writeRow,
} from './layout.js'

/**
 * Rebuilds a corrupt batch from its intact table of contents, and returns the bytes to write over it.
 *
 * A corrupt record body is replaced by padding with a deliberately wrong checksum. The record therefore stays marked as
 * corrupt, but none of its sectors looks unwritten. Otherwise, if the batch were the last one, a later recovery would
 * mistake it for a torn write and drop it.
 *
 * A batch stores that table twice, at its front and its back. Recovery takes a sector of zeros for unwritten, unless
 * the back copy lists it as "sparse" (see layout.ts).
 */
export function repairBatch(image: SegmentImage, offset: number, batch: InspectedBatch): Uint8Array {
  const { header, rows, corruptRows, hasBackToc } = batch
  const bytes = new Uint8Array(header.length)
  const view = dataView(bytes)
  bytes.set(image.bytes.subarray(offset, offset + header.length))
  for (const [position, row] of rows.entries()) {
    const bodyAt = row.offset + RECORD_HEADER_BYTES
    const isCorrupt = corruptRows.has(position)
    if (isCorrupt) bytes.fill(PADDING, bodyAt, bodyAt + row.length)
    writeRow(view, HEADER_BYTES + position * ROW_BYTES, row.offset, row)
    writeRow(view, row.offset, 0, row)
    const crc = recordCrc(bytes, row.offset, row.length)
    view.setUint32(row.offset, isCorrupt ? ~crc >>> 0 : crc, true)
  }
  const tocEnd = HEADER_BYTES + rows.length * ROW_BYTES
  const runsAt = header.backAt + tocEnd
  bytes.fill(PADDING, header.recordsEnd, header.backAt)
  bytes.copyWithin(header.backAt + HEADER_BYTES, HEADER_BYTES, tocEnd)
  if (!hasBackToc) markAllSparse(view, { at: runsAt, runs: header.sparseRuns, from: tocEnd, to: header.backAt })
  bytes.fill(PADDING, runsAt + header.sparseRuns * SPARSE_RUN_BYTES, header.length)
  writeHeaders(bytes, view, header)
  return bytes
}

/** Rebuilds a lost list of sparse sectors conservatively, by listing every sector that holds records. */
function markAllSparse(
  view: DataView,
  { at, runs, from, to }: { at: number; runs: number; from: number; to: number },
): void {
  const first = Math.floor(from / SECTOR_BYTES)
  for (let run = 0; run < runs; run += 1) {
    view.setUint32(at + run * SPARSE_RUN_BYTES, first, true)
    view.setUint32(at + run * SPARSE_RUN_BYTES + 4, to / SECTOR_BYTES - first, true)
  }
}
