import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'

/** Makes a range serve again, without the open transactions that its only replica has lost to corruption. */
export interface DiscardBody {
  readonly kind: 'discard'
}

export const discard: Operation<DiscardBody, { readonly kind: 'discarded'; readonly transactions: number }> = {
  tags: { request: proto.RequestTags.discard, reply: proto.ReplyTags.discarded },
  type: 'mutation',
  replyKind: 'discarded',
  keysOf: () => [],
  bytesOf: () => 0,
  check() {},
  writeRequest: proto.Request_Discard.write,
  readRequest: (reader) => ({ kind: 'discard', ...proto.Request_Discard.read(reader) }),
  bytesOfReply: () => 8,
  writeReply: proto.Reply_Discard.write,
  readReply: (reader) => ({ kind: 'discarded', ...proto.Reply_Discard.read(reader) }),
}
