import { contains } from '../../common/base/span.js'
import type { Span } from '../../common/base/descriptor.js'
import type { Key, Version } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Clock } from '../../common/base/ports.js'
import type { Row } from '../../common/protocol/rows.js'
import { compareEnds, isValid } from '../../common/range/span.js'
import type { CoreCallOptions } from '../calls/call.js'
import { WheelTimer, type TimerWheel } from '../../common/base/timer-wheel.js'
import type { PageRequest } from '../core.js'
import type { Page } from './pages.js'

/** How many times per `readPinMs` a scan renews its hold on a version by reading at it. */
export const TOUCHES = 3

export interface WalkParts {
  readonly limits: Limits
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly wheel: TimerWheel
  scanPage(page: PageRequest, call: CoreCallOptions): Promise<Page>
}

export interface WalkAsked extends Span {
  readonly reverse: boolean
  readonly keysOnly: boolean
  /** Keys to leave out. At most one page of them is fetched. */
  readonly hidden?: Span | undefined
}

/** A page of a scan: the entries of `span` as of version `at`. */
export interface Shown {
  readonly rows: readonly Row[]
  readonly span: Span
  readonly at: Version
  /** Whether it was read at the same version as the previous page, because both belong to what was one range. */
  readonly goesOn: boolean
}

/**
 * Reads a span page by page, range by range. A range is read at one version, even if it is split during the scan. Nodes
 * keep the history from a version on as long as somebody reads at it. So between pages, however long the caller takes,
 * the scan reads one row at its version from each range that it has still to read at that version.
 */
export class SpanWalk extends WheelTimer {
  readonly #parts: WalkParts
  readonly #asked: WalkAsked
  readonly #call: CoreCallOptions
  /** The part of the span that has not been read; null: nothing is left. */
  #rest: Span | null
  /**
   * The unread rest of the present range, and the version at which it is read. Null: the next page starts another
   * range.
   */
  #part: { readonly span: Span; readonly at: Version } | null = null
  #askedMs: number

  constructor(parts: WalkParts, asked: WalkAsked, call: CoreCallOptions) {
    super()
    this.#parts = parts
    this.#asked = asked
    this.#call = call
    this.#rest = asked
    this.#askedMs = parts.clock.monotonicMs()
  }

  /** Reads the next page, which may be empty; null: there is none. Call it again only after it has resolved. */
  async next(limit: number): Promise<Shown | null> {
    const rest = this.#rest
    if (rest === null || !isValid(rest)) return null
    const { reverse, keysOnly } = this.#asked
    this.#askedMs = this.#parts.clock.monotonicMs()
    const asked = { ...rest, reverse, keysOnly, limit, at: this.#part?.at ?? null }
    const { rows, resume, version: at, range } = this.#skipHidden(await this.#parts.scanPage(asked, this.#call))
    this.#rest = resume === null ? null : this.#behind(rest, resume)
    const goesOn = this.#part !== null
    const part = this.#part?.span ?? range
    const left = resume === null ? null : this.#behind(part, resume)
    this.#part = left === null || !isValid(left) ? null : { span: left, at }
    if (this.#part === null) this.end()
    else if (this.slot === 0) this.#touchLater()
    const span = reverse
      ? { start: resume ?? rest.start, end: rest.end }
      : { start: rest.start, end: resume ?? rest.end }
    return { rows, span, at, goesOn }
  }

  /** Removes the hidden rows from a page. If the page ends among them, the next one begins on their far side. */
  #skipHidden(page: Page): Page {
    const { hidden, reverse } = this.#asked
    if (hidden === undefined) return page
    const rows = page.rows.filter(({ key }) => !contains(hidden, key))
    if (page.resume === null || !contains(hidden, page.resume)) return { ...page, rows }
    return { ...page, rows, resume: reverse ? hidden.start : hidden.end }
  }

  #behind({ start, end }: Span, place: Key): Span {
    return this.#asked.reverse ? { start, end: place } : { start: place, end }
  }

  /** Ends the scan, and its hold on history. */
  end(): void {
    this.#part = null
    this.#parts.wheel.disarm(this)
  }

  #touchLater(): void {
    const { clock, limits, wheel } = this.#parts
    wheel.arm(this, clock.monotonicMs() + limits.readPinMs / TOUCHES)
  }

  override onDue(nowMs: number): void {
    if (this.#part === null || this.#parts.limits.exceeds('scanPauseMsMax', nowMs - this.#askedMs)) return
    void this.#touch()
    this.#touchLater()
  }

  /** Errors are ignored: the next page will report them. */
  async #touch(): Promise<void> {
    const { limits, scanPage } = this.#parts
    const call = { ...this.#call, timeout: limits.readPinMs }
    let from = this.#part?.span.start ?? null
    while (this.#part !== null && from !== null) {
      const { span, at } = this.#part
      const end = compareEnds(span.end, this.#asked.end) < 0 ? span.end : this.#asked.end
      if (!isValid({ start: from, end })) return
      const asked = { start: from, end, reverse: false, keysOnly: true, limit: 1, at }
      const page = await scanPage(asked, call).catch(() => null)
      from = page?.range.end ?? null
    }
  }
}
