/**
 * The operator's calls for the dead letters of an entity or consumer. They are stored with their sender until they are
 * resent or discarded.
 */
import { expectOptions } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { DeadLetter, ListDeadLettersOptions, ResendDeadLetterOptions } from '../../model/app-types.js'
import { deadLetterKey, parseMessageId } from '../../model/entity/messages/message.js'
import { type DeadLetterMessage, shardNumber } from '../../model/entity/rows.js'
import type { DeadLetterRequest } from '../base/messages.js'
import { readDeadLetters } from '../storage/inspect/dead-letters.js'
import type { StoredEntityType } from '../storage/inspect/lists.js'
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
  options: ResendDeadLetterOptions = {},
): Promise<boolean> {
  expectOptions(options, { force: 'true or false or undefined' })
  const request = { op, ...parseMessageId(messageId) }
  const { type, id } = request
  const { app, shards } = await requireSenderType(context, type)
  const key = deadLetterKey({ shard: { app, type, number: shardNumber(id, shards) }, id }, request)
  const stored = await context.db.get<DeadLetterMessage>(key)
  if (stored === undefined) return false
  if (op === 'resend' && stored.code === 'OUTCOME_UNKNOWN' && !options.force) throw mayRunTwice(stored)
  const doubt = `the dead letter ${messageId} may have been ${op === 'resend' ? 'resent' : 'discarded'}`
  // The reply is false if the letter is gone. It was there a moment ago, so a lost attempt may have removed it.
  if (await requestRepair(context, request, doubt)) return true
  throw new HoldfastError('OUTCOME_UNKNOWN', `${doubt}: an earlier attempt or a concurrent request has removed it`)
}

/**
 * The error for a message of unknown outcome. Its receiver no longer has the commits that would show whether it ran.
 */
function mayRunTwice({ message: { id, name, type, to } }: DeadLetterMessage): HoldfastError {
  const problem = `the dead letter ${id} may already have run, so resending it could run ${name} twice`
  const advice = `check the state of ${type}/${to}, and then discard it, or resend it with { force: true } or --force`
  return new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
}

/** Looks up a type that can have sent messages: an entity type or a consumer. */
export async function requireSenderType(context: AppContext, type: string): Promise<StoredEntityType> {
  const { directory } = context
  if (!directory.entityTypes.has(type)) await directory.refresh()
  const isConsumer = directory.entityTypes.get(type)?.category === 'consumer'
  return requireEntityType(context, isConsumer ? 'consumer' : 'entity', type)
}
