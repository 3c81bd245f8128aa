import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { bundleApp } from '../../../src/platform/deploy/bundle.js'
import { decodeIndex } from '../../../src/platform/deploy/file-index.js'
import { FileCache } from '../../../src/platform/deploy/packaging/file-cache.js'
import { ProjectFolder } from '../../support/project-folder.js'

type Files = Record<string, string>

const PROJECT: Files = {
  'package.json': '{"dependencies":{"used":"1","other":"1"}}',
  'app.ts': "import 'used'",
  'node_modules/used/index.js': '',
  'node_modules/other/index.js': '',
}

function projectWith(files: Files): ProjectFolder {
  const project = new ProjectFolder()
  onTestFinished(() => project.remove())
  for (const [name, content] of Object.entries(files)) project.write(name, content)
  return project
}

async function isDeployed(files: Files, wanted = 'node_modules/other/index.js'): Promise<boolean> {
  const { path } = projectWith({ ...PROJECT, ...files })
  const { code } = await bundleApp(join(path, 'app.ts'), { cwd: path })
  return decodeIndex(code).files.some((file) => file.path === wanted)
}

describe('a dependency of the project', () => {
  it.each<[string, Files]>([
    ['nothing uses it', {}],
    ['only the frontend imports it', { 'app/page.tsx': "import 'other'", 'next.config.js': "require('other')" }],
    ["a string happens to name the frontend's folder", { 'app.ts': "f('app')", 'app/route.ts': "import 'other'" }],
    ['only a helper of tests imports it', { 'app.ts': "f(__dirname, mode === 'test')", 'test/a.ts': "import 'other'" }],
    ['.holdfastignore merely deploys its importer', { 'web/a.ts': "import 'other'", '.holdfastignore': '!web/**' }],
    ['the app imports only its types', { 'app.ts': "import type { A } from 'other'" }],
    ['the app reads package.json', { 'app.ts': "export { default } from './package.json'" }],
    ['a computed import stays in a folder', { 'app.ts': "import('./locales/' + name)", 'locales/de.js': '' }],
    ['a comment in a package imports it', { 'node_modules/used/index.js': "/**\n * import a from 'other'\n */" }],
    ['.holdfastignore lists it', { 'app.ts': "f('other')", '.holdfastignore': 'node_modules/other' }],
  ])('is left out if %s', async (_, files) => {
    expect(await isDeployed(files)).toBe(false)
  })

  it.each<[string, Files]>([
    ['a string names it', { 'app.ts': "f({ target: 'other/transport' })" }],
    ['imported settings name it', { 'app.ts': "export { a } from './a.json'", 'a.json': '{"a":"other"}' }],
    ['named settings name it', { 'app.ts': "f('log.yaml')", 'log.yaml': 'target: other' }],
    ['a view has its name as the extension', { 'views/page.other': '' }],
    ['the app imports a computed name', { 'app.ts': 'import(process.env.PLUGIN)' }],
    ['the app requires a computed name', { 'app.ts': 'createRequire(import.meta.url)(name)' }],
    ['a worker imports it', { 'app.ts': "f('./worker.js')", 'worker.ts': "import 'other'" }],
    [
      'a script in a named folder needs it',
      { 'app.ts': "f('migrations')", 'migrations/1.js': "require('../seed')", 'seed.js': "require('other')" },
    ],
    ['it is the peer of a package', { 'node_modules/used/package.json': '{"peerDependencies":{"other":"1"}}' }],
    ['a package requires it undeclared', { 'node_modules/used/index.js': "try { require('other') } catch {}" }],
    ['.holdfastignore asks for it', { '.holdfastignore': '!node_modules/other' }],
    ['.holdfastignore has only general rules', { 'app.ts': "f('other')", '.holdfastignore': 'node_modules\nother' }],
  ])('is deployed if %s', async (_, files) => {
    expect(await isDeployed(files)).toBe(true)
  })
})

