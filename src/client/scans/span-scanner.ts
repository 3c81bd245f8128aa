import type { Span } from '../../common/base/descriptor.js'
import type { Key, Version } from '../../common/base/ids.js'
import type { Clock } from '../../common/base/ports.js'
import { compareEnds, contains, isValid } from '../../common/base/span.js'
import { type HashedTimerWheel, WheelTimer } from '../../common/base/timer-wheel.js'
import type { Row } from '../../common/protocol/rows.js'
import type { CoreCallOptions } from '../calls/call.js'
import type { Page } from './pages.js'
import type { RangeSource } from './ranges.js'
import { type ReadAhead, readAheadOf } from './read-ahead.js'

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
  /** Keys to leave out. At most one page of them is fetched. */
  readonly hidden?: Span | undefined
  /** Reads all ranges at this version, which their clocks must have reached. */
  readonly at?: Version
  /** With `at`, leaves out the rows that had expired by this time. */
  readonly expiredByMs?: number | undefined
  /** Lets the nodes count the rows instead of sending them. It cannot be combined with `hidden`. */
  readonly countOnly?: boolean
}

/** A page of a scan: the entries of `span` as of version `at`. */
export interface ScannedPage {
  readonly rows: readonly Row[]
  /** The number of rows, even if they were only counted. */
  readonly count: number
  readonly span: Span
  readonly at: Version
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
  #lastRequestAtMs: number

  constructor(deps: SpanScannerDeps, request: SpanScanRequest, call: CoreCallOptions) {
    super()
    this.#deps = deps
    this.#request = request
    this.#call = call
    this.#readAhead = readAheadOf(deps, call)
    this.#unread = request
    this.#lastRequestAtMs = deps.clock.monotonicMs()
  }

  /** Reads the next page, which may be empty; null: there is none. Call it again only after it has resolved. */
  async next(limit: number): Promise<ScannedPage | null> {
    const unread = this.#unread
    if (unread === null || !isValid(unread)) return null
    const { reverse, keysOnly, countOnly } = this.#request
    this.#lastRequestAtMs = this.#deps.clock.monotonicMs()
    const view = this.#pinned ?? this.#request
    const request = {
      ...unread,
      reverse,
      keysOnly,
      countOnly,
      limit,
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
    // Renew the pin only while a range is partly read. Slot 0 means that the renewal timer is not armed.
    if (this.#pinned === null) this.end()
    else if (this.slot === 0) this.#scheduleRenewal()
    const span = reverse
      ? { start: resume ?? unread.start, end: unread.end }
      : { start: unread.start, end: resume ?? unread.end }
    return { rows, count, span, at, isContinuation }
  }

  /** Removes the hidden rows from a page. If the page ends among them, the next one begins on their far side. */
  #skipHidden(page: Page): Page {
    const { hidden, reverse } = this.#request
    if (hidden === undefined) return page
    const rows = page.rows.filter(({ key }) => !contains(hidden, key))
    if (page.resume === null || !contains(hidden, page.resume)) return { ...page, rows, count: rows.length }
    return { ...page, rows, count: rows.length, resume: reverse ? hidden.start : hidden.end }
  }

  #remainderFrom({ start, end }: Span, resume: Key): Span {
    return this.#request.reverse ? { start, end: resume } : { start: resume, end }
  }

  /** Ends the scan and stops pinning its version. */
  end(): void {
    this.#pinned = null
    this.#deps.wheel.disarm(this)
  }

  #scheduleRenewal(): void {
    const { clock, limits, wheel } = this.#deps
    wheel.arm(this, clock.monotonicMs() + limits.readPinMs / PIN_RENEWALS)
  }

  /** Runs on the renewal timer. Renewals stop after a long pause, so that a forgotten scan cannot block GC forever. */
  override onDue(nowMs: number): void {
    if (this.#pinned === null || this.#deps.limits.exceeds('scanPauseMsMax', nowMs - this.#lastRequestAtMs)) return
    void this.#renewPin()
    this.#scheduleRenewal()
  }

  /** Renews the pin on each remaining range. Errors are ignored, because the next page will report them. */
  async #renewPin(): Promise<void> {
    const { limits, scanPage } = this.#deps
    const call = { ...this.#call, timeout: limits.readPinMs }
    let from = this.#pinned?.span.start ?? null
    while (this.#pinned !== null && from !== null) {
      const { span, at } = this.#pinned
      const end = compareEnds(span.end, this.#request.end) < 0 ? span.end : this.#request.end
      if (!isValid({ start: from, end })) return
      const request = { start: from, end, reverse: false, keysOnly: true, limit: 1, at }
      const page = await scanPage(request, call).catch(() => null)
      from = page?.range.end ?? null
    }
  }
}
