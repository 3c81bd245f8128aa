/** Counts the work that an app's hosts would take up, so that an operator can see it before resuming a paused app. */
import type { Holdfast } from '../../../../client/types.js'
import { PendingWork } from '../../../model/entity/pending/pending-work.js'
import { keys, parseTimerKey } from '../../../model/entity/rows.js'
import { readEntity } from '../../base/log.js'
import { readConsumer } from './consumers.js'
import { COUNTED_ROWS_MAX, readEntityTypes, readShardRecords, type StoredEntityType, shardsOf } from './lists.js'
import { readSchedules } from './schedules.js'

/** Work of one kind that hosts would take up. */
export interface DueWork {
  /** The entity type, workflow, consumer or schedule. */
  readonly name: string
  readonly kind:
    | 'due timers'
    | 'later timers'
    | 'messages'
    | 'present callers'
    | 'open runs'
    | 'unread commits'
    | 'dead letters'
    | 'due schedule'
    | 'later schedule'
  readonly count: number
  /** Whether counting has stopped early, so that there may be more. */
  readonly isPartial: boolean
}

type Counts = Partial<Record<DueWork['kind'], number>>

/** Counts an app's pending work from its rows, so no host is needed. Timers and schedules are due up to `nowMs`. */
export async function readDueWork(db: Holdfast, app: string, nowMs: number): Promise<DueWork[]> {
  const work: DueWork[] = []
  for (const type of await readEntityTypes(db, [app])) {
    // These built-in types work only on behalf of schedules and runs, which are counted themselves.
    if (type.category === 'scheduler' || type.category === 'limiter') continue
    if (type.category === 'workflow') work.push(...workOf(type.type, { 'open runs': await countOpenRuns(db, type) }))
    if (type.category === 'consumer') {
      const { lag, missed, deadLetters } = await readConsumer(db, type)
      // `lag` includes the missed commits, which were deleted before the consumer read them, and so do not count as work.
      work.push(...workOf(type.type, { 'unread commits': lag - missed, 'dead letters': deadLetters.length }))
    }
    work.push(...(await readTimersAndMessages(db, type, nowMs)))
  }
  for (const { name, nextAt } of await readSchedules(db, app))
    if (nextAt !== null) work.push(...workOf(name, nextAt <= nowMs ? { 'due schedule': 1 } : { 'later schedule': 1 }))
  return work
}

async function countOpenRuns(db: Holdfast, type: StoredEntityType): Promise<number> {
  const records = await readShardRecords(db, type)
  return records.reduce((sum, record) => sum + (record?.counts?.running ?? 0) + (record?.counts?.stuck ?? 0), 0)
}

/**
 * Counts the timers, undelivered messages and present callers (users who are connected) of a type's entities.
 *
 * Each shard has a timer index with one entry for every entity that has any of these. The entry only says from when
 * something may be due, so the entity itself has to be read. To bound the cost, only the entities with the earliest
 * entries are read.
 */
async function readTimersAndMessages(db: Holdfast, type: StoredEntityType, nowMs: number): Promise<DueWork[]> {
  const counts = { 'due timers': 0, 'later timers': 0, messages: 0, 'present callers': 0 }
  const limit = Math.ceil(COUNTED_ROWS_MAX / type.shards)
  let isPartial = false
  for (const shard of shardsOf(type)) {
    const rows = db.scan({ prefix: keys.index(shard, 'timers'), limit: limit + 1, keysOnly: true })
    const ids = await Array.fromAsync(rows, ({ key }) => parseTimerKey(key).id)
    isPartial ||= ids.length > limit
    for (const id of new Set(ids)) {
      const { timers, messages, present } = PendingWork.after((await readEntity(db, { shard, id })).tail)
      for (const { dueMs } of timers) counts[dueMs <= nowMs ? 'due timers' : 'later timers']++
      counts.messages += messages.size
      counts['present callers'] += present.size
    }
  }
  return workOf(type.type, counts).map((work) => ({ ...work, isPartial }))
}

function workOf(name: string, counts: Counts): DueWork[] {
  return Object.entries(counts)
    .filter(([, count]) => count > 0)
    .map(([kind, count]) => ({ name, kind: kind as DueWork['kind'], count, isPartial: false }))
}
