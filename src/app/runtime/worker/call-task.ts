import type { Handler } from '../../model/entity/definition.js'
import { expectUnshared } from '../../model/entity/isolation/shared-objects.js'
import { messageOf } from '../../model/entity/outcome.js'
import { decodeArguments } from '../../model/entity/values.js'
import type { TaskContext } from '../../model/workflow/task-types.js'
import { UnstorableResultError } from '../base/isolation.js'

/**
 * Calls a task's handler, in a host or in a subprocess, and returns its result.
 *
 * @throws Whatever the handler throws, or `UnstorableResultError` if the result holds the changes of another run.
 */
export async function callTask(handler: Handler, context: TaskContext, args: Uint8Array): Promise<unknown> {
  const returned = handler(context, ...decodeArguments(args))
  // Record a synchronous result at once, because the next task starts before this function continues.
  if (typeof (returned as PromiseLike<unknown> | null)?.then !== 'function') expectOwnResult(context, returned)
  const result = await returned
  expectOwnResult(context, result)
  return result
}

/** @throws UnstorableResultError if the result holds the changes of another run. */
export function expectOwnResult({ workflow, runId }: TaskContext, result: unknown): void {
  try {
    expectUnshared('the result', result, `${workflow}/${runId}`)
  } catch (error) {
    throw new UnstorableResultError(messageOf(error))
  }
}
