import type { Span } from '../../common/base/descriptor.js'
import type { Key, Version } from '../../common/base/ids.js'
import { compareEnds, isBefore } from '../../common/base/span.js'
import type { Reply } from '../../common/protocol/requests.js'
import type { Row } from '../../common/protocol/rows.js'
import type { ScanBody } from '../../common/protocol/scan.js'

/** A request for one page of a scan. A page never crosses a range boundary. */
export interface PageRequest
  extends Pick<ScanBody, 'start' | 'end' | 'reverse' | 'limit' | 'keysOnly' | 'countOnly' | 'expiredByMs'> {
  /** Defaults to the size limit of a reply. */
  readonly bytesMax?: number | undefined
  /** The version to read at, such as that of the previous page of the same range. Defaults to the latest. */
  readonly at?: Version | null | undefined
}

/** One page of a scan. */
export interface Page {
  readonly rows: readonly Row[]
  /** The number of rows, even if they were only counted. */
  readonly count: number
  /** The cluster's time when the page was read, if its range has keys with a TTL. */
  readonly timeMs?: number | undefined
  /** The `start` of the next page, or its `end` in a reverse scan. Null if this is the last page. */
  readonly resume: Key | null
  /** The version at which the page was read. */
  readonly version: Version
  /** Span of the range that the page was read from. */
  readonly range: Span
}

/** Interprets the reply to a request for a page. Returns null if it is inconsistent. */
export function pageOf(request: ScanBody, answer: Extract<Reply, { kind: 'page' }>, range: Span): Page | null {
  const { next, rows, count = rows.length, timeMs } = answer
  const version = request.at ?? answer.version
  if (next !== null) {
    // The resume key must make progress, or the scan would never end.
    const isWithin = request.start < next && isBefore(next, request.end)
    return isWithin ? { rows, count, timeMs, version, range, resume: next } : null
  }
  // This range has no more rows. If the requested span extends beyond it, the scan resumes at the range's boundary.
  return {
    rows,
    count,
    timeMs,
    version,
    range,
    resume: request.reverse ? nextBackwards(request, range) : nextForwards(request, range),
  }
}

function nextForwards(request: ScanBody, range: Span): Key | null {
  return range.end !== null && compareEnds(range.end, request.end) < 0 ? range.end : null
}

function nextBackwards(request: ScanBody, range: Span): Key | null {
  return isBefore(request.start, range.start) ? range.start : null
}
