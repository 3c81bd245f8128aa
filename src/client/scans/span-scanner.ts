import type { Span } from '../../common/base/descriptor.js'
import type { Key, Version } from '../../common/base/ids.js'
import type { Clock } from '../../common/base/ports.js'
import { compareEnds, contains, intersection, isValid } from '../../common/base/span.js'
import { type HashedTimerWheel, WheelTimer } from '../../common/base/timer-wheel.js'
import type { Row } from '../../common/protocol/rows.js'
import type { CoreCallOptions } from '../calls/call.js'
import type { Page } from './pages.js'
import { type RangeSource, renewPins } from './ranges.js'
import { type ReadAhead, readAheadOf } from './read-ahead.js'
import { visibleSpans } from './spans.js'

/**
 * A read protects (pins) its version from garbage collection for `readPinMs`. Scans renew it this often in that time.
 */
export const PIN_RENEWALS = 3

export interface SpanScannerDeps extends RangeSource {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly wheel: HashedTimerWheel
}

export interface SpanScanRequest extends Span {
  readonly reverse: boolean
  readonly keysOnly: boolean
  /** Keys to leave out. No page begins among them. */
  readonly hidden?: Span | undefined
  /** Reads all ranges at this version, which their clocks must have reached. */
  readonly at?: Version
  /** With `at`, leaves out the rows that had expired by this time. */
  readonly expiredByMs?: number | undefined
  /** Lets the nodes count the rows instead of sending them. It cannot be combined with `hidden`. */
  readonly countOnly?: boolean
  /** Counts what the caller has taken, so that a slow loop over one page is not mistaken for a forgotten scan. */
  readonly progress?: { readonly entries: number }
}

/** A page of a scan: the entries of `span` as of version `at`. */
export interface ScannedPage {
  readonly rows: readonly Row[]
  /** The number of rows, even if they were only counted. */
  readonly count: number
  readonly span: Span
  readonly at: Version
  /** The span of the range that it was read from. */
  readonly range: Span
  /** Whether it was read at the same version as the previous page, because both belong to what was one range. */
  readonly isContinuation: boolean
}

/**
 * Reads a span page by page and range by range. Each range is read at one version, even if it splits during the scan.
 *
 * A read pins its version against garbage collection for `readPinMs`. To let the caller pause between pages, a timer
 * renews the pin by reading one row from each range that must still be read at that version.
 */
export class SpanScanner extends WheelTimer {
  readonly #deps: SpanScannerDeps
  readonly #request: SpanScanRequest
  readonly #call: CoreCallOptions
  readonly #readAhead: ReadAhead
  /** The part of the span that has not been read; null: nothing is left. */
  #unread: Span | null
  /**
   * The unread rest of the present range, and the version at which it is read. Null: the next page starts another
   * range.
   */
  #pinned: { readonly span: Span; readonly at: Version; readonly expiredByMs: number | undefined } | null = null
  #activeAtMs: number
  #entriesAtRenewal = 0

  constructor(deps: SpanScannerDeps, request: SpanScanRequest, call: CoreCallOptions) {
    super()
    this.#deps = deps
    this.#request = request
    this.#call = call
    this.#readAhead = readAheadOf(deps, call, request.hidden)
    this.#unread = this.#skipHiddenStart(request)
    this.#activeAtMs = deps.clock.monotonicMs()
  }

