/** The operator's calls for an entity's outbox. */
import { expectOptions, invalidArgument } from '../../../common/base/arguments.js'
import type { DiscardWaitingMessagesOptions, WaitingMessage } from '../../model/app-types.js'
import { expectId, isId } from '../../model/entity/definition.js'
import { shardNumber } from '../../model/entity/rows.js'
import { readTail } from '../base/log.js'
import type { DiscardMessagesRequest, EntityAddress } from '../base/messages.js'
import { listWaitingMessages } from '../storage/inspect/outbox.js'
import { type AppContext, requestRepair } from './built-in.js'
import { requireSenderType } from './dead-letters.js'

/** Implements `App.listWaitingMessages`. */
export async function* listOutbox(context: AppContext, type: string, id?: string): AsyncGenerator<WaitingMessage> {
  if (id !== undefined) expectId('the id', id)
  yield* listWaitingMessages(context.db, await requireSenderType(context, type), id)
}

/** Implements `App.discardWaitingMessages`. It spares the messages that were sent after the revision `shown`. */
export async function discardOutbox(
  context: AppContext,
  { type, id }: EntityAddress,
  options: DiscardWaitingMessagesOptions,
  shown?: number,
): Promise<number> {
  expectOptions(options, { to: 'a string' })
  const [, receiverType = '', receiverId = null] = /^([^/]+)(?:\/(.+))?$/s.exec(options.to) ?? []
  if (!isId(receiverType) || (receiverId !== null && !isId(receiverId)))
    throw invalidArgument('to', options.to, "a type or one receiver, as in 'inbox' or 'inbox/ann'")
  const { app, shards } = await requireSenderType(context, type)
  const { tail } = await readTail(context.db, { shard: { app, type, number: shardNumber(id, shards) }, id })
  if (tail === null) return 0
  const request: DiscardMessagesRequest = {
    op: 'discardMessages',
    type,
    id,
    receiverType,
    receiverId,
    revision: shown ?? tail.revision,
  }
  const doubt = `some messages from ${type}/${id} to ${options.to} may have been discarded`
  // Each request discards a limited number. The revision in it protects the messages that are sent from now on.
  for (let total = 0; ;) {
    const count = (await requestRepair(context, request, doubt)) as number
    if (count === 0) return total
    total += count
  }
}
