import type { Job } from './messages.js'
import type { LogFields } from './ports.js'

/** Labels the lines that a job logs. The scope of a child's large values begins with the name of its root run. */
export function logFieldsOf({ type, id, task, parentScope }: Job): LogFields {
  const fields = { run: `${type}/${id}`, task }
  return parentScope === undefined ? fields : { ...fields, root: `${parentScope[0]}/${parentScope[1]}` }
}
