import type { Span } from '../../../common/base/descriptor.js'
import type { HoldfastError } from '../../../common/base/errors.js'
import type { Key, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Clock } from '../../../common/base/ports.js'
import type { HistoryDigest } from '../../../common/protocol/changes.js'
import type { ChangesBody, CoreCallOptions } from '../../calls/call.js'
import type { PolledPage } from '../complete-page.js'

export interface IdleWatchesDeps {
  readonly limits: Limits
  readonly clock: Clock
  /** The span of the range that contains a key, if its route is cached. */
  rangeAt(key: Key): Span | null
  changesPage(body: ChangesBody, call: CoreCallOptions): Promise<PolledPage>
}

export interface KeyBounds {
  readonly start: Key
  readonly end: Key
}

/** The part of a watch that lies in one range, and how far it has come. */
export interface IdleSegment extends KeyBounds {
  /** The watch has received all changes up to this version. */
  after: Version
  history: HistoryDigest
  /** Selects the replica that answered last. */
  rotation: number
  /** How long the range may be unavailable before the watch fails. */
  readonly timeoutMs: number
}

/**
 * Why a segment is no longer parked. With `refresh` it is still idle, and only gets a newer position for its cursor.
 * With `poll` it has a change, or cannot share a poll for now. An error fails the watch.
 */
export type UnparkReason = 'refresh' | 'poll' | HoldfastError

export interface ParkedSegment extends IdleSegment {
  readonly parkedAtMs: number
  /** The group that polls for this segment. */
  group: { leave(segment: ParkedSegment): void } | null
  /** Leaves the group, and hands the segment back to its watch. */
  unpark(reason: UnparkReason): void
}
