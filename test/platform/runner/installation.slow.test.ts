// Installing another version of Holdfast must change nothing for a running process. Each test has its own copy of the build.
import { execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { connect } from '../../../src/client/index.js'
import { LIBRARY_VERSION } from '../../../src/common/base/library.js'
import { packageRoot } from '../../../src/common/process/package.js'
import { startLocalCluster } from '../../../src/testing/index.js'
import { CliProcess } from '../../cli/cli-process.js'
import { CliHarness } from '../../cli/harness.js'
import { ProjectFolder } from '../../support/project-folder.js'

const NEXT_VERSION = '99.0.0'
const APP = `import { defineApp, fn } from 'holdfast/app'
export const greet = fn('greet', { shards: 1 }, () => process.env.GREETING ?? 'hello')
export default defineApp({ minHosts: 1 })`

let endpoints: string

beforeAll(async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  endpoints = cluster.endpoints.join()
  return () => cluster.stop()
})

const cli = (line: string) => new CliHarness(connect).run([...line.split(' '), '-e', endpoints, '--timeout', '1m'])

/** Returns a folder in which `old` is a copy of this build, and `current` a link to that. */
function install(): ProjectFolder {
  const machine = new ProjectFolder()
  onTestFinished(() => machine.remove())
  const filter = (path: string) => !/\.(map|ts)$/.test(path)
  for (const name of ['package.json', 'proto', 'dist/src', 'dist/holdfast'])
    cpSync(join(packageRoot(), name), join(machine.path, 'old', name), { recursive: true, filter })
  machine.link('old/node_modules', join(packageRoot(), 'node_modules'))
  machine.link('current', 'old')
  return machine
}

function setVersion(folder: string, { from, to }: { from: string; to: string }): void {
  for (const file of ['package.json', 'dist/src/common/base/library.js'].map((name) => join(folder, name)))
    writeFileSync(file, readFileSync(file, 'utf8').replace(from, to))
}

/** Starts a runner through the link, and deploys an app to it. */
async function serve(machine: ProjectFolder, app: string): Promise<void> {
  const flags = ['runner', '--apps', app, '--memory', '2GiB', '-e', endpoints, '--timeout', '1m']
  const runner = new CliProcess(flags, {}, join(machine.path, 'current/dist/holdfast/main.js'))
  onTestFinished(async () => void (await runner.stop('SIGKILL')))
  await runner.until(/"ready"/)
  const file = machine.write(`${app}/app.ts`, APP)
  expect(await cli(`deploy ${file} --app ${app} --min-healthy-time 0`)).toMatchObject({ exit: 0 })
}

async function versionsOfHosts(app: string): Promise<string[]> {
  const hosts: { libraryVersion: string }[] = JSON.parse((await cli(`host list --app ${app} --json`)).out)
  return [...new Set(hosts.map(({ libraryVersion }) => libraryVersion))]
}

it('a runner starts hosts of its own version after its link has been pointed at another', async () => {
  const machine = install()
  await serve(machine, 'linked')
  cpSync(join(machine.path, 'old'), join(machine.path, 'next'), { recursive: true, verbatimSymlinks: true })
  setVersion(join(machine.path, 'next'), { from: LIBRARY_VERSION, to: NEXT_VERSION })
  rmSync(join(machine.path, 'current'))
  machine.link('current', 'next')

  // The first change takes the spare process, and the second a new one.
  for (const greeting of ['hi', 'hey'])
    expect(await cli(`env set linked GREETING=${greeting}`)).toMatchObject({ exit: 0 })
  expect([await versionsOfHosts('linked'), (await cli('invoke greet --app linked')).json]).toEqual([
    [LIBRARY_VERSION],
    ['hey'],
  ])
})

it('a runner runs no release on a version that was installed over its own, and recovers when that is undone', async () => {
  const machine = install()
  await serve(machine, 'overwritten')
  setVersion(join(machine.path, 'old'), { from: LIBRARY_VERSION, to: NEXT_VERSION })

  const refused = await cli(`deploy ${join(machine.path, 'overwritten/app.ts')} --app overwritten`)
  expect(refused.err).toMatch(`Holdfast ${LIBRARY_VERSION} is running, but ${machine.path}/old now has ${NEXT_VERSION}`)
  await expect
    .poll(async () => (await cli('app status overwritten')).out)
    .toMatch(/Warning: .* were replaced .* restart it/)
  const changed = cli('env set overwritten GREETING=hi')
  await expect.poll(async () => (await cli('app status overwritten')).out).toMatch(/State: +no runner/)
  expect((await cli('invoke greet --app overwritten')).json).toEqual(['hello'])

  setVersion(join(machine.path, 'old'), { from: NEXT_VERSION, to: LIBRARY_VERSION })
  expect(await changed).toMatchObject({ exit: 0 })
  expect(await versionsOfHosts('overwritten')).toEqual([LIBRARY_VERSION])
})

it.each(['inspect', 'host'])('a child refuses to %s for a runner of another version', async (kind) => {
  const child = fork(join(packageRoot(), 'dist/src/platform/runner/node/child/main.js'), { execArgv: [] })
  onTestFinished(() => void child.kill('SIGKILL'))
  child.send({ kind, runnerVersion: '0.1.0' })
  const [message] = await once(child, 'message')
  expect(message).toEqual({ kind: 'denied', error: expect.stringMatching(/0\.1\.0 is running.*restart the runner/) })
})

it('a self-managed host starts no thread or process from a version that was installed over its own', async () => {
  const machine = install()
  const host = machine.write(
    'old/host.mjs',
    `import { readFileSync, writeFileSync } from 'node:fs'
    import { connect } from 'holdfast'
    import { createApp, fn } from 'holdfast/app'
    writeFileSync('package.json', readFileSync('package.json', 'utf8').replace('${LIBRARY_VERSION}', '${NEXT_VERSION}'))
    await createApp(await connect(), { name: 'own', workflows: [fn('greet', () => 'hello')] })`,
  )
  const options = { cwd: join(machine.path, 'old'), env: { HOLDFAST_ENDPOINTS: endpoints } }
  await expect(promisify(execFile)(process.execPath, [host], options)).rejects.toThrow(`now has ${NEXT_VERSION}`)
})

it('the status of a self-managed app has its format, and the version of each host', async () => {
  const [{ createApp, fn }, db] = await Promise.all([import('../../../src/app/index.js'), connect({ endpoints })])
  const app = await createApp(db, { name: 'site', workflows: [fn('greet', { shards: 1 }, () => 'hello')] })
  onTestFinished(() => app.close().then(() => db.close()))
  expect((await cli('app status site')).out).toMatch(
    new RegExp(`Format: +\\d+\\nState: +active.* ${LIBRARY_VERSION} +up`, 's'),
  )
  expect((await cli('app finalize-upgrade site')).out).toMatch(/nothing to finalize: site has format \d+/)
  for (const command of ['status', 'finalize-upgrade']) expect((await cli(`app ${command} sight`)).err).toMatch('sight')
})
