import { expect, it, onTestFinished } from 'vitest'
import { connect } from '../../src/client/index.js'
import { deployKeys } from '../../src/common/base/app-keys.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { hashChunk } from '../../src/platform/deploy/file-index.js'
import { startRunnerService } from '../../src/platform/runner/node/service.js'
import { startLocalCluster } from '../../src/testing/index.js'
import { ProjectFolder } from '../support/project-folder.js'
import { CliHarness } from './harness.js'

const APP = `import { readFileSync } from 'node:fs'
import { fn } from 'holdfast/app'
export const logo = fn('logo', { shards: 1 }, () => readFileSync('logo.txt', 'utf8'))`

it('a deploy replaces a corrupt file that it would otherwise have reused', async () => {
  const project = new ProjectFolder()
  const cluster = await startLocalCluster({ nodes: 1 })
  const db = await connect({ endpoints: cluster.endpoints, timeout: '1m' })
  const options = { listen: '127.0.0.1', insecure: false, http: new Map(), apps: null, spares: 0, memoryMb: 2_048 }
  const startRunner = () => startRunnerService(db, { ...options, logger: silentLogger })
  let runner = await startRunner()
  onTestFinished(async () => {
    await runner.close(0)
    await db.close()
    await cluster.stop()
    project.remove()
  })
  const cli = (line: string) =>
    new CliHarness(connect).run([...line.split(' '), '-e', cluster.endpoints.join(), '--timeout', '1m'])
  project.write('logo.txt', 'the logo')
  const deploy = `deploy ${project.write('app.ts', APP)} --app shop --min-healthy-time 0`
  await cli(deploy)
  await db.put(deployKeys.chunk('shop', 1, hashChunk(Buffer.from('the logo'))), Buffer.from('damaged'))
  // The first runner has the intact file in its cache.
  await runner.close(0)
  runner = await startRunner()

  expect(await cli(deploy)).toMatchObject({ exit: 0, err: expect.stringContaining('a stored file was corrupt') })
  expect(await cli('invoke logo --app shop')).toMatchObject({ json: ['the logo'] })
})
