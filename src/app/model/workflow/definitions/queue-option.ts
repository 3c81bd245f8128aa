/** Checks the option `queue` of a workflow, and turns it into the limit that each run stores. */
import { formatArgument, invalidArgument } from '../../../../common/base/arguments.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { expectId } from '../../entity/definition.js'
import type { EntityTypeRow } from '../../entity/rows.js'
import { isOrdered, type LimitSpec, queueSpecOf } from '../../limit/protocol.js'
import { QUEUE_SHARDS_MAX } from '../api/queue-ids.js'

export const RENAME_ADVICE =
  'give the changed workflow another name, and start its runs only once the old one has no open runs, which they would not wait for'

/** @throws HoldfastError `INVALID_ARGUMENT` if a workflow with these options cannot have a queue. */
export function expectQueueOptions({ queue, shards }: { queue: unknown; shards: number }): void {
  if (typeof queue !== 'function')
    throw invalidArgument('queue', queue, 'a function that returns the key, as in queue: (input) => input.user')
  if (QUEUE_SHARDS_MAX % shards !== 0)
    throw invalidArgument(
      'shards',
      shards,
      `a power of two up to ${QUEUE_SHARDS_MAX}, because the workflow has a queue`,
    )
}

/** @throws HoldfastError `INVALID_ARGUMENT` unless the user's function has returned a key. */
export function expectQueueKey(workflow: string, key: unknown): string {
  expectId(`the key that the option queue of ${workflow} returns`, key)
  return key as string
}

/** @throws HoldfastError `INVALID_ARGUMENT` if one of the limits is a second queue. */
export function expectNoOrderedLimit(workflow: string, limits: readonly LimitSpec[] | undefined): void {
  const ordered = limits?.find(isOrdered)
  if (ordered === undefined) return
  const problem = `${workflow} has both a queue and the ordered limit ${formatArgument(ordered.name)}`
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}, but a run can wait in only one; keep one of them`)
}

/** Returns the limits of a run that waits in the queue with this key. */
export function withQueue(workflow: string, key: string, limits: readonly LimitSpec[] | undefined): LimitSpec[] {
  expectNoOrderedLimit(workflow, limits)
  return [queueSpecOf(workflow, key), ...(limits ?? [])]
}

/**
 * Refuses to add or remove the option, or returns null. Runs with and without it know nothing of each other, so new runs
 * would overtake those that wait, also after a rollback.
 */
export function changedQueueProblem(
  workflow: string,
  stored: Pick<EntityTypeRow, 'hasQueue'>,
  next: Pick<EntityTypeRow, 'hasQueue'>,
): string | null {
  if (stored.hasQueue === next.hasQueue) return null
  const problem = `${workflow} is stored ${stored.hasQueue ? 'with' : 'without'} the option queue, which cannot change`
  return `${problem}, because new runs would overtake the open ones; ${RENAME_ADVICE}`
}
