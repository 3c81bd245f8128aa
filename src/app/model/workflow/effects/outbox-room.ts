/**
 * Decides whether a run may send another message now. A map can have thousands of children to start, whose messages
 * would fit neither into one commit nor into the outbox.
 */

import type { Sender } from '../../entity/context.js'

/** The limit on the messages of one commit, and so on a command's arguments and a child's input and result. */
export const MESSAGE_BYTES_MAX = 256 * 1024
/** The limits on the undelivered messages to all entities of one type, and on the whole outbox. */
const TYPE_BYTES_MAX = 4 * MESSAGE_BYTES_MAX
const OUTBOX_BYTES_MAX = 32 * MESSAGE_BYTES_MAX

/** Paces the messages of one commit of a run, separately for each receiver, so that a blocked one delays no other. */
export class OutboxRoom {
  /**
   * Set if a message was held back only because this commit is full. The run must then cause another commit itself,
   * because the outbox may be empty, and then no reply will come to cause one.
   */
  needsCommit = false
  readonly sender: Sender

  constructor(sender: Sender) {
    this.sender = sender
  }

  /**
   * Whether a message of this size may be sent now to the entity of this `type` with the id `to`. Without `to`, all
   * receivers of the type share the limit of a single one, as the children of a map do.
   */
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
