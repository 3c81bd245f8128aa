import type { NodeId } from '../base/ids.js'
import { invalid } from './checks.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'

/**
 * Transfers the leadership of a range to its voter on node `to`, and succeeds immediately if that voter is already the
 * leader. The request names no keys, so it is accepted even if the range has split since the client looked it up.
 */
export interface TransferBody {
  readonly kind: 'transfer'
  readonly to: NodeId
}

export interface TransferReplyBody {
  readonly kind: 'transferred'
}

export const transfer: Operation<TransferBody, TransferReplyBody> = {
  tags: { request: proto.RequestTags.transfer, reply: proto.ReplyTags.transferred },
  type: 'mutation',
  replyKind: 'transferred',
  keysOf: () => [],
  bytesOf: () => 0,
  check({ to }) {
    if (to < 1) invalid(`the node to transfer leadership to is ${to}, expected 1 or more`)
  },
  writeRequest: proto.Request_Transfer.write,
  readRequest: (reader) => ({ kind: 'transfer', ...proto.Request_Transfer.read(reader) }),
  bytesOfReply: () => 0,
  writeReply: proto.Reply_Transfer.write,
  readReply: (reader) => ({ kind: 'transferred', ...proto.Reply_Transfer.read(reader) }),
}
