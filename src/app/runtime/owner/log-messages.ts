/** The lines that an owner logs about its entities. */
import { HoldfastError } from '../../../common/base/errors.js'
import type { Logger } from '../../../common/base/ports.js'
import type { Transition } from '../../model/entity/machine.js'
import type { DeadLetterMessage, EntityKey } from '../../model/entity/rows.js'
import type { ShardServices } from './services.js'

/** Logs the error together with its root cause, whose stack trace leads to the user's code. */
export function logHandlerError(logger: Logger, error: HoldfastError): void {
  let { cause } = error
  while (cause instanceof HoldfastError && cause.cause !== undefined) cause = cause.cause
  logger.log('error', error.message, { error: cause })
}

/** Logs the warnings that a built-in type has for the events of a committed transition. */
export function logWarnings(
  { definition, host }: ShardServices,
  { id, transition, fields = {} }: { id: string; transition: Transition; fields?: Record<string, string> | undefined },
): void {
  for (const [event, data] of transition.commit.events ?? []) {
    const warning = definition.warningOf?.(event, data, id)
    if (warning !== undefined) host.ports.logger.log('warn', warning, fields)
  }
}

export function logDeadLetter(
  { definition, host }: ShardServices,
  sender: EntityKey,
  { message, code, reason }: DeadLetterMessage,
): void {
  const { app, type: senderType } = sender.shard
  const what = `the message ${message.id} (${message.name} to ${message.type}/${message.to}) was dead-lettered: ${reason}`
  const canBeIgnored = code === 'FINISHED' && definition.isUserCode
  const advice = canBeIgnored ? ` If the run may end first, ignore this code in the onRejected of ${senderType}.` : ''
  const command = `holdfast dead-letter list ${senderType} --app ${app}`
  host.ports.logger.log('warn', `${what}.${advice} See: ${command}`)
}
