import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'

/** Compacts the receiving node's state database. That can outlast any timeout, so the client polls for the result. */
export interface CompactBody {
  readonly kind: 'compact'
  /** True in the first request, and false in the polls that follow. */
  readonly start: boolean
}

export interface CompactReplyBody {
  readonly kind: 'compacting'
  /** The size of the database afterwards, or null while the compaction is running. */
  readonly bytes: number | null
}

export const compact: Operation<CompactBody, CompactReplyBody> = {
  tags: { request: proto.RequestTags.compact, reply: proto.ReplyTags.compacting },
  type: 'inquiry', // Answered by the receiving node itself, not by a range.
  replyKind: 'compacting',
  keysOf: () => [],
  bytesOf: () => 0,
  check() {},
  writeRequest: proto.Request_Compact.write,
  readRequest: (reader) => ({ kind: 'compact', ...proto.Request_Compact.read(reader) }),
  bytesOfReply: () => 0,
  writeReply: proto.Reply_Compact.write,
  readReply: (reader) => ({ kind: 'compacting', ...proto.Reply_Compact.read(reader) }),
}
