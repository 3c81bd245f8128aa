/**
 * Makes scans and counts see one moment, even across ranges (decision 0069).
 *
 * Each begins like a read of one range, and that is all it costs if one range answers it. The replies decide this, and
 * not the routes, which may be stale. Otherwise the read starts again at a version that all its ranges have reached.
 */
import type { Span } from '../../common/base/descriptor.js'
import type { Version } from '../../common/base/ids.js'
import { covers, intersection, isValid } from '../../common/base/span.js'
import { versionMs } from '../../common/base/version.js'
import { withoutWaiters } from '../../common/base/waiter-keys.js'
import { bytesOfRows } from '../../common/protocol/rows.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import { countRemaining, countRows } from './count.js'
import { explainLostVersion } from './lost-version.js'
import { advanceToHighest, probeRanges } from './ranges.js'
import { type FetchRows, type RowScan, scanRows } from './scan.js'
import type { ScannedPage, SpanScanner, SpanScanRequest } from './span-scanner.js'
import { visibleSpans } from './spans.js'

/** A scan with a limit holds back this much, to find out which ranges it needs. Beyond that, it assumes all of them. */
const HELD_BYTES_MAX = 8 * 1024 * 1024

/** Reads the first pages of a scan, at least one. */
type ReadPages = (scanner: SpanScanner) => Promise<ScannedPage[]>

/** Fetches the rows of a scan as of one version. */
export async function* scanAtOneMoment(core: ClientCore, scan: RowScan, call: CoreCallOptions): ReturnType<FetchRows> {
  try {
    if (scan.limit !== Number.POSITIVE_INFINITY || !crossesKnownRanges(core, scan)) {
      const scanner = core.scanner(scan, call)
      try {
        const held = await readHeldPages(core, scanner, scan)
        if (held.length === 0 || covers(held[0]!.range, scan)) {
          const rows = held[0]?.rows ?? []
          yield rows
          if (!isComplete(held, scan))
            yield* scanRows(core, { ...scan, limit: scan.limit - rows.length }, call, scanner)
          return
        }
        scanner.end()
        if (isComplete(held, scan)) {
          const pages = await repeatAtOneMoment(core, scan, call, held, (again) => readHeldPages(core, again, scan))
          // Rows may have been deleted meanwhile, so that the limit needs more ranges.
          if (isComplete(pages, scan)) return yield pages.flatMap(({ rows }) => rows)
        }
      } finally {
        scanner.end()
      }
    }
    yield* scanRows(core, await withCommonVersion(core, scan, call), call)
  } catch (error) {
    throw explainLostVersion(error)
  }
}

/** Counts the rows of a scan as of one version. */
export async function countAtOneMoment(core: ClientCore, scan: RowScan, call: CoreCallOptions): Promise<number> {
  const countInOneRange = async (span: Span): Promise<{ count: number; at: Version } | null> => {
    const scanner = core.scanner({ ...span, reverse: false, keysOnly: true, countOnly: true }, call)
    try {
      const { count, at, range } = (await scanner.next(core.pageRowsMax))!
      return covers(range, span) ? { count: count + (await countRemaining(core, scanner)), at } : null
    } finally {
      scanner.end()
    }
  }
  if (!crossesKnownRanges(core, scan)) {
    // The spans on both sides of the hidden keys are requested together, so one range reads them at one version.
    const parts = await Promise.all(visibleSpans(scan).map(countInOneRange))
    if (parts.every((part) => part !== null && part.at === parts[0]!.at))
      return parts.reduce((sum, part) => sum + part!.count, 0)
  }
  return countRows(core, await withCommonVersion(core, scan, call), call)
}

/** Returns the pages that `read` takes from the start of a scan. They pin nothing afterwards. */
export async function readFirstPages(
  core: ClientCore,
  request: SpanScanRequest,
  call: CoreCallOptions,
  read: ReadPages,
): Promise<ScannedPage[]> {
  const scanner = core.scanner(request, call)
  try {
    return await read(scanner)
  } finally {
    scanner.end()
  }
}

/**
 * Reads the first pages of a scan again at one version, unless they have one already. It asks only the ranges that they
 * came from, so later ones neither delay nor fail it.
 */
export async function repeatAtOneMoment(
  core: ClientCore,
  request: SpanScanRequest,
  call: CoreCallOptions,
  pages: readonly ScannedPage[],
  read: ReadPages,
): Promise<readonly ScannedPage[]> {
  if (pages.slice(1).every(({ isContinuation }) => isContinuation)) return pages
  const ranges = pages.map(({ range, at }) => ({ ...intersection(request, range)!, version: at }))
  const at = await advanceToHighest(core, ranges, call)
  const last = ranges.at(-1)!
  const visited = request.reverse ? { start: last.start } : { end: last.end }
  return readFirstPages(core, { ...request, ...visited, at, expiredByMs: versionMs(at) }, call, read)
}

/** The routes only save the first attempt of a read that is bound to need several ranges. */
function crossesKnownRanges(core: ClientCore, span: Span): boolean {
  return isValid(span) && core.divide(span).length > 1
}

/** Reads until it is known whether the scan stays in one range, or else which ranges fill its limit. */
async function readHeldPages(core: ClientCore, scanner: SpanScanner, scan: RowScan): Promise<ScannedPage[]> {
  const pages: ScannedPage[] = []
  let bytes = 0
  for (let remaining = scan.limit; remaining > 0 && bytes < HELD_BYTES_MAX;) {
    const page = await scanner.next(Math.min(remaining, core.pageRowsMax))
    if (page === null) break
    const rows = withoutWaiters(page.rows, scan)
    pages.push({ ...page, rows })
    if (remaining === Number.POSITIVE_INFINITY || covers(page.range, scan)) break
    remaining -= rows.length
    bytes += bytesOfRows(rows)
  }
  return pages
}

/** Whether the pages fill the limit of the scan, or reach its end. */
function isComplete(pages: readonly ScannedPage[], { start, end, reverse, limit }: RowScan): boolean {
  const last = pages.at(-1)?.span
  if (last === undefined || (reverse ? last.start === start : last.end === end)) return true
  return pages.reduce((sum, { rows }) => sum + rows.length, 0) >= limit
}

/** Gives a scan a version that includes every acknowledged write to its span, and that all its ranges have reached. */
async function withCommonVersion(core: ClientCore, scan: RowScan, call: CoreCallOptions): Promise<RowScan> {
  const ranges = await probeRanges(core, { spans: visibleSpans(scan), at: null }, call)
  const at = await advanceToHighest(core, ranges, call)
  return { ...scan, at, expiredByMs: versionMs(at) }
}
