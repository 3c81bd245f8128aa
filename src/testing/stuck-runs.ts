import { readEntityTypes } from '../app/runtime/storage/inspect/lists.js'
import { readStuckReason, searchRuns } from '../app/runtime/storage/inspect/runs.js'
import type { Holdfast } from '../client/types.js'

const RUNS_MAX = 10

/** Returns a line for each stuck run of these apps, with its error. It reads the store, so it needs no host. */
export async function describeStuckRuns(db: Holdfast, apps: readonly string[]): Promise<string[]> {
  const lines: string[] = []
  const workflows = (await readEntityTypes(db, apps)).filter(({ category }) => category === 'workflow')
  for (const workflow of workflows) {
    for await (const run of searchRuns(db, workflow, ['stuck'], {})) {
      if (lines.length === RUNS_MAX) return [...lines, 'and more']
      const reason = await readStuckReason(db, workflow, run)
      lines.push(`${workflow.type}/${run.id} of the app ${workflow.app}: ${reason}`)
    }
  }
  return lines
}
