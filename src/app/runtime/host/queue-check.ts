import { HoldfastError } from '../../../common/base/errors.js'
import { type EntityKey, entityName, shardNumber } from '../../model/entity/rows.js'
import { isQueue } from '../../model/limit/protocol.js'
import type { WorkflowDefinition } from '../../model/workflow/definitions/definition.js'
import { RENAME_ADVICE } from '../../model/workflow/definitions/queue-option.js'
import { isLargeValue } from '../../model/workflow/rows/large-values.js'
import type { RunState } from '../../model/workflow/state/run.js'
import { RUN_STATUSES, readRun, searchRuns } from '../storage/inspect/runs.js'
import type { MigrationCheckPorts } from './migration-check.js'

const RUNS_CHECKED = 32

/**
 * Tries a changed `queue` function on the inputs of the newest runs. With another key, new runs would overtake the open
 * ones, and a repeated start would get another id, and so run twice.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if one of them would get another key.
 */
export async function expectSameQueueKeys(
  { db, userCode }: MigrationCheckPorts,
  app: string,
  definition: WorkflowDefinition,
): Promise<void> {
  const { type, shards } = definition
  for await (const { id } of searchRuns(db, { app, type, shards }, RUN_STATUSES, { limit: RUNS_CHECKED })) {
    const key: EntityKey = { shard: { app, type, number: shardNumber(id, shards) }, id }
    // A run that has just been deleted, or cannot be loaded, must not keep hosts from starting.
    const run = await readRun(db, key).catch(() => undefined)
    if (run === undefined || !userCode.runEntity(key, () => getsOtherKey(definition, run))) continue
    const problem = `the option queue of ${type} has changed, and gives the input of ${entityName(key)} another key`
    const danger = 'New runs would overtake the open ones, and a repeated start would run twice'
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}. ${danger}; keep the keys, or ${RENAME_ADVICE}`)
  }
}

function getsOtherKey({ workflowVersion, queueKeyOfParsed }: WorkflowDefinition, run: RunState): boolean {
  // After a rollback, this code knows nothing of a later version's inputs.
  if (run.version > workflowVersion || run.sentInput?.isDropped || isLargeValue(run.input)) return false
  try {
    return queueKeyOfParsed!(run.input) !== run.limits?.find(isQueue)?.key
  } catch {
    // The inputs have another form now.
    return false
  }
}
