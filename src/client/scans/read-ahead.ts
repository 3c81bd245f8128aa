import { onAbort } from '../../common/base/abort.js'
import type { Span } from '../../common/base/descriptor.js'
import type { Key } from '../../common/base/ids.js'
import { covers } from '../../common/base/span.js'
import type { CoreCallOptions } from '../calls/call.js'
import type { Page, PageRequest } from './pages.js'
import { concurrencyOf, type RangeSource } from './ranges.js'
import { visibleSpans } from './spans.js'

/** Reading ahead wastes a round trip if the next range has rows, so a single empty range does not start it. */
const EMPTY_RANGES_MIN = 2

/** A page, and the unread part of the scan's span that it was requested for. */
export interface PageAhead<P extends Page = Page> {
  readonly unread: Span
  readonly page: P
}

export interface ReadAheadDeps<P extends Page> {
  read(request: PageRequest): Promise<P>
  /** Returns the pages of the empty ranges with which the request begins, in the order of the scan. */
  readEmptyRanges(request: PageRequest): Promise<PageAhead<P>[]>
}

/**
 * Reads the pages of one scan. Once it has met empty ranges, it reads the following ones concurrently, so that a long
 * run of them takes few round trips. The caller sees the same pages as if it had requested them one by one.
 */
export class ReadAhead<P extends Page = Page> {
  readonly #deps: ReadAheadDeps<P>
  /** The pages that have been read ahead, with the next one last. */
  #ahead: PageAhead<P>[] = []
  #emptyRanges = 0

  constructor(deps: ReadAheadDeps<P>) {
    this.#deps = deps
  }

  /** `request.at` applies to all ranges of the request. */
  async read(request: PageRequest): Promise<P> {
    let page = this.#take(request)
    if (page === null && this.#emptyRanges >= EMPTY_RANGES_MIN) {
      this.#ahead = (await this.#deps.readEmptyRanges(request)).reverse()
      page = this.#take(request)
    }
    page ??= await this.#deps.read(request)
    this.#emptyRanges = isEmptyRange(page) ? this.#emptyRanges + 1 : 0
    return page
  }

  #take({ start, end }: Span): P | null {
    const next = this.#ahead.pop()
    if (next?.unread.start === start && next.unread.end === end) return next.page
    this.#ahead = []
    return null
  }
}

/**
 * Creates the `ReadAhead` of a scan outside a transaction. It stops at the keys that the scan skips (`hidden`), because
 * their ranges may not have reached its version, and do not keep it.
 */
export function readAheadOf(source: RangeSource, call: CoreCallOptions, hidden?: Span): ReadAhead {
  return new ReadAhead({
    read: (request) => source.scanPage(request, call),
    readEmptyRanges: (request) => findEmptyRanges(source, { ...request, hidden }, call),
  })
}

/** Whether a page has no rows, and reaches the end of its range or of the scan. */
export function isEmptyRange({ count, resume, range }: Page): boolean {
  return count === 0 && (resume === null || resume === range.start || resume === range.end)
}

/**
 * Probes the ranges of a request, 2, 4 and up to 64 at a time, until one has a row. Returns the pages of those before
 * it. The later probes are cancelled, so that a range that the scan may never reach neither delays nor fails it.
 */
export async function findEmptyRanges(
  source: RangeSource,
  { hidden, ...request }: PageRequest & { readonly hidden?: Span | undefined },
  call: CoreCallOptions,
): Promise<PageAhead[]> {
  const { start, end, reverse } = request
  const visible = visibleSpans({ start, end, hidden }).at(reverse ? -1 : 0)
  const ranges = visible === undefined ? [] : await source.rangesOf(visible, call)
  const unprobed = reverse
    ? ranges.map((range) => ({ start, end: range.end })).reverse()
    : ranges.map((range) => ({ start: range.start, end }))
  const abort = new AbortController()
  const unlisten = onAbort(call.signal, () => abort.abort(call.signal!.reason))
  if (call.signal?.aborted) abort.abort(call.signal.reason)
  const probe = (unread: Span) => probeRange(source, { ...request, ...unread }, { ...call, signal: abort.signal })
  const found: PageAhead[] = []
  try {
    for (let width = 2; unprobed.length > 0; width *= 2) {
      const round = unprobed.splice(0, Math.min(width, concurrencyOf(source)))
      const probes = round.map(probe)
      for (const each of probes) each.catch(() => {})
      for (const [index, unread] of round.entries()) {
        // After a split or a merge, the previous page does not end where this one begins.
        const previous = found.at(-1)?.page
        if (previous !== undefined && previous.resume !== (reverse ? unread.end : unread.start)) return found
        const page = await probes[index]!
        if (page === null) return found
        found.push({ unread, page })
      }
    }
    return found
  } finally {
    unlisten()
    abort.abort()
  }
}

/** Reads the first range of a request as one empty page. Returns null if it has a row, or has split meanwhile. */
async function probeRange(source: RangeSource, request: PageRequest, call: CoreCallOptions): Promise<Page | null> {
  const probe = { ...request, keysOnly: true, countOnly: false, limit: 1 }
  const first = await source.scanPage(probe, call)
  let page = first
  // A page ends early if it has read too many deleted records.
  while (page.rows.length === 0 && !isEmptyRange(page)) {
    const resume = page.resume as Key
    const rest = request.reverse ? { end: resume } : { start: resume }
    page = await source.scanPage({ ...probe, ...rest, at: first.version }, call)
    if (!covers(page.range, first.range) || !covers(first.range, page.range)) return null
  }
  return page.rows.length === 0 ? page : null
}
