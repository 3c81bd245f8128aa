import { type App, createApp } from '../../src/app/index.js'
import { readEntityTypes } from '../../src/app/runtime/storage/inspect/lists.js'
import type { Manifest } from '../../src/platform/deploy/manifest.js'
import type { DeployContext } from '../../src/platform/deploy/types.js'

/** How many stuck runs of each workflow function are examined, newest first. */
const RUNS_MAX = 100

/**
 * Retries the runs that are stuck on the code of their workflow function, and returns their names. In development a run
 * is stuck after its first fault, so it would otherwise show the old error even though the fix has been saved.
 *
 * Failed steps are left alone, because another attempt could repeat their effects.
 */
export async function retryStuckFunctions({ db, app: name }: DeployContext, { tasks }: Manifest): Promise<string[]> {
  const registered = await readEntityTypes(db, [name])
  // The task of a workflow function has the id `name()@version`.
  const functions = registered.filter(({ type }) => tasks.some(({ id }) => id.startsWith(`${type}()@`)))
  if (functions.length === 0) return []
  const app = await createApp(db, { name })
  try {
    const retried: string[] = []
    for (const { type } of functions) retried.push(...(await retryRunsOf(app, type)))
    return retried
  } finally {
    await app.close()
  }
}

async function retryRunsOf(app: App, workflow: string): Promise<string[]> {
  const retried: string[] = []
  for await (const { id } of app.listRuns({ workflow, status: 'stuck', limit: RUNS_MAX })) {
    const run = app.getRun(workflow, id)
    const { nodes } = await run.graph()
    const own = nodes.find(({ type, status }) => type === 'function' && status === 'stuck')
    if (own === undefined) continue
    await run.retry(own.name)
    retried.push(`${workflow}/${id}`)
  }
  return retried
}
