import type { Span } from '../base/descriptor.js'
import type { Key, Version } from '../base/ids.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'
import { bytesOfSpans, checkParticipants, checkTransactionId, type TransactionId } from './transactions.js'

/** Aborts a transaction in its home range unless it has committed, and unlocks `participants`. It is safe to repeat. */
export interface PushBody {
  readonly kind: 'push'
  readonly transactionId: TransactionId
  readonly anchor: Key
  readonly participants: readonly Span[]
}

export interface PushReplyBody {
  readonly kind: 'pushed'
  /**
   * The version of the commit, or null if none can happen from now on. Null does not prove that there was none, because
   * home forgets a commit once it is resolved everywhere. Only a retry of the commit tells.
   */
  readonly commit: Version | null
}

export const push: Operation<PushBody, PushReplyBody> = {
  tags: { request: proto.RequestTags.push, reply: proto.ReplyTags.pushed },
  type: 'mutation',
  replyKind: 'pushed',
  keysOf: ({ anchor }) => [anchor],
  bytesOf: ({ anchor, participants }) => anchor.length + bytesOfSpans(participants),
  check({ transactionId, anchor, participants }, context) {
    checkTransactionId({ id: transactionId, anchor })
    checkParticipants(participants, context)
  },
  writeRequest: proto.Request_Push.write,
  readRequest: (reader) => ({ kind: 'push', ...proto.Request_Push.read(reader) }),
  bytesOfReply: () => 8,
  writeReply: proto.Reply_Push.write,
  readReply: (reader) => ({ kind: 'pushed', ...proto.Reply_Push.read(reader) }),
}
