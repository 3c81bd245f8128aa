/**
 * Labels the lines of the log with the run that has caused them. A deployed host takes the labels from the async
 * context, because that is all that a `console.log` in the user's code has.
 */

import type { Logger } from '../../../common/base/ports.js'
import type { LogFields } from '../../model/entity/calls/log-fields.js'
import type { ValueKey } from '../../model/workflow/rows/large-values.js'
import type { AppPorts } from './ports.js'

interface LoggedRun {
  readonly type: string
  readonly id: string
  readonly task?: string
  /** Only a child run has this storage key, which begins with the workflow and the id of its topmost ancestor. */
  readonly parentScope?: ValueKey | undefined
}

/** Returns the labels for the lines of a run, or of one of its jobs. */
export function logFieldsOf({ type, id, task, parentScope }: LoggedRun): LogFields {
  return {
    run: `${type}/${id}`,
    ...(task !== undefined && { task }),
    ...(parentScope !== undefined && { root: `${parentScope[0]}/${parentScope[1]}` }),
  }
}

/** Returns a logger whose lines have these labels, or none, whichever code has led to the call. */
export function labelledLogger(
  { userCode, logger }: Pick<AppPorts, 'userCode' | 'logger'>,
  logFields: LogFields | undefined,
): Logger {
  // A logger's own rejection is dropped, because logging it could cause the next.
  const scope = { description: 'the logger', timeoutMs: 0, logFields, onUnhandledRejection() {} }
  return { log: (level, message, fields) => userCode.runHandler(scope, () => logger.log(level, message, fields)) }
}
