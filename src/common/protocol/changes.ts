import type { Key, Version } from '../base/ids.js'
import type { LimitValues } from '../base/limits.js'
import { checkCount, checkSpan, invalid } from './checks.js'
import type { Codec } from './codecs.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'

/**
 * Identifies a range's history: the digest of all its writes up to `version`. A version alone cannot, because a cluster
 * that is restarted from old copies of its disks passes through the same versions with other writes (decision 0029).
 */
export interface HistoryDigest {
  readonly version: Version
  readonly digest: number
}

/**
 * One long poll of a watch. The SDK implements `watch()` by sending these `changes` requests in a loop. Each asks any
 * replica of one range for the writes to a span with versions (MVCC timestamps) above `after`.
 */
export interface ChangesBody {
  readonly kind: 'changes'
  readonly start: Key
  readonly end: Key | null
  readonly after: Version
  /** The `history` of the previous reply. The request fails with DATA_LOSS if the range has since lost that history. */
  readonly history: HistoryDigest | null
  /**
   * The size limit of the page, as counted by `bytesOfChange`. A single larger command is still returned whole. With 0,
   * the replica only checks and returns `history`.
   */
  readonly bytesMax: number
  /** How long the replica may wait for a change before it returns an empty page. */
  readonly waitMs: number
  /** Whether to return the changes with empty values. */
  readonly keysOnly: boolean
}

/** One put or delete, as delivered to watchers. */
export interface StoredChange {
  readonly key: Key
  readonly version: Version
  readonly codec: Codec
  /** The new value, or null if the key was deleted. */
  readonly value: Uint8Array | null
  /** When the key expires, in milliseconds since the Unix epoch. Undefined if it has no TTL. */
  readonly expiresAt?: number | undefined
}

/**
 * All changes with versions above `after` and up to the version of the reply, in ascending order. The version of the
 * reply is never below `after`.
 */
export interface ChangesReplyBody {
  readonly kind: 'changed'
  readonly changes: readonly StoredChange[]
  /**
   * The version at which a split made `start` a range boundary, or LAST_VERSION if the replica knows of no such split.
   * An atomic batch up to this version may have keys on both sides of `start`, so the client must combine it with the
   * changes of the neighbouring range.
   */
  readonly splitVersion: Version
  /** The replica's current history, which includes the whole page. */
  readonly history: HistoryDigest
  /**
   * Set if several transactions share the version of the last change, and exceed a message together. The changes with
   * that version from this key on are left out, and must be requested separately.
   */
  readonly resumeKey: Key | null
  /**
   * Set if the range, or one that it was split from, has absorbed another. Writes after `version`, that of the latest
   * merge, may have keys on both sides of an earlier boundary. `rangeStart` is the start key of the range that answers.
   */
  readonly merged?: { readonly version: Version; readonly rangeStart: Key } | undefined
}

/** Part of the message with which a replica refuses a poll that an old lock holds back. Clients look for this text. */
export const OLD_LOCK = 'has a lock whose transaction is still undecided'

export function isHeldByOldLock({ message }: { readonly message: string }): boolean {
  return message.includes(OLD_LOCK)
}

/** Estimated memory of a change besides its key and value. */
const CHANGE_OVERHEAD_BYTES = 128

export function bytesOfChange({ key, value }: StoredChange): number {
  return CHANGE_OVERHEAD_BYTES + key.length + (value?.length ?? 0)
}

export function bytesOfChanges(all: readonly StoredChange[]): number {
  return all.reduce((sum, change) => sum + bytesOfChange(change), 0)
}

/** How many of the first changes one message can take. The changes of one batch always fit. */
export function countPerMessage(all: readonly StoredChange[], limits: LimitValues): number {
  // The overhead is counted twice to allow for the results of increments, which are not part of a batch's size.
  let bytesLeft = limits.batchBytesMax + 2 * limits.batchOperationsMax * CHANGE_OVERHEAD_BYTES
  for (const [index, change] of all.entries()) {
    bytesLeft -= bytesOfChange(change)
    if (bytesLeft < 0 && index > 0) return index
  }
  return all.length
}

export const changes: Operation<ChangesBody, ChangesReplyBody> = {
  tags: { request: proto.RequestTags.changes, reply: proto.ReplyTags.changed },
  type: 'read',
  replyKind: 'changed',
  keysOf: ({ start }) => [start],
  bytesOf: ({ start, end }) => start.length + (end?.length ?? 0),
  check(body, { limits, formatKey }) {
    checkSpan(body, formatKey)
    if (body.bytesMax !== 0) checkCount('bytesMax', body.bytesMax, limits.changesBytesMax)
    if (body.waitMs > limits.changesWaitMs)
      invalid(`waitMs is ${body.waitMs}, expected at most ${limits.changesWaitMs}`)
  },
  writeRequest: proto.Request_Changes.write,
  readRequest: (reader) => ({ kind: 'changes', ...proto.Request_Changes.read(reader) }),
  bytesOfReply: (reply) => bytesOfChanges(reply.changes),
  writeReply: (writer, reply) =>
    proto.Reply_Changes.write(writer, { ...reply, changes: reply.changes.map(toProtoChange) }),
  readReply(reader) {
    const reply = proto.Reply_Changes.read(reader)
    return { kind: 'changed', ...reply, changes: reply.changes.map(fromProtoChange) }
  },
}

/** Adds the explicit `deleted` flag that clients in other languages read. */
export function toProtoChange({ key, version, codec, value, expiresAt }: StoredChange): proto.Change {
  return { key, version, codec, value, deleted: value === null, expiresAtMs: expiresAt ?? null }
}

function fromProtoChange({ key, version, codec, value, expiresAtMs }: proto.Change): StoredChange {
  return { key, version, codec, value, expiresAt: expiresAtMs ?? undefined }
}
