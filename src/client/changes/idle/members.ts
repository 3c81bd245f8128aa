import type { Key, Version } from '../../../common/base/ids.js'
import type { HistoryDigest } from '../../../common/protocol/changes.js'
import type { PolledPage } from '../complete-page.js'
import { SpanIndex } from './span-index.js'
import type { KeyBounds, ParkedSegment } from './types.js'

/** What the next shared poll has to ask for. */
export interface PollPlan extends KeyBounds {
  readonly after: Version
  /** The newest history among the segments. */
  readonly history: HistoryDigest
  /** The other histories. The range must continue each of them, or a watch would overlook a rollback. */
  readonly olderHistories: readonly HistoryDigest[]
  /** The waiting segments that become members with the reply. */
  readonly newcomers: readonly ParkedSegment[]
}

type Position = Pick<ParkedSegment, 'after' | 'history' | 'rotation'>

/**
 * The segments of one group, and their common position.
 *
 * No member has a change above its own `after` and up to that of the group. So one assignment advances them all. A
 * segment can join at once only if that holds for it too, and the running poll covers its keys. Any other one waits for
 * the next poll, which is widened to its keys and goes back to its version.
 */
export class GroupMembers {
  readonly joined = new SpanIndex<ParkedSegment>()
  readonly #waiting = new Set<ParkedSegment>()
  /** The keys of all members, and how far they have been polled. Null before the first reply. */
  #covered: (KeyBounds & Position) | null = null

  get size(): number {
    return this.joined.size + this.#waiting.size
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0
  }

  get all(): ParkedSegment[] {
    return [...this.joined, ...this.#waiting]
  }

  add(segment: ParkedSegment): void {
    if (this.#isCovered(segment)) this.joined.add(segment)
    else this.#waiting.add(segment)
  }

  /** Removes a segment, and advances it to the position of the group. */
  remove(segment: ParkedSegment): void {
    if (this.#waiting.delete(segment)) return
    this.joined.delete(segment)
    if (this.#covered !== null) advance(segment, this.#covered)
  }

  #isCovered({ start, end, after, history }: ParkedSegment): boolean {
    const covered = this.#covered
    if (covered === null || start < covered.start || end > covered.end) return false
    const isKnownHistory = history.digest === covered.history.digest && history.version <= covered.history.version
    return isKnownHistory && after >= covered.after
  }

  plan(): PollPlan {
    const newcomers = [...this.#waiting]
    const parts = this.#covered === null || this.joined.size === 0 ? newcomers : [this.#covered, ...newcomers]
    let { start, end, after } = parts[0]!
    const byDigest = new Map<number, HistoryDigest>()
    for (const part of parts) {
      if (part.start < start) start = part.start
      if (part.end > end) end = part.end
      if (part.after < after) after = part.after
      const known = byDigest.get(part.history.digest)
      if (known === undefined || known.version < part.history.version) byDigest.set(part.history.digest, part.history)
    }
    const [history, ...olderHistories] = [...byDigest.values()].sort((a, b) => b.version - a.version)
    // Without members, the poll no longer covers what it did.
    if (this.joined.size === 0) this.#covered = null
    return { start, end, after, history: history!, olderHistories, newcomers }
  }

  /** Takes in the reply to a plan. Removes and returns the segments that have changes, and lists the unwatched keys. */
  receive(plan: PollPlan, page: PolledPage): { woken: ParkedSegment[]; unwatched: Key[] } {
    for (const segment of plan.newcomers) if (this.#waiting.delete(segment)) this.joined.add(segment)
    const { history, rotation } = page
    const woken: ParkedSegment[] = []
    const unwatched: Key[] = []
    for (const { key, version } of page.changes) {
      const segments = this.joined.containing(key)
      if (segments.length === 0) unwatched.push(key)
      for (const segment of segments) {
        if (version <= segment.after) continue
        // Changes come in version order, so this is the segment's first. It fetches that change itself.
        advance(segment, { after: (version - 1) as Version, history, rotation })
        this.joined.delete(segment)
        woken.push(segment)
      }
    }
    this.#covered = { start: plan.start, end: plan.end, after: page.version, history, rotation }
    return { woken, unwatched }
  }
}

function advance(segment: ParkedSegment, { after, history, rotation }: Position): void {
  if (after <= segment.after) return
  segment.after = after
  segment.history = history
  segment.rotation = rotation
}
