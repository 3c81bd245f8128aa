import { checksum, dataView, HEADER_BYTES, ROW_BYTES, readHeader, readRow } from '../../../store/storage/wal/layout.js'
import type { MemoryFiles } from '../world/files.js'

/**
 * A record may appear once in the segment's preamble, and once among the records that are written in the same batch.
 */
const OCCURRENCES_MAX = 2

/**
 * Checks the newest WAL segment for duplicates in its preamble, the first batch, which repeats all metadata that must
 * outlive older segments. That includes lineage records, which say which range a range was split from. Many ranges
 * share the same ancestors, so writing these once per descendant would bloat the preamble. Returns a description of a
 * duplicate, or null.
 */
export function findPreambleDuplicate(files: MemoryFiles): string | null {
  const segments = files.paths().filter((path) => path.startsWith('wal/'))
  for (const path of segments.reverse()) {
    const bytes = files.contents(path)
    const view = dataView(bytes)
    const header = readHeader(view, 0)
    // This is the preallocated spare segment, or a segment whose first batch is still being written.
    if (header === null) continue
    const end = HEADER_BYTES + header.rows * ROW_BYTES
    if (checksum(bytes, HEADER_BYTES, end) !== header.contentsCrc) continue
    const occurrences = new Map<number, number>()
    for (let offset = HEADER_BYTES; offset < end; offset += ROW_BYTES) {
      const { type, range } = readRow(view, offset)
      if (type !== 'lineage') continue
      const times = (occurrences.get(range) ?? 0) + 1
      occurrences.set(range, times)
      if (times > OCCURRENCES_MAX) return `${path} repeats the origin record of range ${range} ${times} times`
    }
    return null
  }
  return null
}
