import type { ClientCore, CoreCallOptions } from '../../../client/core.js'
import { readFirstPages, repeatAtOneMoment } from '../../../client/scans/one-moment.js'
import type { Page } from '../../../client/scans/pages.js'
import type { RowScan } from '../../../client/scans/scan.js'
import type { ScannedPage, SpanScanner } from '../../../client/scans/span-scanner.js'
import { bytesOfRows } from '../../../common/protocol/rows.js'
import { isForAnyReplica } from '../../../common/protocol/weak-read.js'

/** A count stops at the next range boundary after this many keys, so that one call does a bounded amount of work. */
const COUNTED_ROWS_MAX = 10_000

/**
 * Reads the page of a unary scan, at one moment. It goes on into the next range while it has room. Otherwise a span that
 * fits into a page would be read at several moments from the day that its range splits.
 */
export async function readScanPage(
  core: ClientCore,
  scan: RowScan,
  call: CoreCallOptions,
): Promise<Pick<Page, 'rows' | 'count' | 'resume'>> {
  const { start, end, reverse } = scan
  const fill = (scanner: SpanScanner) => fillPage(core, scanner, scan)
  const first = await readFirstPages(core, scan, call, fill)
  const pages = isForAnyReplica(call.weak) ? first : await repeatAtOneMoment(core, scan, call, first, fill)
  const { span } = pages.at(-1)!
  const reached = reverse ? span.start : span.end
  return {
    rows: pages.flatMap(({ rows }) => rows),
    count: pages.reduce((sum, { count }) => sum + count, 0),
    resume: reached === (reverse ? start : end) ? null : reached,
  }
}

async function fillPage(core: ClientCore, scanner: SpanScanner, scan: RowScan): Promise<ScannedPage[]> {
  const pages: ScannedPage[] = []
  let remainingRows = scan.countOnly ? COUNTED_ROWS_MAX : scan.limit
  let remainingBytes = core.limits.scanBytesMax
  while (remainingRows > 0 && remainingBytes > 0) {
    const page = await scanner.next(Math.min(remainingRows, scan.limit), remainingBytes)
    if (page === null) break
    pages.push(page)
    const hasFinishedRange = scan.reverse ? page.span.start === page.range.start : page.span.end === page.range.end
    if (!hasFinishedRange) break
    remainingRows -= page.count
    remainingBytes -= bytesOfRows(page.rows)
  }
  return pages
}
