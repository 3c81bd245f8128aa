import type { Span } from '../base/descriptor.js'
import type { Key, Version } from '../base/ids.js'
import { DATA_SPAN } from '../base/keyspace.js'
import { checkBound, checkSpan, invalid, tooLarge } from './checks.js'
import type { CheckContext } from './operation.js'
import { checkOrigin, type RequestOrigin } from './origin.js'

// A transaction is a batch whose conditions validate its reads. Across ranges it uses two-phase commit (decision 0067):
// every range except one *prepares* its part, and then an ordinary write in the remaining *home* range commits. Home is
// the range that holds the *anchor*: the first key of the commit's writes, or else of its conditions.

/** Identifies one attempt of a transaction: the origin of its commit, which is reserved before the prepares. */
export type TransactionId = Omit<RequestOrigin, 'lowestPending'>

/** Decides which of two conflicting transactions waits. Only `attempt` changes when a transaction is retried. */
export interface Priority {
  /** The highest version that the client had seen at the first attempt. The lower one wins. */
  readonly since: Version
  /** A random safe integer, not negative. Together with `since`, it identifies the transaction across attempts. */
  readonly tiebreak: number
  /** Counts from 1. Later attempts may hold their locks for longer. */
  readonly attempt: number
}

/** Makes a write request one range's part of a transaction. */
export interface TransactionPart {
  readonly priority: Priority
  /** Set in a prepare, which validates and locks instead of writing. Its reply already has the final results. */
  readonly prepare: { readonly id: TransactionId; readonly anchor: Key } | null
  /** In a commit, spans that cover everything prepared. The request's `seen` must reach the version of every prepare. */
  readonly participants: readonly Span[]
  /** The write fails with CONFLICT unless its version is below this one. */
  readonly before: Version | null
}

/** Marks a get or scan of a transaction. The reply then carries `ReadVersions`. */
export interface TransactionRead {
  /**
   * Reserves the keys at the leader, so that plain writes and younger transactions wait: until a write with this
   * priority, a `release`, or for a second unless it is renewed.
   * Ignored in a follower or stale read, and without any write permission.
   */
  readonly reserve: Priority | null
  /** Makes a get return empty values, because it only checks whether an earlier read is still current. */
  readonly omitValues: boolean
  /**
   * Whether the user may write a span. The receiving node sets it, and it is not sent. Absent if the caller is not a
   * user.
   */
  readonly mayWrite?: (span: Span) => boolean
}

/** Tells a transaction whether a read is consistent with its earlier ones. */
export interface ReadVersions {
  /** Nothing that was read has changed after this version. Deletes count, even if they are garbage-collected. */
  readonly newest: Version
  /** When the read began, the range had every write up to this version that it will ever have. */
  readonly resolved: Version
}

/** Sorts the older transaction first. Returns 0 for two attempts of the same one. */
export function comparePriorities(a: Priority, b: Priority): number {
  return a.since - b.since || a.tiebreak - b.tiebreak
}

export function bytesOfSpans(spans: readonly Span[]): number {
  return spans.reduce((sum, { start, end }) => sum + start.length + (end?.length ?? 0), 0)
}

export function bytesOfPart({ prepare, participants }: TransactionPart): number {
  return (prepare?.anchor.length ?? 0) + bytesOfSpans(participants)
}

export function checkTransactionId({ id, anchor }: { id: TransactionId; anchor: Key }): void {
  checkOrigin({ session: id.session, sequence: id.sequence, firstSent: id.firstSent, lowestPending: 1 })
  checkBound('anchor', anchor)
  checkTransactionKey(anchor)
}

export function checkParticipants(participants: readonly Span[], { limits, formatKey }: CheckContext): void {
  // A scan has a part in every range that it crosses, even an empty one.
  const max = 8 * limits.batchOperationsMax
  if (participants.length > max) tooLarge(`a transaction has ${participants.length} parts, expected at most ${max}`)
  for (const span of participants) {
    checkSpan(span, formatKey)
    checkTransactionKey(span.start)
  }
}

/** Keeps locks out of the meta range, on which resolving them depends. */
export function checkTransactionKey(key: Key): void {
  if (key < DATA_SPAN.start) invalid('a transaction includes an internal keyspace, expected only keys of user data')
}

/** Combines bounds on the version of a commit. Returns null if there is none. */
export function lowestBound(bounds: readonly (Version | null | undefined)[]): Version | null {
  let lowest: Version | null = null
  for (const bound of bounds) if (bound != null && (lowest === null || bound < lowest)) lowest = bound
  return lowest
}
