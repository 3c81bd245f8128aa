import { type Key, NO_VERSION, type Version } from '../../common/base/ids.js'
import { LAST_VERSION, maxVersion, minVersion } from '../../common/base/version.js'
import {
  bytesOfChange,
  bytesOfChanges,
  type ChangesReplyBody,
  type HistoryDigest,
  type StoredChange,
} from '../../common/protocol/changes.js'
import type { FrontierEntry, WatchPosition } from './cursor.js'

/** The part of a watched span that lies in one range, as far as the client knows. */
export interface WatchSegment {
  readonly start: Key
  end: Key
  /** Changes have been delivered to the caller up to version `after`, and received from the range up to `upTo`. */
  after: Version
  upTo: Version
  /** The history that everything received belongs to. */
  history: HistoryDigest
  /** The changes that were received but not yet delivered. */
  readonly changes: StoredChange[]
  bytes: number
  /**
   * The version of the split that separated this segment from its left neighbour, or LAST_VERSION while that is
   * unknown or a merge has removed the boundary. Only writes up to this version can have keys in both.
   */
  splitVersion: Version
  /** The version at which the range reported `splitVersion`, which says nothing about later merges. */
  reportedAt: Version
  /** What the last page said about merges. */
  merged: SegmentPage['merged']
}

/** The changes to a segment's keys below `end`, complete up to `version`. */
export interface SegmentPage extends Pick<ChangesReplyBody, 'changes' | 'splitVersion' | 'history' | 'merged'> {
  readonly end: Key
  readonly version: Version
}

export interface BatchSize {
  readonly changesMax: number
  readonly bytesMax: number
}

/** A change, and in `at` the index of its segment. */
interface IndexedChange {
  readonly change: StoredChange
  readonly at: number
}

/**
 * Merges the changes from all ranges of a watched span into batches, without dividing an atomic write.
 *
 * Normally a write lies in one range, so each range's changes can be delivered as they arrive. Splits are the
 * exception. Suppose that a write changed keys a and z at version 5, and the range split at m at version 8. A watcher
 * that is catching up now gets a from the left range and z from the right one, and must deliver them together.
 *
 * So a change is held back until every segment that shared its range at the time has been received up to the change's
 * version. This cannot block forever: both ranges inherit the clock at the split, so both can report up to version 8.
 *
 * After a merge of ranges, writes can cross the former boundary again. Its two segments hold each other back until they
 * are joined, or until the right one has shown that a later split has restored the boundary.
 */
export class ChangeMerger {
  readonly #segments: WatchSegment[]

  constructor({ frontier, end }: Pick<WatchPosition, 'frontier' | 'end'>) {
    this.#segments = frontier.map((entry, at) => newSegment(entry, frontier[at + 1]?.start ?? end))
  }

  get segments(): readonly WatchSegment[] {
    return this.#segments
  }

  /** For each segment, the version up to which its changes have been delivered. A watch resumes from here. */
  get frontier(): readonly FrontierEntry[] {
    return this.#segments.map(({ start, after, history }) => ({ start, after, history }))
  }

  /** Whether some segment must be polled, to tell how a neighbour's merge has affected it. */
  get awaitsReports(): boolean {
    return this.#segments.some((_, at) => this.#isOutdated(at))
  }

  /** Buffers a range's reply. A page that covers only part of the segment reveals a split, and divides the segment. */
  receive(segment: WatchSegment, page: SegmentPage): void {
    if (page.end < segment.end) this.#split(segment, page.end)
    append(segment, page.changes)
    segment.upTo = page.version
    segment.history = page.history
    segment.splitVersion = page.splitVersion
    segment.reportedAt = page.history.version
    segment.merged = page.merged
    if (page.merged !== undefined) this.#joinSegments()
  }

  /** How much of a batch can be delivered. */
  fill(size: BatchSize): 'empty' | 'partial' | 'full' {
    const { batch, isFull } = this.#next(size, this.#horizons())
    return isFull ? 'full' : batch.length > 0 ? 'partial' : 'empty'
  }

  /** Removes and returns the next batch, which may be empty, and advances the frontier past it. */
  take(size: BatchSize): readonly StoredChange[] {
    const horizons = this.#horizons()
    const { batch } = this.#next(size, horizons)
    const counts = this.#segments.map(() => 0)
    for (const { at } of batch) counts[at]!++
    for (const [at, segment] of this.#segments.entries()) {
      segment.bytes -= bytesOfChanges(segment.changes.splice(0, counts[at]))
      const undelivered = segment.changes[0]?.version ?? LAST_VERSION
      segment.after = maxVersion(segment.after, Math.min(horizons[at]!, undelivered - 1) as Version)
    }
    this.#joinSegments()
    return batch.map(({ change }) => change)
  }

  /** Replaces the neighbours that lie in one range by a new segment. A reply for one of the old ones must be dropped. */
  #joinSegments(): void {
    for (let at = this.#segments.length - 1; at > 0; at--) {
      const joined = join(this.#segments[at - 1]!, this.#segments[at]!)
      if (joined !== null) this.#segments.splice(at - 1, 2, joined)
    }
  }

