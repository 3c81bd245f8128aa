import { invalidArgument } from '../../../../common/base/arguments.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { messageOf } from '../../../model/entity/calls/outcome.js'
import { protectPrototypes } from '../../../model/entity/isolation/built-ins.js'
import { replaceState, withoutState } from '../../../model/entity/lifecycle/repairs.js'
import type { StoredCommit } from '../../../model/entity/log/commit.js'
import type { LogTail } from '../../../model/entity/log/log-tail.js'
import { type EntityKey, entityName } from '../../../model/entity/rows.js'
import { isEqualValue } from '../../../model/entity/values/equality.js'
import { decode, encodeChecked } from '../../../model/entity/values/values.js'
import { entityExists, readEntity, readTail, rowsOldestFirst, trimmedError } from '../../base/log.js'
import type { RebuildRequest, Respond } from '../../base/messages.js'
import type { Activation } from '../activation.js'
import { repairOffline } from './offline-repair.js'

/** Replaces an entity's state with the one that the current reducers compute from its events, for an operator. */
export function rebuildEntity(activation: Activation, { from, dryRun }: RebuildRequest, respond: Respond): void {
  const { shard, key } = activation
  const { db, limits } = shard.host.ports
  const read = async () => {
    const { tail } = await readEntity(db, key)
    if (tail === null || !entityExists(tail)) throw new HoldfastError('NOT_FOUND', `${entityName(key)} does not exist`)
    const state = await rebuildState(activation, tail, from)
    const again = await rebuildState(activation, tail, from)
    if (!isEqualValue(state, again)) throw notRepeatableError(key)
    return { tail, state }
  }
  const apply = ({ tail, state }: { tail: LogTail; state: unknown }) => {
    const machine = activation.machineAt(withoutState(tail))
    // A dry run builds the transition too, to find out whether it can be stored.
    const transition = replaceState(machine, state, shard.nowMs())
    const reply = { revision: dryRun ? tail.revision : transition.revision, state }
    const outcome = encodeChecked('the state', { reply }, limits)
    if (!dryRun) activation.record(machine, transition)
    return outcome
  }
  repairOffline(activation, { read, apply }, respond)
}

/**
 * Computes an entity's state by replaying its events through the current reducers. `tail` is the end of its log.
 *
 * `requested` is the revision that the operator has passed as `from`. The replay takes the state at that revision, and
 * applies the later events. If it is null, it takes the initial state, and applies all events.
 *
 * A restore is the exception. It replaces the state with an earlier one, and records no events from which a replay
 * could compute that. So if the entity was restored at revision 40, the replay starts there by default, and must not
 * start earlier.
 *
 * @throws HoldfastError `COMPACTED` if those commits are no longer kept, `COMMAND_FAILED` if a reducer fails, or
 * `INVALID_ARGUMENT`.
 */
async function rebuildState(activation: Activation, tail: LogTail, requested: number | null): Promise<unknown> {
  const { shard, key, guard } = activation
  const { db } = shard.host.ports
  const createdRevision = tail.snapshot.createdRevision!
  const restoredAt = tail.snapshot.lastRestore?.revision ?? 0
  const lowest = Math.max(createdRevision, restoredAt)
  const isRestoredSinceCreation = restoredAt >= createdRevision
  // The revision whose state the replay starts with, or null for the initial state.
  const from = requested ?? (isRestoredSinceCreation ? restoredAt : null)
  if (from !== null && (from < lowest || from > tail.revision))
    throw invalidArgument('from', from, `a revision of ${entityName(key)} from ${lowest} to ${tail.revision}`)
  const start = from === null ? null : (await readTail(db, key, from)).tail
  if (from !== null && start === null) throw trimmedError(key, from)
  const machine = activation.machineAt(start)
  let next = from === null ? createdRevision : from + 1
  for await (const { rowType, revision, bytes } of rowsOldestFirst(db, key, { after: next - 1, upTo: tail.revision })) {
    if (rowType !== 'commit') continue
    const { events = [], erased } = decode<StoredCommit>(bytes)
    // A gap means that retention has deleted commits. An `erased` commit is still there, but has lost its events.
    if (revision !== next || erased) throw historyGoneError(key, revision)
    next++
    for (const event of events) {
      try {
        guard.run(() => protectPrototypes(() => machine.replayEvents([event])))
      } catch (error) {
        const what = `${entityName(key)} was not rebuilt, because the event ${event[0]} of commit ${revision} failed`
        throw new HoldfastError('COMMAND_FAILED', `${what}: ${messageOf(error)}`, { cause: error })
      }
    }
  }
  return machine.state
}

/**
 * `oldest` is the commit at which the replay had to stop: the first one after a gap, or one that was erased. A replay
 * from there does not need that commit's events. The error names the commit before it as missing, but never commit 0,
 * because revisions start at 1.
 */
function historyGoneError(key: EntityKey, oldest: number): HoldfastError {
  const advice = `to keep the state as of that commit and apply the later events again, rebuild from ${oldest}`
  return trimmedError(key, Math.max(1, oldest - 1), `the oldest is ${oldest}: ${advice}`)
}

function notRepeatableError(key: EntityKey): HoldfastError {
  const problem = `${entityName(key)} was not rebuilt, because two replays of its events gave different states`
  const cause = 'a reducer, a migration or initialState uses the time or a random value'
  const advice = 'rebuild from a later revision, or correct the state with a command'
  return new HoldfastError('FAILED_PRECONDITION', `${problem}: ${cause}; ${advice}`)
}
