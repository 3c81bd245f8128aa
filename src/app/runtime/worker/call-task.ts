import { messageOf } from '../../model/entity/calls/outcome.js'
import { hasChangedSharedObject } from '../../model/entity/isolation/shared-objects.js'
import { validate } from '../../model/entity/values/schema.js'
import { decodeArguments } from '../../model/entity/values/values.js'
import type { TaskDefinition } from '../../model/workflow/api/task.js'
import type { TaskContext } from '../../model/workflow/api/task-types.js'
import { UnstorableResultError } from '../base/isolation.js'

/** The results that have already caused a warning, so that each causes only one. */
const reportedResults = new WeakSet<object>()

/**
 * Calls a task's handler, in a host or in a subprocess, and returns its result as any `output` schema has parsed it.
 *
 * @throws Whatever the handler throws, or `checkForSharing` does.
 */
export async function callTask(
  { handler, runSchemas }: TaskDefinition,
  context: TaskContext,
  args: Uint8Array,
): Promise<unknown> {
  const returned = handler(context, ...decodeArguments(args))
  // Check a synchronous result at once. During the `await`, the next task may start and change a shared object.
  if (typeof (returned as PromiseLike<unknown> | null)?.then !== 'function') checkForSharing(context, returned)
  const result = await returned
  checkForSharing(context, result)
  try {
    return validate('the result', runSchemas?.output, result)
  } catch (error) {
    // The handler has had its effect, and must not be retried.
    throw new UnstorableResultError(messageOf(error))
  }
}

/**
 * Warns if the result may hold the changes of another run. That is only a guess, because a cache looks the same.
 *
 * @throws UnstorableResultError if the task has changed the initial state of an entity.
 */
export function checkForSharing(context: TaskContext, result: unknown): void {
  if (typeof result !== 'object' || result === null || reportedResults.has(result)) return
  try {
    if (!hasChangedSharedObject('the result', result, `${context.workflow}/${context.runId}`)) return
  } catch (error) {
    throw new UnstorableResultError(messageOf(error))
  }
  reportedResults.add(result)
  const problem = 'the result contains a shared object, such as a module-level constant, that has been changed'
  context.log.warn(`${problem}, so it may hold the data of another run; if that is intended, return cloneValue(result)`)
}
