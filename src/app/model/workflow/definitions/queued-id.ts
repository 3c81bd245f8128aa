import { expectNoExtraArguments, invalidArgument } from '../../../../common/base/arguments.js'
import { expectId } from '../../entity/definition.js'
import { idOfNameInQueue } from '../api/queue-ids.js'
import type { Workflow } from '../api/types.js'
import { workflowOf } from './definition.js'

/**
 * Returns the id for a run of a workflow that has a `queue`. It is `name` with a short suffix, which places the run with
 * the others of its queue. The same name and key always give the same id, and another name or key gives another. A start
 * without an id needs none of this.
 *
 * @experimental
 * @example
 * ```ts
 * const notify = workflow('notify', { queue: (user: string) => user }, async (ctx, user: string) => {
 *   await ctx.step('send', () => mail.send(user, 'Your order has changed'))
 * })
 * await app.start(notify, 'ann', { id: queuedId(notify, 'ann', 'order-7') })
 * ```
 * @throws HoldfastError `INVALID_ARGUMENT` if the workflow has no queue, its schema refuses the input, or the id would
 * have more than 256 characters.
 */
export function queuedId<Input>(
  workflow: Workflow<Input, unknown, unknown, unknown, unknown>,
  input: NoInfer<Input>,
  name: string,
): string
export function queuedId(workflow: unknown, input: unknown, name: string, ...extra: unknown[]): string {
  expectNoExtraArguments('queuedId', extra, 'it takes one name, so join its parts')
  const { type, queueKeyOf } = workflowOf(workflow)
  if (queueKeyOf === undefined) throw invalidArgument('the workflow', type, 'one with the option queue')
  expectId('the name', name)
  const id = idOfNameInQueue(queueKeyOf(input), name)
  expectId('the name with its suffix', id)
  return id
}
