/** Resends and discards the dead letters of an entity, for an operator. */
import { HoldfastError } from '../../../../common/base/errors.js'
import { resendMessage } from '../../../model/entity/lifecycle/repairs.js'
import { deadLetterKey } from '../../../model/entity/messages/message.js'
import type { DeadLetterMessage, PendingMessage, RowWrite } from '../../../model/entity/rows.js'
import { encode } from '../../../model/entity/values/values.js'
import {
  type DeadLetterRequest,
  type Failure,
  failure,
  failureOf,
  type HostReply,
  type Respond,
  unavailable,
} from '../../base/messages.js'
import type { Activation } from '../activation.js'
import { isFull, outboxFull } from '../backpressure.js'

/**
 * Replies whether the dead letter existed. It is locked from the read of its row until the deletion is committed, so it is
 * resent at most once, however many requests name it.
 */
export function repairDeadLetter(sender: Activation, request: DeadLetterRequest, respond: Respond): void {
  const { shard } = sender
  const unlock = sender.tryLock(`dead letter ${request.revision}.${request.position}`)
  if (unlock === null) return respond(unavailable('another request for this dead letter is in progress'))

  const finish = (reply: HostReply) =>
    shard.afterConfirmedCommit(() => {
      unlock()
      respond(reply)
    })
  const key = deadLetterKey(sender.key, request)
  const remove = (stored: DeadLetterMessage | undefined): HostReply => {
    const reply: HostReply = { type: 'outcomes', outcomes: [encode({ reply: stored !== undefined })] }
    if (stored === undefined) return reply
    const deletion = { key, value: null }
    if (request.op === 'resend') return resend(sender, stored.message, deletion) ?? reply
    shard.commits.add([deletion])
    return reply
  }
  shard.read(() => shard.host.ports.db.get<DeadLetterMessage>(key), {
    done: (stored) => sender.whenLoaded(() => finish(remove(stored))),
    failed: (error) => finish(failureOf(error)),
  })
}

/** Puts a message back into the outbox, atomically with the `deletion` of its row. Returns null, or why it cannot. */
function resend(sender: Activation, message: PendingMessage, deletion: RowWrite): Failure | null {
  const { machine, guard, shard } = sender
  if (machine === null) return sender.loadFailure
  if (isFull(machine, message)) return outboxFull(machine, message)
  try {
    const transition = guard.run(() => resendMessage(machine, message, shard.nowMs()))
    transition.rows.push(deletion)
    sender.record(machine, transition)
    return null
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error
    sender.reload()
    return failure(error)
  }
}