  /** Reads the next page, which may be empty; null: there is none. Call it again only after it has resolved. */
  async next(limit: number, bytesMax = this.#deps.limits.scanBytesMax): Promise<ScannedPage | null> {
    const unread = this.#unread
    if (unread === null || !isValid(unread)) return null
    const { reverse, keysOnly, countOnly } = this.#request
    this.#activeAtMs = this.#deps.clock.monotonicMs()
    const view = this.#pinned ?? this.#request
    const request = {
      start: unread.start,
      end: unread.end,
      reverse,
      keysOnly,
      countOnly,
      limit,
      bytesMax,
      at: view.at ?? null,
      expiredByMs: view.expiredByMs,
    }
    // A pinned version is valid only for its own range, so it cannot be used to read ahead.
    const page = this.#pinned === null ? this.#readAhead.read(request) : this.#deps.scanPage(request, this.#call)
    const { rows, count, timeMs, resume, version: at, range } = this.#skipHidden(await page)
    this.#unread = resume === null ? null : this.#remainderFrom(unread, resume)
    const isContinuation = this.#pinned !== null
    // Keep the bounds that the range had at its first page, so that both halves of a later split use the same version.
    const pinnedSpan = this.#pinned?.span ?? range
    const remaining = resume === null ? null : this.#remainderFrom(pinnedSpan, resume)
    const expiredByMs = request.at === null ? timeMs : request.expiredByMs
    this.#pinned = remaining === null || !isValid(remaining) ? null : { span: remaining, at, expiredByMs }
    // Slot 0 means that the renewal timer is not armed.
    if (this.#stillNeeded() === null) this.#deps.wheel.disarm(this)
    else if (this.slot === 0) this.#scheduleRenewal()
    const span = reverse
      ? { start: resume ?? unread.start, end: unread.end }
      : { start: unread.start, end: resume ?? unread.end }
    return { rows, count, span, at, range, isContinuation }
  }

  /** Removes the hidden rows from a page. If the page ends among them, the next one begins on their far side. */
  #skipHidden(page: Page): Page {
    const { hidden, reverse } = this.#request
    if (hidden === undefined) return page
    const rows = page.rows.filter(({ key }) => !contains(hidden, key))
    if (page.resume === null) return { ...page, rows, count: rows.length }
    const rest = this.#skipHiddenStart(this.#remainderFrom(this.#request, page.resume))
    const resume = reverse ? rest.end : rest.start
    return { ...page, rows, count: rows.length, resume: isValid(rest) ? resume : null }
  }

  /** Cuts off the hidden keys with which a span begins, in the order of the scan. */
  #skipHiddenStart(span: Span): Span {
    const { hidden, reverse } = this.#request
    if (hidden === undefined) return span
    if (!reverse) return contains(hidden, span.start) ? { start: hidden.end!, end: span.end } : span
    const isHidden = compareEnds(hidden.start, span.end) < 0 && compareEnds(span.end, hidden.end) <= 0
    return isHidden ? { start: span.start, end: hidden.start } : span
  }

  #remainderFrom({ start, end }: Span, resume: Key): Span {
    return this.#request.reverse ? { start, end: resume } : { start: resume, end }
  }

  /** Ends the scan and stops pinning its version. */
  end(): void {
    this.#unread = null
    this.#deps.wheel.disarm(this)
  }

  #scheduleRenewal(): void {
    const { clock, limits, wheel } = this.#deps
    wheel.arm(this, clock.monotonicMs() + limits.readPinMs / PIN_RENEWALS)
  }

  /** Runs on the renewal timer. Renewals stop after a long pause, so that a forgotten scan cannot block GC forever. */
  override onDue(nowMs: number): void {
    const { limits } = this.#deps
    const { hidden, progress } = this.#request
    const entries = progress?.entries ?? 0
    if (entries !== this.#entriesAtRenewal) this.#activeAtMs = nowMs
    this.#entriesAtRenewal = entries
    const needed = this.#stillNeeded()
    if (needed === null || limits.exceeds('scanPauseMsMax', nowMs - this.#activeAtMs)) return
    // Errors are ignored, because the next page will report them.
    const call = { ...this.#call, timeout: limits.readPinMs / PIN_RENEWALS }
    void renewPins(this.#deps, { spans: visibleSpans({ ...needed.span, hidden }), at: needed.at }, call)
    this.#scheduleRenewal()
  }

  /** The keys that must still be read at a version that is already chosen. Ranges that were left are not among them. */
  #stillNeeded(): { readonly span: Span; readonly at: Version } | null {
    const unread = this.#unread
    if (unread === null || !isValid(unread)) return null
    if (this.#request.at !== undefined) return { span: unread, at: this.#request.at }
    const span = this.#pinned && intersection(this.#pinned.span, unread)
    return span && { span, at: this.#pinned!.at }
  }
}
