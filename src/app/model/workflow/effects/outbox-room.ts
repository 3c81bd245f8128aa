import type { Sender } from '../../entity/context.js'

/** The limit on the messages of one commit, and so on a command's arguments and a child's input and result. */
export const MESSAGE_BYTES_MAX = 256 * 1024
const TYPE_BYTES_MAX = 4 * MESSAGE_BYTES_MAX
const OUTBOX_BYTES_MAX = 32 * MESSAGE_BYTES_MAX

/** Paces the messages of one step of a run, separately for each receiver, so that a blocked one delays no other. */
export class OutboxRoom {
  /** Set if a message has to wait only for the next commit. No reply may come to cause that. */
  needsCommit = false
  readonly sender: Sender

  constructor(sender: Sender) {
    this.sender = sender
  }

  /** Without `to`, all receivers of the type share one limit, as the children of a map do. */
  fits(bytes: number, type: string, to?: string): boolean {
    const { sender } = this
    if (sender.waitingBytes(type, to) + bytes > MESSAGE_BYTES_MAX) return false
    if (sender.waitingBytes(type) + bytes > TYPE_BYTES_MAX || sender.outboxBytes + bytes > OUTBOX_BYTES_MAX)
      return false
    const fitsCommit = sender.commitBytes + bytes <= MESSAGE_BYTES_MAX
    this.needsCommit ||= !fitsCommit
    return fitsCommit
  }
}