  /** Whether the segment's last page predates a merge that a neighbour has reported. */
  #isOutdated(at: number): boolean {
    const mergedAt = (index: number) => this.#segments[index]?.merged?.version ?? NO_VERSION
    return this.#segments[at]!.reportedAt < maxVersion(mergedAt(at - 1), mergedAt(at + 1))
  }

  /** The highest version at which a write may have keys on both sides of the start of this segment. */
  #sharedUpTo(at: number): Version {
    const { splitVersion, reportedAt } = this.#segments[at]!
    const mergedAt = this.#segments[at - 1]!.merged?.version ?? NO_VERSION
    return reportedAt < mergedAt ? LAST_VERSION : splitVersion
  }

  #split(segment: WatchSegment, start: Key): void {
    const rest = { ...newSegment({ ...segment, start }, segment.end), upTo: segment.upTo }
    segment.end = start
    segment.bytes = 0
    for (const change of segment.changes.splice(0)) append(change.key < start ? segment : rest, [change])
    this.#segments.splice(this.#segments.indexOf(segment) + 1, 0, rest)
  }

  /**
   * Returns each segment's horizon: the version up to which its changes may be delivered. A horizon starts as the
   * version received. If a neighbour's horizon is below the split between the two, that neighbour may still lack its
   * half of a write, so this segment may go no further than the neighbour. Two passes propagate the limit to the right
   * and to the left.
   */
  #horizons(): readonly number[] {
    // A parked segment advances without pages, and so can pass a merge that has removed its other boundary too.
    const horizons: number[] = this.#segments.map(({ upTo, reportedAt }, at) =>
      this.#isOutdated(at) ? minVersion(upTo, reportedAt) : upTo,
    )
    const holdBack = ({ at, by }: { at: number; by: number }): void => {
      if (horizons[by]! < this.#sharedUpTo(Math.max(at, by))) horizons[at] = Math.min(horizons[at]!, horizons[by]!)
    }
    for (let at = 1; at < horizons.length; at++) holdBack({ at, by: at - 1 })
    for (let at = horizons.length - 2; at >= 0; at--) holdBack({ at, by: at + 1 })
    return horizons
  }

  /** Selects the oldest complete commands that fit into a batch. The first one is included whatever its size. */
  #next({ changesMax, bytesMax }: BatchSize, horizons: readonly number[]): { batch: IndexedChange[]; isFull: boolean } {
    const ready: IndexedChange[] = []
    for (const [at, { changes }] of this.#segments.entries()) {
      // Changes beyond the first `changesMax` cannot fit, so stop at that version to keep the sort small.
      const upTo = Math.min(horizons[at]!, changes[changesMax]?.version ?? LAST_VERSION)
      for (const change of changes) {
        if (change.version > upTo) break
        ready.push({ change, at })
      }
    }
    ready.sort((a, b) => a.change.version - b.change.version)
    // The number of leading changes that form whole commands, which is where the batch may be cut.
    let completeCount = 0
    let bytes = 0
    for (const [count, indexed] of ready.entries()) {
      if (count > 0 && !this.#isOneCommand(ready[count - 1]!, indexed)) completeCount = count
      bytes += bytesOfChange(indexed.change)
      if (completeCount > 0 && (count >= changesMax || bytes > bytesMax))
        return { batch: ready.slice(0, completeCount), isFull: true }
    }
    return { batch: ready, isFull: ready.length >= changesMax || bytes >= bytesMax }
  }

  /**
   * Whether two changes may come from one command. Equal versions are not enough, as separate ranges can assign the
   * same one.
   */
  #isOneCommand(first: IndexedChange, second: IndexedChange): boolean {
    const { version } = first.change
    if (version !== second.change.version) return false
    for (let at = first.at + 1; at <= second.at; at++) if (version > this.#sharedUpTo(at)) return false
    return true
  }
}

function newSegment({ start, after, history }: FrontierEntry, end: Key): WatchSegment {
  const unknown = { splitVersion: LAST_VERSION, reportedAt: NO_VERSION, merged: undefined }
  return { start, end, after, upTo: after, history, changes: [], bytes: 0, ...unknown }
}

/**
 * Joins two segments if one range has answered for both, and one position can describe what was delivered from them.
 * Changes that only one has received so far are fetched again.
 */
function join(left: WatchSegment, right: WatchSegment): WatchSegment | null {
  const { merged, history } = right
  if (merged === undefined || merged.rangeStart > left.start || left.merged?.version !== merged.version) return null
  // A later history, from the time when the segment was parked, may be that of a range without the left keys.
  if (history.version !== right.reportedAt) return null
  const after = maxVersion(left.after, right.after)
  const upTo = minVersion(left.upTo, right.upTo)
  const changes = [...left.changes, ...right.changes].sort((a, b) => a.version - b.version)
  if (upTo < after || changes.some(({ version }) => version <= after)) return null
  const received = changes.filter(({ version }) => version <= upTo)
  return { ...left, end: right.end, after, upTo, history, merged, changes: received, bytes: bytesOfChanges(received) }
}

function append(segment: WatchSegment, changes: readonly StoredChange[]): void {
  for (const change of changes) segment.changes.push(change)
  segment.bytes += bytesOfChanges(changes)
}
