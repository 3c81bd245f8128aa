import type { ClientCore, CoreCallOptions } from '../core.js'
import type { SpanScanner, SpanScanRequest } from './span-scanner.js'
import { visibleSpans } from './spans.js'

/** Counts outside a transaction. It reads like a scan, but each page returns only a number. */
export async function countRows(core: ClientCore, scan: SpanScanRequest, call: CoreCallOptions): Promise<number> {
  let count = 0
  for (const span of visibleSpans(scan)) {
    const scanner = core.scanner({ ...scan, ...span, hidden: undefined, keysOnly: true, countOnly: true }, call)
    try {
      count += await countRemaining(core, scanner)
    } finally {
      scanner.end()
    }
  }
  return count
}

/** Adds up the pages that a scanner has not read yet. */
export async function countRemaining(core: ClientCore, scanner: SpanScanner): Promise<number> {
  let count = 0
  for (;;) {
    const page = await scanner.next(core.pageRowsMax)
    if (page === null) return count
    count += page.count
  }
}
