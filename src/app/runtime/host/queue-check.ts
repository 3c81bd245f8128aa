/**
 * Keeps a host from changing the keys of a workflow's ordered queues. With another key, new runs would overtake the open
 * ones. Under the option `queue`, a repeated start would also get another id, and so run twice.
 *
 * A key can change in a function that the option calls, or through the environment, so comparing source code would not do.
 * The host tries its code on the inputs of stored runs instead.
 *
 * That misses a change which affects none of them. Old and new code may then both store their keys, so that neither fits
 * all runs. The app must still be able to start: see `checkedRunsOf`.
 */
import { HoldfastError } from '../../../common/base/errors.js'
import { FORMAT_OF_0_9 } from '../../../common/base/library.js'
import type { Deploy } from '../../model/entity/deploy.js'
import { type EntityKey, type EntityTypeRow, entityName, shardNumber } from '../../model/entity/rows.js'
import { isOrdered, limiterIdOf } from '../../model/limit/protocol.js'
import type { RunStatus } from '../../model/workflow/api/types.js'
import type { WorkflowDefinition } from '../../model/workflow/definitions/definition.js'
import { RENAME_ADVICE } from '../../model/workflow/definitions/queue-option.js'
import { isLargeValue } from '../../model/workflow/rows/large-values.js'
import { isFinished, keepsRulesOf09, type RunState } from '../../model/workflow/state/run.js'
import type { AppPorts } from '../base/ports.js'
import { readFormat } from '../routing/app-format.js'
import { OPEN_STATUSES, RUN_STATUSES, readRun, searchRuns } from '../storage/inspect/runs.js'
import type { MigrationCheckPorts } from './migration-check.js'

/** These limits keep a backlog from delaying the host that is to work it off. */
const OPEN_RUNS_CHECKED = 1_000
const ENDED_RUNS_CHECKED = 32
const RUNS_PER_PAGE = 32
const ENDED_STATUSES: readonly RunStatus[] = RUN_STATUSES.filter(isFinished)

export type QueueCheckPorts = MigrationCheckPorts & Pick<AppPorts, 'deploy' | 'queueKeysSinceMs'>
type RunTest = (run: RunState) => boolean

/**
 * Returns the new value of `EntityTypeRow.queuesCheckedFor`. A self-managed host cannot know whether its code is new, so it
 * checks at every start. A deployed app is checked once for each generation, which keeps waking it cheap.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if the input of a stored run would get another queue.
 */
export async function expectSameQueues(
  ports: QueueCheckPorts,
  app: string,
  definition: WorkflowDefinition,
  { queuesCheckedFor }: EntityTypeRow,
): Promise<Deploy | undefined> {
  const { deploy, db } = ports
  const isChecked = deploy !== undefined && deploy.generation <= (queuesCheckedFor?.generation ?? 0)
  if (definition.orderedStartOf === undefined || isChecked) return queuesCheckedFor
  if ((await readFormat(db, app)).number < FORMAT_OF_0_9) return queuesCheckedFor
  const counts = checkedRunsOf(ports, queuesCheckedFor)
  const check = (statuses: readonly RunStatus[], limit: number) =>
    checkNewest(ports, app, definition, { statuses, limit, counts })
  await Promise.all([
    check(OPEN_STATUSES, OPEN_RUNS_CHECKED),
    definition.hasQueue && check(ENDED_STATUSES, ENDED_RUNS_CHECKED),
  ])
  if (deploy === undefined) return queuesCheckedFor
  return { generation: deploy.generation, release: Math.max(deploy.release, queuesCheckedFor?.release ?? 0) }
}

/**
 * Selects the runs whose keys the host must keep. A release that is not new, as after a rollback or a refused deploy, has
 * to fit only its own. Nothing tells the code of self-managed hosts apart, so there the operator names a time. Before the
 * upgrade was finalized, keys were allowed to change.
 */
