import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { createApp } from '../../../src/app/index.js'
import { type RunningConsole, startConsole } from '../../../src/platform/console/console.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { CliProcess } from '../../cli/cli-process.js'
import { root } from '../../conventions/project.js'

let cluster: LocalCluster
let running: RunningConsole
beforeAll(async () => {
  cluster = await startLocalCluster()
  const { db } = cluster
  running = await startConsole({ db, open: (name) => createApp(db, { name }) }, '127.0.0.1:0')
})
afterAll(async () => {
  running.close()
  await cluster.stop()
})

const pageAt = async (path: string) => (await fetch(new URL(path, running.url))).text()

it('the overview of a new cluster charts only the store, and says how to get an app', async () => {
  const page = await pageAt('/')
  expect(page).toMatch(/npm run demo -- orders.*Throughput/s)
  expect(page).not.toContain('Entity commits')
})

it('that demo prints the address of a run, and brings the charts of apps, while those of the store stay on its own page', async () => {
  const env = { HOLDFAST_ENDPOINTS: cluster.endpoints.join() }
  const demo = new CliProcess([], { env }, join(root, 'dist/docs/snippets/workflows/demo.js'))
  onTestFinished(async () => void (await demo.stop('SIGKILL')))
  const [, path] = await demo.until(/:7700(\S+)\n/)
  expect(await pageAt(path!)).toContain('pack-parcel')
  expect(await pageAt('/')).toContain('Entity commits')
  expect(await pageAt('/')).not.toContain('Throughput')
  expect(await pageAt('/cluster')).toContain('Throughput')
})
