import { expectOptions } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { deadLetterKey, parseMessageId } from '../../entity/message.js'
import { shardNumber } from '../../entity/rows.js'
import { readDeadLetters } from '../inspect/dead-letters.js'
import type { StoredEntityType } from '../inspect/lists.js'
import type { DeadLetterRequest } from '../messages.js'
import type { DeadLetter, ListDeadLettersOptions } from '../types.js'
import { type AppContext, requestRepair, requireEntityType } from './built-in.js'

/** Implements `App.listDeadLetters`. */
export async function* listDeadLetters(
  context: AppContext,
  type: string,
  options: ListDeadLettersOptions,
): AsyncGenerator<DeadLetter> {
  expectOptions(options, { after: 'a string or undefined' })
  yield* readDeadLetters(context.db, await requireSenderType(context, type), options)
}

/** Implements `App.resendDeadLetter` and `App.discardDeadLetter`. */
export async function repairDeadLetter(
  context: AppContext,
  op: DeadLetterRequest['op'],
  messageId: string,
): Promise<boolean> {
  const request = { op, ...parseMessageId(messageId) }
  const { type, id } = request
  const { app, shards } = await requireSenderType(context, type)
  const key = deadLetterKey({ shard: [app, type, shardNumber(id, shards)], id }, request)
  if ((await context.db.get(key)) === undefined) return false
  const doubt = `the dead letter ${messageId} may have been ${op === 'resend' ? 'resent' : 'discarded'}`
  if (await requestRepair(context, request, doubt)) return true
  throw new HoldfastError('OUTCOME_UNKNOWN', `${doubt}: an earlier attempt or a concurrent request has removed it`)
}

async function requireSenderType(context: AppContext, type: string): Promise<StoredEntityType> {
  const { directory } = context
  if (!directory.entityTypes.has(type)) await directory.refresh()
  const isConsumer = directory.entityTypes.get(type)?.category === 'consumer'
  return requireEntityType(context, isConsumer ? 'consumer' : 'entity', type)
}
