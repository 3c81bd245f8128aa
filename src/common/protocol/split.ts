import type { Key, RangeId } from '../base/ids.js'
import { checkWritable } from './checks.js'
import * as proto from './generated/holdfast.js'
import type { ByteReader, ByteWriter } from './log/bytes.js'
import type { Operation } from './operation.js'
import { checkOrigin, type RequestOrigin } from './origin.js'

/** Splits a range in two. The node chooses the new range's id. */
export interface SplitBody {
  readonly kind: 'split'
  /** The client session and sequence number by which retries are deduplicated, or null if they are not. */
  readonly origin: RequestOrigin | null
  /** First key of the new range. */
  readonly at: Key
}

export interface SplitReplyBody {
  readonly kind: 'split'
  /** The new range, which holds the keys from `at` on. */
  readonly child: RangeId
}

export const split: Operation<SplitBody, SplitReplyBody> = {
  tags: { request: proto.RequestTags.split, reply: proto.ReplyTags.split },
  type: 'mutation',
  replyKind: 'split',
  keysOf: ({ at }) => [at],
  bytesOf: ({ at }) => at.length,
  check({ origin, at }) {
    checkWritable(at)
    checkOrigin(origin)
  },
  writeRequest: proto.Request_Split.write,
  readRequest: (reader) => ({ kind: 'split', ...proto.Request_Split.read(reader) }),
  bytesOfReply: () => 8,
  writeReply: proto.Reply_Split.write,
  readReply: (reader) => ({ kind: 'split', ...proto.Reply_Split.read(reader) }),
}

/**
 * The fields of a split command in the Raft log, besides those that every command has (origin, version and generation).
 */
interface LoggedSplit {
  readonly at: Key
  readonly child: RangeId
}

export function encodeLogSplit(log: ByteWriter, { at, child }: LoggedSplit): void {
  log.binary(at)
  log.varint(child)
}

export function decodeLogSplit(log: ByteReader): LoggedSplit {
  return { at: log.binary() as Key, child: log.varint() as RangeId }
}
