// Installs the repository itself in empty projects, from its git URL and from `npm pack`, and follows the README there.
// It needs the npm registry.
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { packageVersion } from '../../src/common/process/package.js'
import { CliProcess } from '../cli/cli-process.js'
import { readText } from '../conventions/pages.js'
import { root } from '../conventions/project.js'
import { Project } from './projects.js'

const INSTALL_TIMEOUT_MS = 600_000
const README = readText('README.md')
const [STORE_EXAMPLE, APP_EXAMPLE] = [...README.matchAll(/```ts\n(.*?)```/gs)].map(([, code]) => code!)

/** A repository whose only commit has the checkout's files, with their uncommitted changes. */
const repository = new Project()
const REPOSITORY = `file://${repository.path}`
const tarball = join(repository.path, `holdfast-${packageVersion()}.tgz`)

beforeAll(async () => {
  const listed = execFileSync('git', ['ls-files', '-z', '-co', '--exclude-standard'], { cwd: root, encoding: 'utf8' })
  for (const path of listed.split('\0').filter((each) => each !== '' && existsSync(join(root, each))))
    cpSync(join(root, path), join(repository.path, path), { verbatimSymlinks: true })
  await repository.run('git init -q; git add -A; git -c user.name=test -c user.email=test@localhost commit -qm all')

  // What running an example leaves behind must stay out of the tarball.
  repository.write('examples/minimal/.env', 'TOKEN=secret')
  repository.write('examples/minimal/.holdfast/secrets.key', 'secret')
  repository.write('examples/minimal/node_modules/zod/index.js', '')
  repository.write('dist/.tsbuildinfo', '{}')
  repository.link('node_modules', join(root, 'node_modules'))
  expect(await repository.run('npm pack --silent')).toBe(`holdfast-${packageVersion()}.tgz\n`)
}, INSTALL_TIMEOUT_MS)
afterAll(() => repository.remove())

function emptyProject(): Project {
  const project = new Project()
  project.write('package.json', JSON.stringify({ name: 'project', type: 'module' }))
  return project
}

describe.each([
  ['the git URL', /^npm install .*git\+\$REPOSITORY"/m.exec(README)![0]],
  ['the tarball of npm pack', `npm install --ignore-scripts ${tarball}`],
])('a project that has installed %s', (_, install) => {
  let project: Project
  let dev: CliProcess
  let endpoint: string
  const run = (command: string) => project.run(command, { HOLDFAST_ENDPOINTS: endpoint, NO_COLOR: '1' })

  beforeAll(async () => {
    project = emptyProject()
    await project.run(install, { REPOSITORY })
    const program = join(project.path, 'node_modules/.bin/holdfast')
    dev = new CliProcess(
      ['dev', '--port', '0', '--http', 'tickets=0'],
      { cwd: project.path, env: project.env },
      program,
    )
    endpoint = (await dev.until(/-e (127\.0\.0\.1:\d+)/))[1]!
  }, INSTALL_TIMEOUT_MS)

  afterAll(async () => {
    await dev?.stop('SIGINT')
    project.remove()
  })

  it("runs the README's store example, and then its commands, through a split and a killed node", async () => {
    project.write('store.ts', STORE_EXAMPLE!)
    await run('node store.ts')
    const [status, ...steps] = [...README.matchAll(/^\$ (.*)\n((?:[^$`\n].*\n|\n)*)/gm)]
    const report = await run(status![1]!)
    expect(report).toContain(/: .*/.exec(status![2]!)![0])
    const pid = /^2 +\S+ +\S+ +(\d+)/m.exec(report)![1]!
    expect(steps).toHaveLength(4)
    for (const [, command, output] of steps)
      expect(await run(command!.replace(/(?<=^kill -9 )\d+/, pid)), command).toBe(output)
  })

  it("deploys the README's app, which takes a booking", async () => {
    project.write('app/app.ts', APP_EXAMPLE!)
    await run('holdfast deploy app/app.ts --app tickets --min-healthy-time 0')
    await run('holdfast entity call show/hamlet offer 100 --timeout 1m')
    const [, url] = await dev.until(/tickets serves HTTP at (http:\/\/[\d.:]+)/)
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '[]' }
    expect(await (await fetch(`${url}/show/hamlet/book`, request)).json()).toContain('booking-1')
    expect(await (await fetch(`${url}/show/hamlet/seats`)).json()).toBe(99)
  })

  it('runs testEntity, simulate and startLocalCluster from holdfast-server/testing', async () => {
    project.copy('dist/test/packages/programs')
    expect(JSON.parse(await run('node test-tools.js'))).toEqual(['in memory', 'Hello, simulation', 'Hello, cluster'])
  })

  it('has the types of the SDK and the server', async () => {
    project.write('typed/store.ts', STORE_EXAMPLE!)
    project.write('typed/app.ts', APP_EXAMPLE!)
    project.write('typed/server.ts', "export { startNode } from 'holdfast-server'")
    project.write('typed/wrong.ts', "import { simulate } from 'holdfast-server/testing'\nsimulate satisfies string")
    const compilerOptions = { module: 'nodenext', target: 'esnext', strict: true, noEmit: true, types: ['node'] }
    project.write('typed/tsconfig.json', JSON.stringify({ compilerOptions }))
    const errors = await run(`node ${root}/node_modules/typescript-native/bin/tsc -p typed || true`)
    expect(errors).toMatch(/^typed\/wrong\.ts\(2,.*does not satisfy.*\n$/)
  })

  it('creates a project that installs by itself, and whose tests pass', async () => {
    const elsewhere = new Project()
    onTestFinished(() => elsewhere.remove())
    await run(`holdfast new ${elsewhere.path}/my-app`)
    expect(await elsewhere.run('cd my-app; npm install; NO_COLOR=1 npm test')).toMatch(/Tests +2 passed/)
  })
})

it('packs no secrets, data, packages or tests of the checkout', async () => {
  const files = (await repository.run(`tar -tzf ${tarball}`)).split('\n')
  expect(files).toContain('package/examples/minimal/app.ts')
  expect(files.filter((file) => /\/\.|\/node_modules\/|^package\/(dist\/)?test\//.test(file))).toEqual([])
})

it('makes the next build of the checkout a full one, since packing has overwritten its outputs', () => {
  expect(existsSync(join(repository.path, 'dist/.tsbuildinfo'))).toBe(false)
})

it('refuses a global install from the git URL, and leaves nothing behind', async () => {
  const prefix = new Project()
  onTestFinished(() => prefix.remove())
  prefix.write('lib/node_modules/.keep', '')
  const installing = prefix.run(`npm install --global --prefix . --allow-git=root git+${REPOSITORY}`)
  await expect(installing).rejects.toThrow(/npm install --global "\.\/\$\(npm pack .*git\+file:/)
  expect(readdirSync(join(prefix.path, 'lib/node_modules'))).toEqual(['.keep'])
})

it('names ignore-scripts as the cause if a package has no build', async () => {
  const unbuilt = new Project()
  onTestFinished(() => unbuilt.remove())
  await unbuilt.run(`tar -xzf ${tarball} package/package.json package/cli`)
  await expect(unbuilt.run('node package/cli/holdfast.mjs dev')).rejects.toThrow('--ignore-scripts=false')
})
