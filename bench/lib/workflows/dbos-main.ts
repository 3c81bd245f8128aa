// The driver of DBOS. Workflows are called directly, which is DBOS's fastest way: no queue is involved.
import { createRequire } from 'node:module'
import { serveDriver } from './driver.js'

/** The part of DBOS's API that is used here. The package is not a dependency, so its types are not available. */
interface Dbos {
  setConfig(config: object): void
  launch(): Promise<void>
  registerWorkflow<F>(workflow: F, config: { name: string }): F
  runStep<T>(step: () => Promise<T>, config: { name: string }): Promise<T>
}

const [packagePath, url, connections] = process.argv.slice(2) as [string, string, string]
const { DBOS } = createRequire(import.meta.url)(packagePath) as { DBOS: Dbos }

const inline = DBOS.registerWorkflow(
  async (steps: number) => {
    let count = 0
    while (count < steps) count = await DBOS.runStep(async () => count + 1, { name: 'increment' })
    return count
  },
  { name: 'inline' },
)
DBOS.setConfig({
  name: 'compared',
  systemDatabaseUrl: url,
  systemDatabasePoolSize: Number(connections),
  logLevel: 'error',
})
await DBOS.launch()
serveDriver({ inline })