function checkedRunsOf({ deploy, queueKeysSinceMs = 0 }: QueueCheckPorts, checkedFor: Deploy | undefined): RunTest {
  const isKnownRelease = deploy !== undefined && deploy.release <= (checkedFor?.release ?? 0)
  return (run) => {
    if (!keepsRulesOf09(run) || run.startedAt < queueKeysSinceMs) return false
    return !isKnownRelease || run.limits?.find(isOrdered)?.deploy?.release === deploy.release
  }
}

async function checkNewest(
  { db, userCode }: QueueCheckPorts,
  app: string,
  definition: WorkflowDefinition,
  { statuses, limit, counts }: { statuses: readonly RunStatus[]; limit: number; counts: RunTest },
): Promise<void> {
  const { type, shards } = definition
  const listed = await Array.fromAsync(searchRuns(db, { app, type, shards }, statuses, { limit }))
  const keys = listed.map(({ id }): EntityKey => ({ shard: { app, type, number: shardNumber(id, shards) }, id }))
  for (let at = 0; at < keys.length; at += RUNS_PER_PAGE) {
    const page = keys.slice(at, at + RUNS_PER_PAGE)
    // A run that has just been deleted, or cannot be loaded, must not keep hosts from starting.
    const runs = await Promise.all(page.map((key) => readRun(db, key).catch(() => undefined)))
    // Most callbacks choose limits that are not ordered, and such a workflow should not pay for the whole check.
    if (!runs.some((run) => run?.limits?.some(isOrdered))) return
    for (const [index, key] of page.entries()) {
      const run = runs[index]
      if (run === undefined || !counts(run) || !userCode.runEntity(key, () => getsOtherQueue(definition, run))) continue
      const [newest] = await Array.fromAsync(searchRuns(db, { app, type, shards }, RUN_STATUSES, { limit: 1 }))
      const since = new Date(Math.max(newest?.updatedAt ?? 0, run.startedAt) + 1).toISOString()
      const wayOut = `If old and new code have both stored their keys already, set HOLDFAST_QUEUE_KEYS_SINCE=${since}`
      throw new HoldfastError('FAILED_PRECONDITION', `${describeChange(definition, key)}. ${wayOut}`)
    }
  }
}

function getsOtherQueue(definition: WorkflowDefinition, run: RunState): boolean {
  const stored = run.limits?.find(isOrdered)
  if (stored === undefined || !hasParsedInput(definition, run)) return false
  // After a rollback, this code knows nothing of a later version's inputs.
  if (run.version > definition.workflowVersion) return false
  // Code that chooses no ordered limit has given up the order, which is no change of a key.
  const choose = () => limiterIdOf(definition.limitsOfParsed(run.input)?.find(isOrdered) ?? stored, run.fairnessKey)
  try {
    const chosen = choose()
    // A random key, for an input that needs no order, could never be chosen again.
    return chosen !== limiterIdOf(stored, run.fairnessKey) && chosen === choose()
  } catch {
    // The inputs have another form now.
    return false
  }
}

/** A run may hold its input as it was sent. Parsing that again may give another value, as with a random default. */
function hasParsedInput({ runSchemas }: WorkflowDefinition, { input, sentInput }: RunState): boolean {
  if (isLargeValue(input)) return false
  return sentInput === undefined ? runSchemas.input === undefined : !sentInput.isDropped
}

function describeChange({ type, hasQueue }: WorkflowDefinition, run: EntityKey): string {
  if (hasQueue) {
    const problem = `the option queue of ${type} has changed, and gives the input of ${entityName(run)} another key`
    const danger = 'New runs would overtake the open ones, and a repeated start would run twice'
    return `${problem}. ${danger}; keep the keys of stored inputs, or ${RENAME_ADVICE}`
  }
  const problem = `the ordered limit of ${type} has changed, and gives the input of the open run ${entityName(run)} another queue`
  const advice = "keep the limit's name and keys, or hold back the senders until the open runs have ended"
  return `${problem}, so new runs would overtake it; ${advice}`
}
