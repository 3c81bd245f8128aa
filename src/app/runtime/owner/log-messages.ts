/** The lines that an owner logs about its entities. */

import type { HoldfastError } from '../../../common/base/errors.js'
import type { Logger } from '../../../common/base/ports.js'
import { rootCauseOf } from '../../model/entity/calls/handler-errors.js'
import type { Transition } from '../../model/entity/machine.js'
import type { DeadLetterMessage, EntityKey } from '../../model/entity/rows.js'
import { labelledLogger } from '../base/log-fields.js'
import type { ShardServices } from './services.js'

/** Returns the logger for the lines about an entity. If that is a run, they carry it. */
export function loggerFor(shard: ShardServices, id: string): Logger {
  return labelledLogger(shard.host.ports, shard.logFieldsOf(id))
}

/** Logs the error together with its root cause, whose stack trace leads to the user's code. */
export function logHandlerError(logger: Logger, error: HoldfastError): void {
  logger.log('error', error.message, { error: rootCauseOf(error.cause) })
}

/** Logs the warnings that a built-in type has for the events of a committed transition. */
export function logWarnings(shard: ShardServices, id: string, transition: Transition): void {
  const { definition } = shard
  for (const [event, data] of transition.commit.events ?? []) {
    const warning = definition.warningOf?.(event, data, id)
    if (warning === undefined) continue
    const logFields = shard.logFieldsOf(id)
    labelledLogger(shard.host.ports, logFields).log(
      'warn',
      warning,
      logFields ? { workflow: definition.type, runId: id } : {},
    )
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
