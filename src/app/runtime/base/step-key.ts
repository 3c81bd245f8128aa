import { createHash } from 'node:crypto'
import type { JobId } from '../../model/workflow/jobs.js'
import type { Job } from './messages.js'

/** With the time, a key is as long as a UUID, which payment providers accept. */
const HASH_LENGTH = 22

/**
 * Returns the `idempotencyKey` of a step. The key ends in the run's start time, by which an entity can tell that a call
 * is too old to be deduplicated, and rejects it instead of applying it again.
 */
export function stepKeyOf(
  app: string,
  { type, id, keyOrigin }: Pick<Job, 'type' | 'id' | 'keyOrigin'>,
  { startedAt, node, execution }: Omit<JobId, 'jobNumber'>,
): string {
  const origin = keyOrigin ?? { id, startedAt }
  const path = `${app}/${type}/${origin.id}/${node}.${execution}`
  const text = createHash('sha256').update(path).digest('hex').slice(0, HASH_LENGTH)
  return `${text}@${origin.startedAt}`
}
