import type { Span } from '../../../common/base/descriptor.js'
import type { Key } from '../../../common/base/ids.js'
import { contains, intersection, isValid } from '../../../common/base/span.js'
import { type CutCause, PollGroup, type PollGroupDeps } from './group.js'
import type { IdleSegment, IdleWatchesDeps, ParkedSegment, UnparkReason } from './types.js'

/** The position of a segment that is no longer parked. */
export interface Unparked extends Pick<IdleSegment, 'after' | 'history' | 'rotation'> {
  readonly reason: UnparkReason
}

/**
 * Lets the idle watches of a client share their long polls, normally one per range (decision 0029). A watch *parks* each
 * of its segments that has caught up. A `PollGroup` then polls for it, and unparks it when one of its keys changes. The
 * watch fetches the changes itself, so a slow reader delays no other.
 */
export class IdleWatches {
  readonly #deps: PollGroupDeps
  /** In key order. Their territories do not overlap. */
  readonly #groups: PollGroup[] = []
  #watches = 0

  constructor(deps: IdleWatchesDeps) {
    this.#deps = {
      ...deps,
      cut: (group, at, cause) => this.#cut(group, at, cause),
      maybeJoin: (group) => this.#maybeJoin(group),
      onEmpty: (group) => this.#remove(group),
    }
  }

  /** Whether watches should park. A change takes one more round trip to a parked watch, so a few poll for themselves. */
  get isSharing(): boolean {
    return this.#deps.limits.exceeds('unsharedWatchesMax', this.#watches)
  }

  /** Counts a watch as open, until the returned function is called. */
  register(): () => void {
    this.#watches++
    return () => {
      this.#watches--
    }
  }

  /**
   * Calls `onUnparked` once the segment has a change, or needs a fresh cursor. No change lies before the position that
   * it reports. Returns a function that unparks the segment at once.
   */
  park(idle: IdleSegment, onUnparked: (unparked: Unparked) => void): () => void {
    const segment: ParkedSegment = {
      ...idle,
      parkedAtMs: this.#deps.clock.monotonicMs(),
      group: null,
      unpark: (reason) => {
        segment.group?.leave(segment)
        onUnparked({ after: segment.after, history: segment.history, rotation: segment.rotation, reason })
      },
    }
    this.#groupAt(segment.start).add(segment)
    return () => segment.unpark('poll')
  }

  /** Returns the group whose territory has the key. A new one gets as much of the key's range as is free. */
  #groupAt(key: Key): PollGroup {
    const index = this.#countUpTo(key)
    const [before, after] = [this.#groups[index - 1], this.#groups[index]]
    if (before !== undefined && contains(before.territory, key)) return before
    const free = { start: before?.territory.end ?? ('' as Key), end: after?.territory.start ?? null }
    const range = this.#deps.rangeAt(key) ?? free
    return this.#create(intersection(free, range)!, {})
  }

  #create(territory: Span, cause: CutCause): PollGroup {
    const group = new PollGroup(this.#deps, territory, cause)
    this.#groups.splice(this.#countUpTo(territory.start), 0, group)
    return group
  }

  #remove(group: PollGroup): void {
    const index = this.#countUpTo(group.territory.start) - 1
    if (this.#groups[index] === group) this.#groups.splice(index, 1)
  }

  #cut(group: PollGroup, at: Key, cause: CutCause): void {
    const segments = group.takeAll()
    this.#remove(group)
    const sides = [
      { start: '' as Key, end: at },
      { start: at, end: null },
    ]
    for (const side of sides.filter(isValid)) {
      const members = segments.filter(({ start }) => contains(side, start))
      if (members.length === 0) continue
      const part = this.#create(intersection(group.territory, side)!, cause)
      for (const segment of members) part.add(segment)
    }
  }

  /** Undoes a cut whose cause may have passed, and joins the groups of ranges that have merged. */
  #maybeJoin(group: PollGroup): void {
    const index = this.#countUpTo(group.territory.start) - 1
    const left = this.#groups[index - 1]
    if (this.#groups[index] !== group || left === undefined || left.cause.isDenied || group.cause.isDenied) return
    const range = this.#deps.rangeAt(group.territory.start)
    if (range === null || !contains(range, left.territory.start)) return
    this.#remove(group)
    left.territory = { start: left.territory.start, end: group.territory.end }
    for (const segment of group.takeAll()) left.add(segment)
  }

  /** The number of groups whose territory starts at or below the key. */
  #countUpTo(key: Key): number {
    let [low, high] = [0, this.#groups.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#groups[middle]!.territory.start <= key) low = middle + 1
      else high = middle
    }
    return low
  }
}
