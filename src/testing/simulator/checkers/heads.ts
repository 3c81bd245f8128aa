import { checksum, dataView, HEADER_BYTES, ROW_BYTES, readHeader, readRow } from '../../../store/storage/wal/layout.js'
import type { MemoryFiles } from '../world/files.js'

/** Once at the start of the segment, and once in the records written with it. */
const TIMES_MAX = 2

/**
 * Each segment of a log begins with everything that must outlive the previous one. This includes the ancestors of
 * ranges, each of which must be written only once, however many ranges descend from it. Returns what the newest segment
 * repeats too often, or null.
 */
export function repeatedAtHead(files: MemoryFiles): string | null {
  const segments = files.paths().filter((path) => path.startsWith('wal/'))
  for (const path of segments.reverse()) {
    const bytes = files.contents(path)
    const view = dataView(bytes)
    const header = readHeader(view, 0)
    // The spare segment, or one whose first batch is being written.
    if (header === null) continue
    const end = HEADER_BYTES + header.rows * ROW_BYTES
    if (checksum(bytes, HEADER_BYTES, end) !== header.contentsCrc) continue
    const births = new Map<number, number>()
    for (let at = HEADER_BYTES; at < end; at += ROW_BYTES) {
      const { type, range } = readRow(view, at)
      if (type !== 'lineage') continue
      const times = (births.get(range) ?? 0) + 1
      births.set(range, times)
      if (times > TIMES_MAX) return `${path} begins with the birth of range ${range} ${times} times`
    }
    return null
  }
  return null
}
