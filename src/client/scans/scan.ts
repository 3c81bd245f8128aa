import { invalidArgument } from '../../common/base/arguments.js'
import type { ClientCore } from '../core.js'
import { weakReadOf } from '../data/consistency.js'
import { entryOf, entryWithoutValue } from '../data/entries.js'
import { checkOptions } from '../options.js'
import type { Entry, ScanOptions } from '../types.js'
import { hiddenSpan, storedSpan } from './spans.js'

/**
 * Implements `Holdfast.scan`: validates the options, and decodes the pages that a `SpanScanner` fetches. Nothing is
 * sent until the caller asks for the first entry.
 */
export async function* scanEntries<T>(
  core: ClientCore,
  options: ScanOptions,
): AsyncGenerator<Entry<T>, void, undefined> {
  checkOptions('scan', options)
  const { timeout, signal, keysOnly = false, limit = Number.POSITIVE_INFINITY, reverse = false } = options
  if (!(limit === Number.POSITIVE_INFINITY || Number.isSafeInteger(limit)) || limit < 1) {
    throw invalidArgument('limit', limit, 'a positive integer')
  }
  const weak = weakReadOf(options)
  const span = storedSpan(options)
  const scanner = core.scanner(
    { ...span, hidden: hiddenSpan(span, options), reverse, keysOnly },
    { timeout, signal, weak },
  )
  try {
    for (let remaining = limit; remaining > 0; ) {
      const page = await scanner.next(Math.min(remaining, core.pageRowsMax))
      if (page === null) return
      remaining -= page.rows.length
      for (const row of page.rows) yield keysOnly ? entryWithoutValue(row) : entryOf<T>(row, options)
    }
  } finally {
    scanner.end()
  }
}
