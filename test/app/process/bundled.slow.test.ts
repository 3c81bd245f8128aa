// Runs the SDK from an application's bundle, in a folder without node_modules.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { build } from 'rolldown'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createApp, fn, type RunningApp } from '../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { root } from '../../conventions/project.js'
import { ProjectFolder } from '../../support/project-folder.js'

const PROGRAM = `
import { createApp, fn } from '${root}/dist/src/app/index.js'
import { connect } from '${root}/dist/src/client/index.js'

const parts = {
  call: async (db) => (await createApp(db, { name: 'site' })).invoke('double', 21),
  host: (db) => createApp(db, { name: 'other', workflows: [fn('one', () => 1)] }),
}
connect({ timeout: '1m' })
  .then(parts[process.argv[2]])
  .catch((error) => error.code + ': ' + error.message)
  .then((result) => process.stdout.write(String(result), () => process.exit()))
`

const project = new ProjectFolder()
let cluster: LocalCluster
let host: RunningApp

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  const double = fn('double', { shards: 1 }, (_, n: number) => 2 * n)
  host = await createApp(cluster.db, { name: 'site', workflows: [double], watchdogTimeout: 0 })
})

afterAll(async () => {
  await host.close()
  await cluster.stop()
  project.remove()
})

describe.each([
  ['CommonJS', 'cjs', 'bundle.cjs'],
  ['ES module', 'esm', 'bundle.mjs'],
] as const)('a minified %s bundle', (_, format, name) => {
  const file = join(project.path, name)
  const run = async (part: string) => {
    const env = { HOLDFAST_ENDPOINTS: cluster.endpoints.join() }
    const { stdout } = await promisify(execFile)(process.execPath, [file, part], { env, timeout: 90_000 })
    return stdout
  }

  beforeAll(async () => {
    await build({
      input: project.write('program.mjs', PROGRAM),
      platform: 'node',
      logLevel: 'silent',
      // Like esbuild, leave import.meta empty where the format has none.
      transform: { define: format === 'cjs' ? { 'import.meta.url': 'undefined' } : {} },
      output: { file, format, minify: true, codeSplitting: false },
    })
  })

  it('calls an app', async () => {
    expect(await run('call')).toBe('42')
  })

  it('says what a host needs', async () => {
    expect(await run('host')).toMatch(/^FAILED_PRECONDITION: .*--external:holdfast/)
  })
})
