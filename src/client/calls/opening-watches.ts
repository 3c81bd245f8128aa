import type { Span } from '../../common/base/descriptor.js'
import { contains, difference, overlaps } from '../../common/base/span.js'
import { requestKeys } from '../../common/protocol/operations.js'
import { SpanIndex } from '../changes/idle/span-index.js'
import type { Call, CallBody } from './call.js'

interface OpeningWatch extends Span {
  /** The parts of the span whose ranges have not told their version yet. */
  unanswered: readonly Span[]
  readonly waiters: Set<Call>
}

/** Lets go the calls that waited only for this part of a watch's span. */
export type ReleaseSpan = (part: Span) => void

/**
 * Makes a client's reads and writes wait until the watches that were called before them have their position. Otherwise a
 * watch could begin after such a write, or after a change that such a read has not seen.
 *
 * A call goes on once the ranges of its own keys have answered, although those may be asked only after others. It is
 * admitted meanwhile, so the requests of the watch must be urgent.
 */
export class OpeningWatches {
  readonly #watches = new SpanIndex<OpeningWatch>()
  readonly #awaited = new Map<Call, readonly OpeningWatch[]>()
  readonly #unblock: (calls: readonly Call[]) => void

  constructor(unblock: (calls: readonly Call[]) => void) {
    this.#unblock = unblock
  }

  /** Holds back the later calls on a span, until all of it has been released. */
  hold({ start, end }: Span): ReleaseSpan {
    const watch: OpeningWatch = { start, end, unanswered: [{ start, end }], waiters: new Set() }
    this.#watches.add(watch)
    return (part) => this.#release(watch, part)
  }

  /** Must be called when a call starts. Each watch that it has to wait for is one of its blockers. */
  enter(call: Call): void {
    if (this.#watches.size === 0) return
    const watches = [...this.#candidatesFor(call.body)].filter(({ unanswered }) => touches(call.body, unanswered))
    if (watches.length === 0) return
    for (const { waiters } of watches) waiters.add(call)
    call.blockerCount += watches.length
    this.#awaited.set(call, watches)
  }

  /** Must be called when a call ends. */
  leave(call: Call): void {
    if (this.#awaited.size === 0) return
    for (const { waiters } of this.#awaited.get(call) ?? []) waiters.delete(call)
    this.#awaited.delete(call)
  }

  #candidatesFor(body: CallBody): Iterable<OpeningWatch> {
    if (body.kind === 'scan') return this.#watches
    if (body.kind !== 'get' && body.kind !== 'write') return []
    // The spans that a commit validates have been scanned, and those scans have waited.
    return new Set(requestKeys(body).flatMap((key) => this.#watches.containing(key)))
  }

  #release(watch: OpeningWatch, part: Span): void {
    watch.unanswered = watch.unanswered.flatMap((span) => difference(span, [part]))
    if (watch.unanswered.length === 0) this.#watches.delete(watch)
    const released = [...watch.waiters].filter(({ body }) => !touches(body, watch.unanswered))
    for (const call of released) {
      watch.waiters.delete(call)
      call.blockerCount--
    }
    this.#unblock(released.filter(({ blockerCount }) => blockerCount === 0))
  }
}

function touches(body: CallBody, spans: readonly Span[]): boolean {
  if (body.kind === 'scan') return spans.some((span) => overlaps(span, body))
  if (body.kind !== 'get' && body.kind !== 'write') return false
  return requestKeys(body).some((key) => spans.some((span) => contains(span, key)))
}
