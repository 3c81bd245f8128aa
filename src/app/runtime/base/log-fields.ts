import type { JobSpec } from './messages.js'
import type { LogFields } from './ports.js'

/**
 * Returns the labels for the lines that a job logs. Only the job of a child run has a `parentScope`, a storage key that
 * begins with the workflow and the id of its topmost ancestor.
 */
export function logFieldsOf({ type, id, task, parentScope }: JobSpec): LogFields {
  const fields = { run: `${type}/${id}`, task }
  return parentScope === undefined ? fields : { ...fields, root: `${parentScope[0]}/${parentScope[1]}` }
}
