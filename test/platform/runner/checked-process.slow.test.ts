import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { createApp, workflow } from '../../../src/app/index.js'
import { realClock } from '../../../src/client/real-ports.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import type { LogLine } from '../../../src/platform/deploy/logs.js'
import { NodeProcesses } from '../../../src/platform/runner/node/processes.js'
import type { ReleaseSource } from '../../../src/platform/runner/ports.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { haveEnded } from '../../support/process-table.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { releaseSourceOf } from '../../support/release-source.js'

const project = new ProjectFolder()
let cluster: LocalCluster
let apps = 0

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  const waiting = workflow('waiting', { shards: 1 }, (ctx) => ctx.waitForSignal('go'))
  const app = await createApp(cluster.db, { name: 'busy', modules: [waiting], timeout: '1m' })
  await app.start(waiting)
  await app.close()
  return () => cluster.stop()
})
afterAll(() => project.remove())

/** Has a runner check a release. Its `fetch` route describes the process that hosts it. */
async function check({ isDevelopment = true, config = '', code = '', app = `app-${apps++}` } = {}) {
  const lines: LogLine[] = []
  const logs = { append: async (_: string, batch: readonly LogLine[]) => void lines.push(...batch) }
  const options = { listen: '127.0.0.1', insecure: false, spares: 0, memoryMb: 1_024, isDevelopment }
  const processes = new NodeProcesses({ ...options, db: cluster.db, clock: realClock, logger: silentLogger, logs })
  onTestFinished(() => processes.close())
  const file = project.write(
    'app.ts',
    `import { defineApp, task, workflow } from 'holdfast/app'
    export const waiting = workflow('waiting', { shards: 1 }, (ctx) => ctx.waitForSignal('go'))
    task('pid-' + process.pid, () => {})
    process.env.NODE_ENV = 'changed'
    ${code}
    const fetch = () => {
      console.log('served')
      return Response.json({ pid: process.pid, mode: process.env['NODE_ENV'] })
    }
    export default defineApp({ fetch, ${config} })`,
  )
  const source = { ...(await releaseSourceOf(file)), app }
  const row = await processes.inspect(source, () => true, { mayMigrate: false, replays: 'all' })
  // The manifest warns of the task that is not exported.
  const checkPid = Number(/pid-(\d+)/.exec(JSON.stringify(row))![1])

  async function askHost(change: Partial<ReleaseSource> = {}) {
    const launch = { ...source, ...change, id: 1, generation: 1, memoryMb: 512, tasks: null, graceMs: 0 }
    const address = await new Promise((onReady, onExit) => processes.start(launch, { onReady, onExit, onLoad() {} }))
    const response = await fetch(`http://${address}`)
    return (await response.json()) as { pid: number; mode: string }
  }
  return { checkPid, askHost, lines }
}

it('in development, the process that has checked a release becomes its host, as its top-level code has left it', async () => {
  const { checkPid, askHost, lines } = await check()
  expect(await askHost()).toEqual({ pid: checkPid, mode: 'changed' })
  await expect.poll(() => lines.filter(({ text }) => text === 'served').map(({ host }) => host)).toEqual(['host-1'])
})

it.each([
  ['in production', { isDevelopment: false }],
  ['if the release has a migration', { config: 'migrate: async () => {}' }],
  ['if the app has redirected later connections', { code: "process.env.HOLDFAST_ENDPOINTS += ',127.0.0.1:1'" }],
  ['if it has replayed a run', { app: 'busy' }],
])('the process ends with its check %s', async (_, options) => {
  const { checkPid } = await check(options)
  expect(haveEnded([checkPid])).toBe(true)
})

it('a host with other variables gets a new process, and the one that nobody needs ends', async () => {
  const { checkPid, askHost } = await check()
  const { pid } = await askHost({ env: { COLOR: { value: 'red' } } })
  expect(pid).not.toBe(checkPid)
  await expect.poll(() => haveEnded([checkPid])).toBe(true)
})
