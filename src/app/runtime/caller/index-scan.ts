import { type AnyQuery, PAGE_ROWS } from '../../../common/base/index-keys.js'
import { limits } from '../../../common/base/limits.js'
import type { Clock } from '../../../common/base/ports.js'
import type { IndexScanPage, IndexScanStep, IndexView } from '../base/messages.js'
import type { AnyIndexRow } from '../storage/indexes/read.js'

const RENEWAL_INTERVAL_MS = limits.readPinMs / 3

/** Asks a host for one page. */
type ReadPage = (query: AnyQuery, step: IndexScanStep) => Promise<IndexScanPage>

/**
 * Yields the rows of an index as of one version. Hosts keep nothing between the pages, so this also asks them to renew
 * that version's pins. It stops doing so after a long pause, so that a forgotten scan cannot block garbage collection.
 */
export async function* scanIndex(clock: Clock, query: AnyQuery, readPage: ReadPage): AsyncIterable<AnyIndexRow> {
  let { cursor, limit: remaining = Number.POSITIVE_INFINITY } = query
  let view: IndexView | undefined
  let activeAtMs = clock.monotonicMs()
  let cancelRenewal: (() => void) | undefined

  const renew = (): void => {
    if (cursor === null || clock.monotonicMs() - activeAtMs > limits.scanPauseMsMax) return
    cancelRenewal = clock.setTimer(RENEWAL_INTERVAL_MS, renew)
    // The next page reports any error that lasts. A closed app has no next page.
    readPage({ ...query, cursor, limit: 1 }, { view, renewsPins: true }).catch((error) => {
      if (error.code === 'CANCELLED') cancelRenewal?.()
    })
  }

  try {
    do {
      const page = await readPage({ ...query, cursor, limit: Math.min(remaining, PAGE_ROWS) }, { view })
      remaining -= page.rows.length
      cursor = remaining > 0 ? page.cursor : null
      view ??= page.view
      if (cursor !== null && view !== undefined) cancelRenewal ??= clock.setTimer(RENEWAL_INTERVAL_MS, renew)
      for (const row of page.rows) {
        activeAtMs = clock.monotonicMs()
        yield row
      }
    } while (cursor !== null)
  } finally {
    cancelRenewal?.()
  }
}
