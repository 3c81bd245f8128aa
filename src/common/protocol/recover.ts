import type { RecoveryCommand } from '../base/recovery.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'

/**
 * A command to one node during recovery from loss of quorum. The reply only says that the command was accepted, and the
 * node rejects further commands until it has finished. To see the effect, the client then requests the node's
 * inventory, a report on the replicas that the node holds.
 */
export interface RecoverBody {
  readonly kind: 'recover'
  readonly command: RecoveryCommand
}

export interface RecoverReplyBody {
  readonly kind: 'recovering'
  /** A part of the node's inventory as JSON text. It is empty for other commands. */
  readonly page: string
}

export const recover: Operation<RecoverBody, RecoverReplyBody> = {
  tags: { request: proto.RequestTags.recover, reply: proto.ReplyTags.recovering },
  type: 'inquiry', // Answered by the receiving node itself, not by a range.
  replyKind: 'recovering',
  keysOf: () => [],
  bytesOf: ({ command }) => JSON.stringify(command).length,
  check() {},
  writeRequest: (writer, { command }) => proto.RecoveryCommand.write(writer, command),
  readRequest: (reader) => ({ kind: 'recover', command: proto.RecoveryCommand.read(reader) }),
  bytesOfReply: ({ page }) => page.length,
  writeReply: proto.Reply_Recover.write,
  readReply: (reader) => ({ kind: 'recovering', ...proto.Reply_Recover.read(reader) }),
}