describe('a frontend framework', () => {
  const next = 'node_modules/next/index.js'
  const site = {
    'package.json': '{"dependencies":{"used":"1","next":"1","next-auth":"1"}}',
    'node_modules/next-auth/package.json': '{"peerDependencies":{"next":"1"}}',
    'node_modules/next-auth/index.js': '',
    'app/page.tsx': "import 'next'",
    [next]: '',
  }

  it.each<[string, Files]>([
    ['a string has its name', { 'app.ts': "emit('next')" }],
    [
      'that is a development dependency',
      { 'app.ts': "emit('next')", 'package.json': '{"devDependencies":{"next":"1"}}' },
    ],
    ['a translation has its name', { 'app.ts': "f('en.json')", 'en.json': '{"next":"Next"}' }],
    ['the app imports a computed name', { 'app.ts': 'import(process.env.PLUGIN)' }],
    ["a string names the pages' folder", { 'app.ts': "f(import.meta.url, 'app')" }],
    [
      'a package has an optional adapter for it',
      {
        'node_modules/used/package.json': '{"peerDependenciesMeta":{"next":{"optional":true}}}',
        'node_modules/used/adapter.js': "require('next')",
      },
    ],
  ])('is left out if %s', async (_, files) => {
    expect(await isDeployed({ ...site, ...files }, next)).toBe(false)
  })

  it.each<[string, Files]>([
    ['the app imports it', { 'app.ts': "import 'next'" }],
    ['the app resolves it', { 'app.ts': "require.resolve('next')" }],
    ['the app imports its add-on', { 'app.ts': "import 'next-auth'" }],
    ['.holdfastignore asks for it', { '.holdfastignore': '!node_modules/next' }],
  ])('is deployed if %s', async (_, files) => {
    expect(await isDeployed({ ...site, ...files }, next)).toBe(true)
  })
})

it.each([
  ['by its name', "f(__dirname, 'jobs', '.js'); read('jobs/a.ts')"],
  ['by its extension', "list(__dirname, 'jobs').filter((name) => /\\.ts$/.test(name))"],
])('a source in a listed folder stays if the app looks for it %s', async (_, code) => {
  expect(await isDeployed({ 'app.ts': code, 'jobs/a.ts': '' }, 'jobs/a.ts')).toBe(true)
})

it.each<[string, string, Files, boolean]>([
  ['a module that nothing names', 'web/a.js', { 'web/a.ts': '' }, true],
  ['one whose stub is ignored', 'web/a.js', { 'web/a.ts': '', '.holdfastignore': '/web/**/*.js' }, false],
  ["a tool's configuration", 'vite.config.js', { 'vite.config.ts': '' }, false],
  ["the app's configuration", 'config/db.config.js', { 'config/db.config.ts': '' }, true],
])('%s has the stub %s only if a loader could miss it', async (_, stub, files, expected) => {
  expect(await isDeployed(files, stub)).toBe(expected)
})

it.each(['jobs/keys.ts', 'jobs/keys.js'])(
  'a rule that compiles a folder does not deploy the ignored %s',
  async (path) => {
    const files = { 'jobs/keys.ts': '', '.gitignore': 'keys.ts', '.holdfastignore': '!/jobs/*.ts' }
    expect(await isDeployed(files, path)).toBe(false)
  },
)

it.each<[string, Files, boolean]>([
  ['does not exist', {}, true],
  ['Git ignores', { 'dist/migrations/1.js': '', '.gitignore': 'dist' }, true],
  ['is deployed', { 'dist/migrations/1.js': '' }, false],
])('a pattern into a build that %s gets a warning if it can match nothing', async (_, files, warns) => {
  const { path } = projectWith({ ...PROJECT, 'app.ts': "migrate('dist/migrations/*{.ts,.js}')", ...files })
  const { warnings } = await bundleApp(join(path, 'app.ts'), { cwd: path })
  expect(warnings).toEqual(warns ? [expect.stringContaining('the release has no folder dist')] : [])
})

it('a file is read again only after it has changed', async () => {
  const project = projectWith({})
  const file = project.write('a', 'old')
  const now = vi.spyOn(Date, 'now').mockReturnValue(Number.MAX_SAFE_INTEGER)
  onTestFinished(() => now.mockRestore())
  const cache = new FileCache<number>()
  const results = [await cache.get(file, () => 1), await cache.get(file, () => 2)]
  project.write('a', 'newer')
  expect([...results, await cache.get(file, () => 3)]).toEqual([1, 1, 3])
})
