import { invalidArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { StoredCommit } from '../../model/entity/commit.js'
import { protectBuiltIns } from '../../model/entity/isolation/built-ins.js'
import type { EntityMachine, LogTail } from '../../model/entity/machine.js'
import { messageOf } from '../../model/entity/outcome.js'
import { type EntityKey, entityName } from '../../model/entity/rows.js'
import { decode } from '../../model/entity/values.js'
import { readTail, rowsOldestFirst, trimmedError } from '../base/log.js'
import type { AppPorts } from '../base/ports.js'

/** What a rebuild uses of the entity's activation. */
export interface RebuildDeps {
  readonly db: AppPorts['db']
  readonly key: EntityKey
  /** Loads the state at the end of a tail, or the initial state. */
  load(tail: LogTail | null): EntityMachine
  runUserCode<T>(action: () => T): T
}

/**
 * Computes the state that the current reducers give to an entity whose log ends with `tail`. It applies the events after
 * the revision `after` to the state at that revision. Without `after`, it applies all events to the initial state. No
 * events lead to a restored state, so it never starts before the last restore.
 *
 * @throws HoldfastError `COMPACTED` if those commits are no longer kept, `COMMAND_FAILED` if a reducer fails, or
 * `INVALID_ARGUMENT`.
 */
export async function rebuildState(deps: RebuildDeps, tail: LogTail, after: number | null): Promise<unknown> {
  const { db, key } = deps
  const createdRevision = tail.snapshot.createdRevision!
  const restoredAt = tail.snapshot.lastRestore?.revision ?? 0
  const lowest = Math.max(createdRevision, restoredAt)
  const from = after ?? (restoredAt === lowest ? restoredAt : null)
  if (from !== null && (from < lowest || from > tail.revision))
    throw invalidArgument('from', from, `a revision of ${entityName(key)} from ${lowest} to ${tail.revision}`)
  const start = from === null ? null : (await readTail(db, key, from)).tail
  if (from !== null && start === null) throw trimmedError(key, from)
  const machine = deps.load(start)
  let next = from === null ? createdRevision : from + 1
  for await (const { rowType, revision, bytes } of rowsOldestFirst(db, key, { after: next - 1, upTo: tail.revision })) {
    if (rowType !== 'commit') continue
    const { events = [], erased } = decode<StoredCommit>(bytes)
    if (revision !== next || erased) throw historyGoneError(key, revision)
    next++
    for (const event of events) {
      try {
        deps.runUserCode(() => protectBuiltIns(() => machine.replayEvents([event])))
      } catch (error) {
        const what = `${entityName(key)} was not rebuilt, because the event ${event[0]} of commit ${revision} failed`
        throw new HoldfastError('COMMAND_FAILED', `${what}: ${messageOf(error)}`, { cause: error })
      }
    }
  }
  return machine.state
}

function historyGoneError(key: EntityKey, oldest: number): HoldfastError {
  const advice = `to keep the state as of that commit and apply the later events again, rebuild from ${oldest}`
  return trimmedError(key, Math.max(1, oldest - 1), `the oldest is ${oldest}: ${advice}`)
}
