/** Finds the open runs that wait after a rollback, because only a release that was rolled back has their code. */
import { functionVersionOf, taskLabel } from '../../app/model/workflow/api/task-label.js'
import { listingOf } from '../../app/model/workflow/views/listing.js'
import { readEntityTypes, type StoredEntityType } from '../../app/runtime/storage/inspect/lists.js'
import { countRuns, searchRuns } from '../../app/runtime/storage/inspect/runs.js'
import { readRunIfPresent } from './pinned-versions.js'
import { readManifests, taskProviders } from './release-history.js'
import { readSpec } from './spec.js'
import type { AppStore } from './types.js'

const RUNS_NAMED = 10
const CONCURRENT_READS = 64
/** No index lists runs by their tasks, so runs are read until enough are found. A page that refreshes reads fewer. */
const READS_MAX = { rollback: 5_000, status: 2 * CONCURRENT_READS }

/** The open runs of one workflow that need one task, which only the rolled-back `release` has. */
export interface WaitingRuns {
  readonly workflow: StoredEntityType
  readonly task: string
  readonly release: number
  readonly count: number
  /** Some of them, stuck ones first. */
  readonly ids: readonly string[]
}

/** `workflows` are the ones to look at. */
export async function readWaitingRuns(
  store: AppStore,
  workflows: readonly StoredEntityType[],
  readsMax = READS_MAX.status,
): Promise<WaitingRuns[]> {
  const { history, rolledBack } = await readSpec(store)
  if (rolledBack.length === 0) return []
  const providers = [...taskProviders(await readManifests(store, history), rolledBack)]
  const lost = providers.filter(([release]) => rolledBack.includes(release))
  const releaseByTask = new Map(lost.flatMap(([release, tasks]) => tasks.map((task) => [task, release])))
  if (releaseByTask.size === 0) return []
  const found: WaitingRuns[] = []
  for (const workflow of workflows) {
    const { requiredTasks } = await countRuns(store.db, workflow)
    for (const [task, count] of Object.entries(requiredTasks)) {
      const release = releaseByTask.get(task)
      if (release === undefined) continue
      const ids = await findRuns(store, { workflow, task }, { wanted: Math.min(count, RUNS_NAMED), readsMax })
      found.push({ workflow, task, release, count, ids })
    }
  }
  return found
}

/** Returns what a rollback has to say about the runs that it makes wait. */
export async function waitingRunsWarnings(store: AppStore): Promise<string[]> {
  const workflows = (await readEntityTypes(store.db, [store.app])).filter(({ category }) => category === 'workflow')
  return (await readWaitingRuns(store, workflows, READS_MAX.rollback)).map(describeWaitingRuns)
}

export function describeWaitingRuns({ workflow, task, release, count, ids }: WaitingRuns): string {
  const { app, type } = workflow
  const names = ids.map((id) => `${type}/${id}`)
  if (ids.length > 0 && count > ids.length) names.push(`and ${count - ids.length} more`)
  const runs = count === 1 ? `1 open run of ${type} needs` : `${count} open runs of ${type} need`
  const problem = `${runs} ${taskLabel(task)}, which only the rolled-back release ${release} has`
  const advice = `To continue them, deploy a fix with the same version number, or activate that release again with \`holdfast rollback ${app} ${release}\``
  const sentences = [`${problem}${names.length === 0 ? '' : `: ${names.join(', ')}`}`, advice]
  if (functionVersionOf(type, task) !== null)
    sentences.push('Until then they accept no signal or update, although their timeouts go on')
  return sentences.join('. ')
}

async function findRuns(
  store: AppStore,
  { workflow, task }: Pick<WaitingRuns, 'workflow' | 'task'>,
  { wanted, readsMax }: { wanted: number; readsMax: number },
): Promise<string[]> {
  const candidates: string[] = []
  for (const status of ['stuck', 'running'] as const) {
    const limit = readsMax - candidates.length
    if (limit > 0) for await (const { id } of searchRuns(store.db, workflow, [status], { limit })) candidates.push(id)
  }
  const found = new Set<string>()
  while (candidates.length > 0 && found.size < wanted) {
    const ids = candidates.splice(0, CONCURRENT_READS)
    const runs = await Promise.all(ids.map((id) => readRunIfPresent(store, { workflow, id })))
    for (const [at, run] of runs.entries())
      if (run !== null && [...listingOf({ run }, run.startedAt).tags()].includes(task)) found.add(ids[at]!)
  }
  return [...found].slice(0, wanted)
}
