import type { Holdfast } from '../../../../client/types.js'
import { INTERNAL_CALLER } from '../../../model/entity/definition.js'
import { decodeCommit } from '../../../model/entity/log/commit.js'
import type { EntityKey, Snapshot } from '../../../model/entity/rows.js'
import { decode } from '../../../model/entity/values/values.js'
import type { FirstStart, RunState } from '../../../model/workflow/state/run.js'
import { rowsNewestFirst } from '../../base/log.js'

/**
 * Returns the first start of a run with an ordered limit. A run from before 0.9 has it only in its log. If that part has
 * been erased, the time at which the log began stands in for it.
 */
export async function firstStartOfRun(db: Holdfast, key: EntityKey, run: RunState): Promise<FirstStart> {
  if (run.firstStart !== undefined) return run.firstStart
  let createdAt = run.startedAt
  for await (const { rowType, bytes } of rowsNewestFirst(db, key)) {
    if (rowType === 'snapshot') createdAt = decode<Snapshot>(bytes).createdAt
    if (rowType !== 'commit') continue
    const { cause, events, timeMs } = decodeCommit(bytes)
    if (cause.kind !== 'call' || cause.call.name === 'startOver') continue
    if (!events?.some(([name]) => name === 'started')) continue
    return cause.call.caller === INTERNAL_CALLER ? { timeMs } : { timeMs, messageId: cause.call.id }
  }
  return { timeMs: createdAt }
}
