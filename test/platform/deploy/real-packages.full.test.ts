// Deploys real packages with `holdfast deploy`, and calls them in a host. It needs the npm registry.
import { once } from 'node:events'
import { renameSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { createApp } from '../../../src/app/index.js'
import { connect, type Holdfast } from '../../../src/client/index.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { startRunnerService } from '../../../src/platform/runner/node/service.js'
import { startLocalCluster } from '../../../src/testing/index.js'
import { CliHarness } from '../../cli/harness.js'
import { Project } from '../../packages/projects.js'
import { REAL_PACKAGES } from './real-packages.js'

/** A monorepo with one workspace, and one app, for each package. */
const project = new Project()
let db: Holdfast
let endpoints: string
let postgresPort: number

/** Answers the first message of a PostgreSQL client with an error, which only a working driver can report. */
const postgres = createServer((socket) => {
  const fields = Buffer.from('SFATAL\0C28000\0Mno login here\0\0')
  const header = Buffer.of('E'.charCodeAt(0), 0, 0, 0, 4 + fields.length)
  socket.on('error', () => {}).once('data', () => socket.end(Buffer.concat([header, fields])))
})

function writeWorkspaces(): void {
  project.write('package.json', JSON.stringify({ private: true, workspaces: ['apps/*'] }))
  for (const [name, { install, imports, body, files = {} }] of Object.entries(REAL_PACKAGES)) {
    const dependencies = Object.fromEntries(install.map((each) => each.split(/(?<=.)@/)))
    project.write(`apps/${name}/package.json`, JSON.stringify({ name: `app-${name}`, type: 'module', dependencies }))
    const definition = `export const run = fn('run', { shards: 1 }, async (_, input) => { ${body} })`
    project.write(`apps/${name}/app.ts`, `import { fn } from 'holdfast/app'\n${imports}\n${definition}`)
    for (const [file, content] of Object.entries(files)) project.write(`apps/${name}/${file}`, content)
  }
}

beforeAll(async () => {
  writeWorkspaces()
  await project.run('npm install --ignore-scripts')
  await once(postgres.listen(0, '127.0.0.1'), 'listening')
  postgresPort = (postgres.address() as AddressInfo).port
  const cluster = await startLocalCluster({ nodes: 1 })
  endpoints = cluster.endpoints.join()
  db = await connect({ endpoints: cluster.endpoints, timeout: '1m' })
  const network = { listen: '127.0.0.1', insecure: false, http: new Map() }
  const runner = await startRunnerService(db, {
    ...network,
    apps: null,
    spares: 1,
    memoryMb: 16_384,
    logger: silentLogger,
  })
  return async () => {
    await runner.close(0)
    await db.close()
    await cluster.stop()
    postgres.close()
    project.remove()
  }
})

it.each(Object.entries(REAL_PACKAGES))('%s works in a deployed app', async (name, { expected }) => {
  const file = join(project.path, 'apps', name, 'app.ts')
  const flags = `--app ${name} --min-healthy-time 0 -e ${endpoints} --timeout 1m`.split(' ')
  const deployed = await new CliHarness(connect).run(['deploy', file, ...flags])
  expect(deployed).toMatchObject({ exit: 0, err: expect.not.stringContaining('warning') })
  // The host must not depend on the project, which happens to be on the same machine.
  renameSync(project.path, `${project.path}-away`)
  onTestFinished(() => renameSync(`${project.path}-away`, project.path))
  const app = await createApp(db, { name, timeout: '1m' })
  onTestFinished(() => app.close())
  expect(await app.invoke('run', postgresPort)).toEqual(expected)
})
