import { expectArgument } from '../../common/base/arguments.js'
import { withoutWaiters } from '../../common/base/waiter-keys.js'
import type { Row } from '../../common/protocol/rows.js'
import type { ClientCore, CoreCallOptions } from '../core.js'
import { type Entry, entryOf, entryWithoutValue } from '../data/entries.js'
import { encodeScanCursor, spanAfterCursor } from './cursor.js'
import type { SpanScanner, SpanScanRequest } from './span-scanner.js'
import { hiddenSpan, storedSpan } from './spans.js'
import type { EntryPage, ScanQuery } from './types.js'

const PAGE_LIMIT_DEFAULT = 100

/** A validated scan over stored keys. Its span may be empty, and its `limit` infinite. */
export interface RowScan extends SpanScanRequest {
  readonly limit: number
}

/** Fetches the rows of a scan in order, in pages of any size: from the cluster, a snapshot or a transaction. */
export type FetchRows = (scan: RowScan) => AsyncIterable<readonly Row[]>

/**
 * Implements `scan`. `open` validates the names of the options. It is not called, and nothing is sent, until the caller
 * asks for the first entry.
 */
export async function* scanEntries<T>(query: ScanQuery, open: () => FetchRows): AsyncGenerator<Entry<T>, void> {
  const fetchRows = open()
  const progress = { entries: 0 }
  for await (const rows of fetchRows({ ...rowScanOf(query), progress })) {
    for (const row of rows) {
      progress.entries++
      yield decode<T>(row, query)
    }
  }
}

/** Implements `scanPage`. It fetches one row more than the limit, to find out whether another page follows. */
export async function scanEntryPage<T>(query: ScanQuery, fetchRows: FetchRows): Promise<EntryPage<T>> {
  const scan = rowScanOf({ limit: PAGE_LIMIT_DEFAULT, ...query })
  const { limit, reverse } = scan
  const rows: Row[] = []
  for await (const page of fetchRows({ ...scan, limit: limit + 1 })) for (const row of page) rows.push(row)
  return {
    entries: rows.slice(0, limit).map((row) => decode<T>(row, query)),
    cursor: rows.length > limit ? encodeScanCursor(rows[limit - 1]!.key, reverse) : null,
  }
}

/** Fetches the rows of a scan from the cluster: at `scan.at`, or else each range at its own version. */
export async function* scanRows(
  core: ClientCore,
  scan: RowScan,
  call: CoreCallOptions,
  scanner: SpanScanner = core.scanner(scan, call),
): ReturnType<FetchRows> {
  try {
    for (let remaining = scan.limit; remaining > 0;) {
      const page = await scanner.next(Math.min(remaining, core.pageRowsMax))
      if (page === null) return
      const rows = withoutWaiters(page.rows, scan)
      remaining -= rows.length
      yield rows
    }
  } finally {
    scanner.end()
  }
}

export function rowScanOf(query: ScanQuery): RowScan {
  const { cursor = null, keysOnly = false, limit = Number.POSITIVE_INFINITY, reverse = false } = query
  if (limit !== Number.POSITIVE_INFINITY) expectArgument('limit', limit, 'a positive integer')
  const span = storedSpan(query)
  const unread = cursor === null ? span : spanAfterCursor(span, cursor, reverse)
  return { ...unread, hidden: hiddenSpan(span, query), reverse, keysOnly, limit }
}

function decode<T>(row: Row, query: ScanQuery): Entry<T> {
  return query.keysOnly ? entryWithoutValue(row) : entryOf(row, query)
}
