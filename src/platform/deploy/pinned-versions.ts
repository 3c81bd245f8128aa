/**
 * A run starts its children with the workflow versions that it started with (decision 0186). An earlier release can be
 * started for a task or a function, but not for a graph, and only once a child has been refused. So a release must itself
 * export the versions that open runs still need.
 */
import { RejectedError } from '../../app/model/entity/calls/outcome.js'
import { shardNumber } from '../../app/model/entity/rows.js'
import type { StepSpec } from '../../app/model/workflow/graphs/graph.js'
import { workflowKey } from '../../app/model/workflow/graphs/versions.js'
import { RunFormatError } from '../../app/model/workflow/rows/run-format.js'
import { allSteps, type RunState } from '../../app/model/workflow/state/run.js'
import { isSettled } from '../../app/model/workflow/state/status.js'
import type { StepState } from '../../app/model/workflow/state/step.js'
import { readEntityTypes, type StoredEntityType } from '../../app/runtime/storage/inspect/lists.js'
import { readRun, searchRuns } from '../../app/runtime/storage/inspect/runs.js'
import type { Manifest } from './manifest.js'
import type { ActivateOptions, AppStore } from './types.js'

const RUNS_CHECKED_MAX = 5_000
const CONCURRENT_READS = 64

export interface OpenRun {
  readonly workflow: StoredEntityType
  readonly id: string
}

/** Returns why replacing `active` with `next` would strand open runs, or null if it would not. */
export async function strandedRunsProblem(
  store: AppStore,
  { active, next }: { active: Manifest | undefined; next: Manifest },
  { drop = [] }: ActivateOptions,
): Promise<string | null> {
  if (drop === 'any') return null
  const isGone = (id: string) =>
    !next.workflows.includes(id) && !drop.includes(id) && !drop.includes(workflowNameOf(id))
  const gone = (active?.workflows ?? []).filter(isGone)
  if (gone.length === 0) return null
  const describe = (ids: readonly string[], who: string) =>
    `it does not export ${ids.join(', ')}, which ${who} may still start as a child or below one; export both versions, or pass --drop ${ids.join()} and retry or cancel the runs that get stuck`
  const runs = await listOpenRuns(store)
  if (runs.length > RUNS_CHECKED_MAX) return describe(gone, `one of over ${RUNS_CHECKED_MAX} open runs`)
  while (runs.length > 0) {
    const batch = runs.splice(0, CONCURRENT_READS)
    const states = await Promise.all(batch.map((run) => readRunIfPresent(store, run)))
    for (const [at, { workflow, id }] of batch.entries()) {
      const state = states[at]
      const own = `${workflow.type}@${state?.version}`
      if (state && gone.includes(own) && awaitsParsedSignal(state))
        return `it does not export ${own}, whose schemas the signals of the open run ${workflow.type}/${id} need; export both versions, or pass --drop ${own} and cancel such runs`
      const needed = gone.filter((each) => state && mayStart(state, each, { workflow: workflow.type, next }))
      if (needed.length > 0) return describe(needed, `the open run ${workflow.type}/${id}`)
    }
  }
  return null
}

function mayStart(run: RunState, childId: string, { workflow, next }: { workflow: string; next: Manifest }): boolean {
  // A workflow function that stays on an earlier release can ask for any of that release's workflows.
  const keepsOldCode = run.function !== undefined && !next.workflows.includes(`${workflow}@${run.version}`)
  if (keepsOldCode && workflowNameOf(childId) !== workflow) return true
  const future = allSteps(run)
    .filter(mayStartChildren)
    .map(({ spec }) => spec)
  if (future.some(({ target, version }) => `${target}@${version}` === childId)) return true
  // The graph of a child is not known before it starts, and may name any workflow whose version this run has pinned.
  const name = workflowNameOf(childId)
  const isPinned = name !== workflow && `${name}@${run.versions?.[workflowKey(name)]}` === childId
  const isFunction = ({ target, version }: StepSpec) => next.tasks.some(({ id }) => id === `${target}()@${version}`)
  return isPinned && !future.every(isFunction)
}

/** A function's signals can be parsed by its earlier release, but those of a graph cannot. */
function awaitsParsedSignal(run: RunState): boolean {
  if (run.function !== undefined) return false
  return allSteps(run).some((node) => node.spec.type === 'signal' && !node.spec.hasNoSchema && !isSettled(node))
}

function mayStartChildren(node: StepState): boolean {
  return node.kind === 'children' && !isSettled(node) && node.children.next < node.children.total
}

/** Stops as soon as it has found more runs than are checked. */
async function listOpenRuns({ db, app }: AppStore): Promise<OpenRun[]> {
  const runs: OpenRun[] = []
  for (const workflow of await readEntityTypes(db, [app])) {
    if (workflow.category !== 'workflow') continue
    const limit = RUNS_CHECKED_MAX + 1 - runs.length
    for await (const { id } of searchRuns(db, workflow, ['running', 'stuck'], { limit })) runs.push({ workflow, id })
  }
  return runs
}

export async function readRunIfPresent({ db, app }: AppStore, { workflow, id }: OpenRun): Promise<RunState | null> {
  try {
    return await readRun(db, { shard: { app, type: workflow.type, number: shardNumber(id, workflow.shards) }, id })
  } catch (error) {
    if (error instanceof RejectedError || error instanceof RunFormatError) return null
    throw error
  }
}

function workflowNameOf(id: string): string {
  return id.slice(0, id.lastIndexOf('@'))
}
