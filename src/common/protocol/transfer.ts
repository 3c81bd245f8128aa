import type { NodeId } from '../base/ids.js'
import { invalid } from './checks.js'
import type { Operation } from './operation.js'
import { bytes, varint } from './wire/writer.js'

/**
 * Transfers the leadership of a range to its voter on node `to`, and succeeds immediately if that voter is already the
 * leader. The range's generation is not checked, because the span does not matter.
 */
export interface TransferBody {
  readonly kind: 'transfer'
  readonly to: NodeId
}

export interface TransferReplyBody {
  readonly kind: 'transferred'
}

const TRANSFER = { to: varint(1) }

export const transfer: Operation<TransferBody, TransferReplyBody> = {
  tags: { request: bytes(12), reply: bytes(10) },
  type: 'mutation',
  replyKind: 'transferred',
  keysOf: () => [],
  bytesOf: () => 0,
  check({ to }) {
    if (to < 1) invalid(`the node to transfer leadership to is ${to}, expected 1 or more`)
  },
  writeRequest: (writer, { to }) => writer.uint(TRANSFER.to, to),
  readRequest(reader) {
    let to = 0
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === TRANSFER.to) to = reader.uint()
      else reader.skip()
    }
    return { kind: 'transfer', to: to as NodeId }
  },
  bytesOfReply: () => 0,
  writeReply() {},
  readReply: () => ({ kind: 'transferred' }),
}
