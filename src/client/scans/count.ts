import type { ClientCore, CoreCallOptions } from '../core.js'
import type { SpanScanRequest } from './span-scanner.js'
import { visibleSpans } from './spans.js'

/** Implements `count` outside transactions. It reads like a scan, but each page returns only a number. */
export async function countRows(core: ClientCore, scan: SpanScanRequest, call: CoreCallOptions): Promise<number> {
  let count = 0
  for (const span of visibleSpans(scan)) {
    const scanner = core.scanner({ ...scan, ...span, hidden: undefined, keysOnly: true, countOnly: true }, call)
    try {
      for (;;) {
        const page = await scanner.next(core.pageRowsMax)
        if (page === null) break
        count += page.count
      }
    } finally {
      scanner.end()
    }
  }
  return count
}
