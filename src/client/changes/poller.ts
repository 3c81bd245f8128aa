import { onAbort } from '../../common/base/abort.js'
import { parseDuration } from '../../common/base/duration.js'
import { LAST_VERSION } from '../../common/base/version.js'
import type { StoredChange } from '../../common/protocol/changes.js'
import type { CoreCallOptions } from '../calls/call.js'
import { cancelled } from '../errors.js'
import type { FrontierEntry, WatchPosition } from './cursor.js'
import { expectRangeStart } from './history.js'
import { CURSORS_PER_RETENTION } from './idle/group.js'
import { Parking } from './idle/parking.js'
import { ChangeMerger, type WatchSegment } from './merger.js'
import type { FeedDeps, FeedRequest } from './ports.js'

/** The batch size is divided among the ranges of a span, but each range may return at least this much. */
const PAGE_BYTES_MIN = 16 * 1024
/** How many segments may await their first reply at once. This bounds the requests that a forged cursor causes. */
const FIRST_POLLS_MAX = 64

interface PollState {
  readonly abort: AbortController
  /** Selects the replica that answered last. Null before the first reply. */
  rotation: number | null
  /** Whether a poll is running, or the segment is parked. */
  isInFlight: boolean
}

/**
 * Fetches the changes for a watch, with one long poll (a `changes` request) at a time per segment, which is the part of
 * the watched span in one range. `ChangeMerger` turns the replies into batches. An idle segment may be
 * parked instead, where it shares a poll with other watches.
 *
 * Requests are sent only during `next`, which provides backpressure: a caller that stops reading buffers at most one
 * batch plus two pages per range, and costs the nodes nothing.
 */
export class ChangePoller {
  readonly #deps: FeedDeps
  readonly #options: FeedRequest
  readonly #call: CoreCallOptions
  readonly #merger: ChangeMerger
  readonly #polls = new Map<WatchSegment, PollState>()
  readonly #parking: Parking
  #failure: Error | null = null
  #wake: () => void = () => {}
  readonly #unlisten: () => void

  constructor(deps: FeedDeps, request: FeedRequest, { from, call }: { from: WatchPosition; call: CoreCallOptions }) {
    this.#deps = deps
    this.#options = request
    this.#call = call
    this.#merger = new ChangeMerger(from)
    this.#parking = new Parking({
      ...deps,
      timeoutMs: parseDuration(call.timeout ?? deps.limits.timeoutMsMax),
      onUnparked: (segment, rotation, error) => this.#onUnparked(segment, rotation, error),
    })
    this.#unlisten = onAbort(call.signal, () => this.#wake())
  }

  /** The position after the last delivered batch. */
  get frontier(): readonly FrontierEntry[] {
    return this.#merger.frontier
  }

  /** Waits for the next batch. It is empty if replicas have answered for a while that nothing has changed. */
  async next(): Promise<readonly StoredChange[]> {
    const { clock, limits } = this.#deps
    const idleAtMs = clock.monotonicMs() + limits.historyRetentionMs / CURSORS_PER_RETENTION
    // When a partial batch must be delivered: `lingerMs` after its first change became available.
    let dueMs: number | null = null
    for (;;) {
      if (this.#call.signal?.aborted) throw cancelled(this.#call.signal)
      if (this.#failure !== null) throw this.#failure
      const nowMs = clock.monotonicMs()
      const fill = this.#merger.fill(this.#options)
      if (fill !== 'empty' && this.#options.isOnDemand) return this.#merger.take(this.#options)
      const holdsChanges = fill === 'empty' && this.#merger.segments.some(({ bytes }) => bytes > 0)
      this.#startPolls({ isHeldBack: holdsChanges || this.#merger.awaitsReports })
      if (fill !== 'empty') dueMs ??= nowMs + this.#options.lingerMs
      if (fill === 'full' || nowMs >= (dueMs ?? idleAtMs)) return this.#merger.take(this.#options)
      const cancel = dueMs === null ? null : clock.setTimer(Math.ceil(dueMs - nowMs), () => this.#wake())
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
      cancel?.()
    }
  }

  close(): void {
    this.#unlisten()
    this.#parking.close()
    for (const { abort } of this.#polls.values()) abort.abort()
  }

  #onUnparked(segment: WatchSegment, rotation: number, error: Error | null): void {
    const source = this.#polls.get(segment)
    if (source === undefined) return
    source.rotation = rotation
    source.isInFlight = false
    this.#failure ??= error
    this.#wake()
  }

  /** A parked segment advances only now and then. So none is parked while the merger holds changes back for one. */
  #startPolls({ isHeldBack }: { readonly isHeldBack: boolean }): void {
    if (isHeldBack) this.#parking.unparkAll()
    const { segments } = this.#merger
    this.#cancelPollsOfJoinedSegments()
    const share = Math.max(PAGE_BYTES_MIN, Math.floor(this.#options.bytesMax / segments.length))
    // While a batch lingers to fill up, keep polling ranges that have already used their share. Otherwise a single busy
    // range could never fill it.
    const isFilling =
      this.#options.lingerMs > 0 && segments.reduce((sum, { bytes }) => sum + bytes, 0) < this.#options.bytesMax
    let firstPolls = 0
    for (const segment of segments) {
      const source = this.#polls.get(segment) ?? { abort: new AbortController(), rotation: null, isInFlight: false }
      if (source.rotation === null && segment.bytes === 0) {
        firstPolls++
        if (firstPolls > FIRST_POLLS_MAX) continue
      }
      this.#polls.set(segment, source)
      if (source.isInFlight || !(isFilling || segment.bytes < share)) continue
      source.isInFlight = true
      const isParked = !isHeldBack && source.rotation !== null && this.#parking.maybePark(segment, source.rotation)
      if (!isParked) void this.#read(segment, source, share)
    }
  }

  #cancelPollsOfJoinedSegments(): void {
    const current = new Set(this.#merger.segments)
    for (const [segment, { abort }] of this.#polls) {
      if (current.has(segment)) continue
      this.#polls.delete(segment)
      abort.abort()
    }
  }

  async #read(segment: WatchSegment, source: PollState, share: number): Promise<void> {
    const { limits, changesPage } = this.#deps
    const body = {
      kind: 'changes',
      start: segment.start,
      end: segment.end,
      after: segment.upTo,
      history: segment.history,
      bytesMax: Math.min(share, limits.changesBytesMax),
      // The first request must not wait. Until its reply says when the range was split off, the merger holds back the
      // changes of adjacent segments.
      waitMs: source.rotation === null ? 0 : limits.changesWaitMs,
      keysOnly: this.#options.keysOnly,
      rotation: source.rotation ?? 0,
    } as const
    try {
      const call = { ...this.#call, signal: source.abort.signal }
      const page = await changesPage(body, call)
      // The replica knows of no split at the segment's start. It may be lagging, so the leader decides.
      if (page.splitVersion === LAST_VERSION && page.merged === undefined && segment.start !== this.#options.start)
        await expectRangeStart(this.#deps, segment, call)
      source.rotation = page.rotation
      if (this.#merger.segments.includes(segment)) this.#merger.receive(segment, page)
      this.#parking.onPage(segment, page)
    } catch (error) {
      if (this.#merger.segments.includes(segment)) this.#failure ??= error as Error
    }
    source.isInFlight = false
    this.#wake()
  }
}
