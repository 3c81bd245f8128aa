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
 * Rebuilds a corrupt WAL batch, and returns the bytes to write over it. A batch stores its table of contents twice, and
 * one intact copy is enough to restore everything except record bodies (see layout.ts).
 *
 * A corrupt body gets a deliberately wrong checksum, so that it is still recognized as corrupt. It is also filled with
 * non-zero padding, because recovery takes a sector of zeros in the last batch for a torn write, and would drop the
 * whole batch.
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

/**
 * Replaces a lost list of "sparse" sectors, those that may be all zeros without indicating a torn write. To be safe, it
 * lists every sector that holds records. The same run is repeated `runs` times, so that the batch keeps its length.
 */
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
