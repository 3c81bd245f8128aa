/**
 * Reads why entities cannot make progress, directly from the store.
 *
 * The host of an entity stores a failure while the entity's code keeps throwing in a timer, a tick or a presence
 * handler, while its messages cannot be delivered (`outbox`), while it cannot be loaded, or while it is near a limit
 * (`size`). Each such entity has one row with its failures, and each shard's record counts them by kind.
 */
import type { Holdfast } from '../../../../client/types.js'
import { collectionOfQueue, isQueue } from '../../../model/entity/collections/rows.js'
import { EXPIRY_TIMER } from '../../../model/entity/pending/timers.js'
import {
  type EntityFailure,
  type EntityKey,
  type FailureKind,
  keys,
  parseIdIndexKey,
  shardNumber,
} from '../../../model/entity/rows.js'
import { readShardRecords, type StoredEntityType, shardsOf } from './lists.js'

const SIZE_ADVICE =
  'Changes beyond the limit will fail: keep less in it, and move what grows into rows or into other entities'

export async function readFailures(db: Holdfast, { shard, id }: EntityKey): Promise<readonly EntityFailure[]> {
  return (await db.get<EntityFailure[]>(keys.index(shard, 'failures', id))) ?? []
}

/** Yields the entities with a failure of one kind, shard by shard. `after` resumes after that id. */
export async function* listFailures(
  db: Holdfast,
  type: StoredEntityType,
  kind: FailureKind,
  after?: string,
): AsyncGenerator<{ id: string; failure: EntityFailure }> {
  const records = await readShardRecords(db, type)
  const first = after === undefined ? 0 : shardNumber(after, type.shards)
  for (const shard of shardsOf(type).slice(first)) {
    if (!records[shard.number]?.failures?.[kind]) continue
    const prefix = keys.index(shard, 'failures')
    // Appending null gives the smallest key that follows the key of `after`. Numbers sort after strings, so 0 is beyond
    // all ids.
    const start = after !== undefined && shard.number === first ? [...prefix, after, null] : prefix
    for await (const { key, value } of db.scan<EntityFailure[]>({ start, end: [...prefix, 0] })) {
      const failure = value.find((each) => each.kind === kind)
      if (failure !== undefined) yield { id: parseIdIndexKey(key).id, failure }
    }
  }
}

/** Describes a failure for an operator. `subject` is the timer's name, the user, or the receiver of the messages. */
export function describeEntityFailure({ kind, subject, error }: EntityFailure): string {
  if (kind === 'timer') return `the ${timerLabel(subject)} keeps failing: ${error}`
  if (kind === 'tick') return `the tick keeps failing: ${error}`
  if (kind === 'presence') return `a presence handler keeps failing for ${subject}, in ${error}`
  if (kind === 'size') return `${error}. ${SIZE_ADVICE}`
  return kind === 'outbox' ? `messages to ${subject} are waiting: ${error}` : error
}

export function timerLabel(name: string): string {
  if (isQueue(name)) return `expiry timer for rows of ${collectionOfQueue(name)}`
  return name === EXPIRY_TIMER ? 'expiry timer' : `timer ${name}`
}
